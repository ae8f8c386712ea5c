/**
 * Deletes what is past its retention (src/features/retention/retention.ts). Only one worker does this: the first by id with a
 * valid lease. After each step, it pauses for as long as the step took, so it uses at most half of one database connection.
 * A round that has deleted for a minute is behind, and no longer pauses after a deletion.
 */
import type { Database } from '../../db/database.ts';
import type { Duty, NextRun } from '../../engine/io/duties/duty-loop.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { isFirstWorker, type RetentionPolicy, retentionRound } from './retention.ts';

/** The items of one step, which takes some tens of milliseconds. */
const maxItems = 2_000;
/** The pause after a round that had work. */
const busyPauseMs = 5_000;
const behindAfterMs = 60_000;
/** Each round checks old batches that have not ended. If there are many, this takes at most this share of the time. */
const searchShare = 0.1;

export interface RetentionOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly workerId: string;
  readonly policy: RetentionPolicy;
}

export function retentionDuty(options: RetentionOptions): Duty {
  return {
    name: 'retention',
    repeats: { everyMs: 60_000, atRestMs: 300_000 },
    run: async (signal) =>
      (await isFirstWorker(options.database, options.workerId)) ? runRound(options, signal) : undefined,
  };
}

async function runRound({ database, clock, logger, policy }: RetentionOptions, signal: AbortSignal): Promise<NextRun> {
  const deleted = { keys: 0, batches: 0, jobs: 0 };
  let erasedJobs = 0;
  let searchMs = 0;
  let deleteMs = 0;
  let hasResults = false;
  let sinceMs = clock.monotonicMs();
  for await (const { keys, batches, jobs, erased = 0, hasMovedResults } of retentionRound(database, policy, maxItems)) {
    const tookMs = clock.monotonicMs() - sinceMs;
    const isSearch = keys + batches + jobs + erased === 0 && !hasMovedResults;
    if (isSearch) searchMs += tookMs;
    else deleteMs += tookMs;
    if (hasMovedResults) hasResults = true;
    deleted.keys += keys;
    deleted.batches += batches;
    deleted.jobs += jobs;
    erasedJobs += erased;
    if (isSearch || deleteMs < behindAfterMs) await clock.sleep(tookMs, signal);
    if (signal.aborted) break;
    sinceMs = clock.monotonicMs();
  }
  const isBusy = deleted.keys + deleted.batches + deleted.jobs > 0;
  if (isBusy) logger.info(deleted, 'past their retention: deleted');
  if (erasedJobs > 0) logger.info({ jobs: erasedJobs }, 'past SLUICE_ERASE_AFTER_DAYS: erased');
  return { pauseMs: Math.max(busyPauseMs, searchMs / searchShare), hasMore: isBusy || hasResults || erasedJobs > 0 };
}
