/** The work that features need from each worker. The engine runs it, but does not import features. */
import type { Chores } from '../engine/worker/maintenance.ts';
import type { RetentionPolicy } from './retention/retention.ts';
import { retain } from './retention/retention-loop.ts';
import { storeCallbacks } from './submit/callbacks.ts';
import { closeSilentStreams } from './submit/store/batch-streams.ts';

/** An interrupted stream can be resumed for this time. Then its batch is closed as it is. */
const silentStreamSeconds = 86_400;

export function createChores(policy: RetentionPolicy): Chores {
  return {
    storeCallbacks,
    closeSilentStreams: (database, max) => closeSilentStreams(database, { silentSeconds: silentStreamSeconds, max }),
    retain: (options, signal) => retain({ ...options, policy }, signal),
  };
}
