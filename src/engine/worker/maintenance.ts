/**
 * The duties with which a worker keeps the database in order:
 * - It takes back the jobs of workers that have died.
 * - It wakes *stalled* jobs, which wait although they could start.
 * - It deletes idle rows (sweep-duty.ts).
 *
 * Each run does a limited amount of work. All replicas may run these tasks at once, because a job is taken back only if
 * its lease is still expired at the time of the write.
 */

import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import type { SettleRow } from '../decisions/outcome/settle-row.ts';
import { lostLeaseRow } from '../io/attempt/lost-lease.ts';
import { findOrphanedJobs, sweepWorkers } from '../io/claim/leases.ts';
import { newSweepCursor, sweepStalls } from '../io/claim/sweep.ts';
import { clockDuty } from '../io/duties/clock-duty.ts';
import type { Duty } from '../io/duties/duty-loop.ts';
import type { WorkJournal } from '../io/journal/work-journal.ts';
import { settleJobs } from '../io/settle/settle-jobs.ts';
import { KnownUpstreams } from './known-upstreams.ts';
import { sweepDuty } from './sweep-duty.ts';

const maxOrphans = 500;
const maxWorkers = 50;
/** The search for stalls locks rate limit counters, as a claim of jobs does. So it checks few lines of jobs at once. */
const maxCheckedForStalls = 100;

/** Further duties that other parts of Sluice add (src/features/chores.ts). */
export type Chores = (tools: ChoreTools) => readonly Duty[];

export interface ChoreTools extends MaintenanceOptions {
  readonly workerId: string;
}

export interface MaintenanceOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called after jobs were stored or taken back. */
  readonly notifyWorkers?: (() => void) | undefined;
  readonly journal?: WorkJournal;
  /** See `KnownUpstreams`. */
  readonly mayIgnoreKeys?: boolean | undefined;
}

export function maintenanceDuties(options: MaintenanceOptions): Duty[] {
  return [reapDuty(options), stallDuty(options), sweepDuty(options), clockDuty(options)];
}

function reapDuty(options: MaintenanceOptions): Duty {
  const { database, logger, notifyWorkers } = options;
  return {
    name: 'dead workers',
    when: 'leases',
    // An expired lease triggers this duty. It also repeats, to find jobs whose worker has no row any more.
    repeats: { everyMs: 20_000, atRestMs: 60_000 },
    async run() {
      const reaped = await reap(options);
      const workers = await sweepWorkers(database, maxWorkers);
      if (reaped > 0) {
        logger.info({ reaped, workers }, 'jobs of workers that died were taken back');
        notifyWorkers?.();
      }
      return { pauseMs: 0, hasMore: reaped >= maxOrphans };
    },
  };
}

function stallDuty({ database, logger, journal, notifyWorkers }: MaintenanceOptions): Duty {
  const cursor = newSweepCursor();
  return {
    name: 'stalls',
    repeats: { everyMs: 5_000, atRestMs: 60_000, firstAfterMs: 4_000 },
    async run() {
      const stalls = await sweepStalls(database, cursor, maxCheckedForStalls);
      if (stalls === 0) return;
      logger.warn({ stalls }, 'jobs waited although they could start; they were woken');
      journal?.stallsFound(stalls);
      notifyWorkers?.();
    },
  };
}

/** Returns or ends jobs whose worker has lost its lease. Returns how many. */
export async function reap({
  database,
  clock,
  journal,
  mayIgnoreKeys,
}: Omit<MaintenanceOptions, 'logger'>): Promise<number> {
  const orphans = await findOrphanedJobs(database, maxOrphans);
  const upstreams = new KnownUpstreams({ mayIgnoreKeys }).read(orphans.map(({ stored }) => stored));
  const byWorker = new Map<string, SettleRow[]>();
  // The jobs of one pack share one outcome.
  for (const jobs of Map.groupBy(orphans, (job) => job.inPack?.id ?? job.jobId).values()) {
    const { workerId, upstream } = jobs[0]!;
    const rows = byWorker.getOrInsert(workerId, []);
    rows.push(lostLeaseRow(jobs, upstreams.get(upstream)!, { random01: Math.random(), nowWallMs: clock.wallMs() }));
  }
  let reaped = 0;
  for (const [workerId, rows] of byWorker) {
    const settled = await settleJobs(database, workerId, rows, { onlyExpired: true });
    reaped += settled.size;
    journal?.leasesExpired(rows.filter(({ jobId }) => settled.has(jobId)));
  }
  return reaped;
}
