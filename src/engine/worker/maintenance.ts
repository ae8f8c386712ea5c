/**
 * Keeps the database in order: returns jobs of dead workers, and stores the callbacks of batches. Each round does a limited amount of
 * work. All replicas may run rounds at once, because a settle writes only while the lease is over. Callbacks and the sweep of
 * idle rows (sweep-loop.ts) have loops of their own, so that they do not delay the return of jobs.
 */

import type { Database } from '../../db/database.ts';
import { noteSynchronous } from '../../db/standbys.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { findOrphanedJobs, sweepWorkers } from '../claim/leases.ts';
import { newSweepCursor, type SweepCursor, sweepStalls } from '../claim/sweep.ts';
import type { WorkJournal } from '../journal/work-journal.ts';
import { decideReconciliation } from '../outcome/reconcile.ts';
import { asksFirst, decideSettlement } from '../outcome/settle.ts';
import { settleJobs } from '../settle/settle-jobs.ts';
import { noResponse, returnUnstarted, type SettleRow } from '../settle/settle-row.ts';
import { KnownUpstreams } from './known-upstreams.ts';
import { keepSweeping } from './sweep-loop.ts';

const maxOrphans = 500;
const maxWorkers = 50;
/** A job of a dead worker waits for the rest of the lease and for this time. */
const intervalMs = 1_000;
/** Every this many rounds, look for jobs whose worker has no row any more. This reads all running jobs. */
const roundsPerWholeLook = 20;
/** Every this many rounds, look for lost wake-ups. The sweep locks windows as a claim does, so it checks few lanes at once. */
const roundsPerStallSweep = 5;
const maxCheckedForStalls = 100;

/** What features do beside the calls (src/features/chores.ts). The first two return how many batches they have handled. */
export interface Chores {
  storeCallbacks(database: Database, logger: Logger): Promise<number>;
  closeSilentStreams(database: Database, max: number): Promise<number>;
  /** Runs until `signal` aborts. */
  retain(options: MaintenanceOptions & { readonly workerId: string }, signal: AbortSignal): Promise<void>;
}

export interface MaintenanceOptions {
  readonly chores: Chores;
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called after jobs were stored or taken back. */
  readonly notifyWorkers?: (() => void) | undefined;
  readonly journal?: WorkJournal;
  /** See `KnownUpstreams`. */
  readonly mayIgnoreKeys?: boolean | undefined;
}

/** Runs rounds and sweeps until `signal` aborts. */
export async function maintain(options: MaintenanceOptions, signal: AbortSignal): Promise<void> {
  await Promise.all([runRounds(options, signal), keepReporting(options, signal), keepSweeping(options, signal)]);
}

async function runRounds(options: MaintenanceOptions, signal: AbortSignal): Promise<void> {
  const { database, clock, logger, notifyWorkers } = options;
  const cursor = newSweepCursor();
  for (let round = 1; !signal.aborted; round += 1) {
    try {
      await noteSynchronous(database);
      const reaped = await reap(options, round % roundsPerWholeLook === 1);
      const workers = await sweepWorkers(database, maxWorkers);
      if (reaped > 0) {
        logger.info({ reaped, workers }, 'jobs of workers that died were taken back');
        notifyWorkers?.();
      }
      if (round % roundsPerStallSweep === 0) await wakeStalled(options, cursor);
    } catch (err) {
      logger.warn({ err }, 'a round of maintenance failed; the next one tries again');
    }
    // Random pauses, so that replicas do not stay in step.
    await clock.sleep(intervalMs * (0.8 + 0.4 * Math.random()), signal);
  }
}

/** It pauses for at least as long as it has worked, so it uses at most half of one database connection. */
async function keepReporting(options: MaintenanceOptions, signal: AbortSignal): Promise<void> {
  const { chores, database, clock, logger, notifyWorkers } = options;
  for (let tookMs = 0; ; ) {
    await clock.sleep(Math.max(tookMs, intervalMs * (0.8 + 0.4 * Math.random())), signal);
    if (signal.aborted) return;
    const sinceMs = clock.monotonicMs();
    try {
      if ((await chores.storeCallbacks(database, logger)) > 0) notifyWorkers?.();
    } catch (err) {
      logger.warn({ err }, 'a round of maintenance failed; the next one tries again');
    }
    tookMs = clock.monotonicMs() - sinceMs;
  }
}

async function wakeStalled(
  { database, logger, journal, notifyWorkers }: MaintenanceOptions,
  cursor: SweepCursor,
): Promise<void> {
  const stalls = await sweepStalls(database, cursor, maxCheckedForStalls);
  if (stalls === 0) return;
  logger.warn({ stalls }, 'jobs waited although they could start; they were woken');
  journal?.stallsFound(stalls);
  notifyWorkers?.();
}

/**
 * Returns or ends jobs whose worker has lost its lease. Returns how many.
 * @param whole also jobs whose worker has no row any more
 */
export async function reap(
  { database, clock, journal, mayIgnoreKeys }: Omit<MaintenanceOptions, 'chores' | 'logger'>,
  whole: boolean,
): Promise<number> {
  const orphans = await findOrphanedJobs(database, maxOrphans, whole);
  const upstreams = new KnownUpstreams(mayIgnoreKeys).read(orphans.map(({ stored }) => stored));
  const byWorker = new Map<string, SettleRow[]>();
  for (const job of orphans) {
    const upstream = upstreams.get(job.upstream)!;
    const rows = byWorker.get(job.workerId) ?? [];
    byWorker.set(job.workerId, rows);
    if (job.neverCalled) {
      rows.push(returnUnstarted(job));
      continue;
    }
    const context = { random01: Math.random(), nowWallMs: clock.wallMs() };
    const asked = asksFirst(job, upstream);
    const decide = asked ? decideReconciliation : decideSettlement;
    const settlement = decide(job, upstream, { kind: 'lease_expired' }, context);
    const { jobId, epoch, isLive } = job;
    const lease = { jobId, epoch, isLive, upstream: job.upstream };
    // The worker may have sent the call. The outcome of an attempt says so, and a reconcile call needs a time.
    rows.push({ ...noResponse, ...settlement, ...lease, sentAfterMs: asked ? 0 : null });
  }
  let reaped = 0;
  for (const [workerId, rows] of byWorker) {
    const settled = await settleJobs(database, workerId, rows, { onlyExpired: true });
    reaped += settled.size;
    journal?.leasesExpired(rows.filter(({ jobId }) => settled.has(jobId)));
  }
  return reaped;
}
