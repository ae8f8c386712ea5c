/** The duties that features need from each worker. The engine runs them, but does not import features. */
import type { Duty } from '../engine/io/duties/duty-loop.ts';
import type { Chores, ChoreTools } from '../engine/worker/maintenance.ts';
import { finishAbandonedCancel } from './interventions/cancel.ts';
import type { RetentionPolicy } from './retention/retention.ts';
import { retentionDuty } from './retention/retention-duty.ts';
import { storeCallbacks } from './submit/callbacks.ts';
import { closeSilentStreams } from './submit/store/batch-streams.ts';

/** An interrupted stream can be resumed for this time. Then its batch is closed as it is. */
const silentStreamSeconds = 86_400;
const maxStreams = 1_000;

export function createChores(policy: RetentionPolicy): Chores {
  return (tools) => [callbackDuty(tools), streamDuty(tools), cancelDuty(tools), retentionDuty({ ...tools, policy })];
}

/** The database knows when a batch may have ended. Only a search shows whether a batch needs action. */
function callbackDuty({ database, logger, notifyWorkers }: ChoreTools): Duty {
  return {
    name: 'callbacks',
    when: 'ends',
    repeats: { everyMs: 0, atRestMs: 60_000, onlyIf: 'watched' },
    async run() {
      if ((await storeCallbacks(database, logger)) > 0) notifyWorkers?.();
    },
  };
}

function streamDuty({ database }: ChoreTools): Duty {
  return {
    name: 'streams',
    repeats: { everyMs: 30_000, atRestMs: 300_000, firstAfterMs: 15_000 },
    async run() {
      const closed = await closeSilentStreams(database, { silentSeconds: silentStreamSeconds, max: maxStreams });
      return { pauseMs: 0, hasMore: closed === maxStreams };
    },
  };
}

function cancelDuty(tools: ChoreTools): Duty {
  return { name: 'cancels', when: 'cancels', run: (signal) => finishAbandonedCancel(tools, signal) };
}
