/**
 * Deletes idle rows (src/engine/io/claim/sweep.ts) as fast as they appear. A sweep takes steps of limited size through each table until
 * nothing is left. After each step, it pauses for as long as the step took, so it uses at most half of one database connection.
 * All replicas sweep, and skip the rows that another one has locked.
 */
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { sweepClaimsAhead } from '../io/claim/leases.ts';
import {
  newSweepCursor,
  sweepBudgets,
  sweepLanes,
  sweepOrders,
  sweepStops,
  sweepTargets,
  sweepWindows,
} from '../io/claim/sweep.ts';
import type { Duty } from '../io/duties/duty-loop.ts';

/** The rows of one step, which takes some tens of milliseconds. */
const max = 1_000;
/**
 * A sweep also reads rows that are in use. The next sweep is delayed so that these reads take at most 2% of the time.
 */
const searchShare = 0.02;
/** An empty lane is kept this long, so that not every job must create it. */
const idleLaneSeconds = 60;

export interface SweepOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Task {
  /** Returns how many rows it has deleted or repaired. */
  step(): Promise<number>;
  /**
   * Whether a walk through a whole table is unfinished. A task without it goes on while each step deletes `max` rows.
   */
  hasMore?(): boolean;
}

export function sweepDuty(options: SweepOptions): Duty {
  return {
    name: 'sweep',
    repeats: { everyMs: 30_000, atRestMs: 300_000, firstAfterMs: 25_000 },
    run: async (signal) => ({ pauseMs: (await sweep(options, signal)) / searchShare }),
  };
}

/** Runs each task to its end. Returns how long the steps took that deleted nothing, in milliseconds. */
async function sweep(options: SweepOptions, signal: AbortSignal): Promise<number> {
  const { clock, logger } = options;
  const swept: Record<string, number> = {};
  let searchMs = 0;
  for (const [name, task] of Object.entries(tasksOf(options))) {
    try {
      for (let hasMore = true; hasMore && !signal.aborted;) {
        const sinceMs = clock.monotonicMs();
        const deleted = await task.step();
        const tookMs = clock.monotonicMs() - sinceMs;
        swept[name] = (swept[name] ?? 0) + deleted;
        hasMore = task.hasMore?.() ?? deleted >= max;
        // The last step does not count. Otherwise, the round trip to a distant server would make sweeps of small tables
        // rare.
        if (deleted === 0 && hasMore) searchMs += tookMs;
        if (hasMore) await clock.sleep(tookMs, signal);
      }
    } catch (err) {
      logger.warn({ err, rows: name }, 'idle rows could not be deleted; the next sweep tries again');
    }
  }
  logger.debug(swept, 'swept');
  return searchMs;
}

function tasksOf({ database }: SweepOptions): Record<string, Task> {
  const cursor = newSweepCursor();
  return {
    lanes: {
      step: () => sweepLanes(database, cursor, { idleSeconds: idleLaneSeconds, maxRows: max }),
      hasMore: () => cursor.laneId !== 0,
    },
    stops: { step: () => sweepStops(database, max) },
    windows: {
      step: () => sweepWindows(database, cursor, { maxRows: max }),
      hasMore: () => cursor.window.limit !== '',
    },
    claims_ahead: { step: () => sweepClaimsAhead(database, max) },
    targets: { step: () => sweepTargets(database, max) },
    repeat_budgets: { step: () => sweepBudgets(database, max) },
    ordering_keys: { step: () => sweepOrders(database, cursor, max), hasMore: () => cursor.orderId !== null },
  };
}
