/**
 * All workers share a pace through a row of the table `targets`. This file converts between that row and the `Pace` of
 * `pace-state.ts`. A pace of 20 calls a second that a 429 has set has `per_second` 20 and `pace_status` 429. Three more
 * columns and the JSON in `memory.pace` hold the rest. The row has no name of the state, so `readState` derives it from
 * the numbers.
 *
 * Stored rows outlast an upgrade, and sql/targets/memory.sql reads the JSON. So each stored name keeps its meaning,
 * even where the code has another one, such as `debt` for `excess`.
 *
 * `readPace` and `writePace` are the entries. Most of their lines only copy a field, and `pace-state.ts` explains each.
 */

import type { StoredPace, Target } from '../state.ts';
import { nameState, type Pace, type PaceState, type StatedRates } from './pace-state.ts';
import { hasFullRoom } from './pace-tolerance.ts';

type PaceColumns = Pick<
  Target,
  'per_second' | 'pace_in_flight' | 'pace_status' | 'pace_since' | 'pace_until' | 'memory'
>;

/**
 * Reads the pace, and caps it at the current rate limits, which may have changed since the row was written.
 * `fn.pace_of` in sql/targets/pace.sql derives the same rate when workers claim jobs.
 * @param isEven the upstream has `"pace": "even"`, so its calls are spaced even without a refusal
 * @param stated the rates that follow from the user's rate limits
 */
export function readPace(target: PaceColumns, isEven: boolean, stated: StatedRates, nowMs: number): Pace {
  const row: PaceColumns = hasExpired(target, nowMs) ? { ...target, pace_status: null, memory: {} } : target;
  const stored: StoredPace = row.memory.pace ?? {};
  const refusedS = stored.refused_s ?? null;
  return {
    state: readState(row, isEven, stated),
    excess: stored.debt ?? 0,
    noise: stored.noise || null,
    closure:
      refusedS === null ? null : { beganS: refusedS, inFlight: stored.overlap ?? 0, freedS: stored.freed_s ?? null },
    acceptedInRow: stored.in_row ?? 1,
    lastAcceptedS: stored.accepted_s ?? null,
    lastTookS: stored.took_s ?? 0,
    lastDownForS: stored.longest_gap_s ?? 0,
    unpacedInFlight: stored.unpaced_overlap ?? null,
    untilS: Math.max(nowMs, row.pace_until ?? 0) / 1000,
    prolongedS: stored.prolonged_s ?? null,
    bareThrottles: stored.bare_throttles ?? 0,
  };
}

function readState(row: PaceColumns, isEven: boolean, stated: StatedRates): PaceState {
  const { pace_status: status, pace_in_flight: maxInFlight } = row;
  // No refusal has set a pace, and the user has not asked for even spacing under a rate limit.
  if (status === null && !(isEven && stated.statedRate < Infinity)) return { is: 'unpaced' };
  const stored = row.memory.pace ?? {};
  const rate = status === null ? stated.statedRate : Math.min(row.per_second!, stated.statedRate);
  // The counts since the rate was last lowered.
  const round = {
    beganS: stored.lowered_s ?? 0,
    accepted: stored.accepted ?? 0,
    refused: stored.refused ?? 0,
    closedS: stored.closed_s ?? 0,
  };
  // The stored `ceiling` is the load at which the API has refused calls. Its meaning depends on the other fields:
  // - With `pace_in_flight`, the pace limits the calls in flight, and it is the refused number of them.
  // - With `round_calls`, a refusal has lowered the rate, and it is the last refused rate.
  // - Otherwise, it is the rate at which the first 503s came.
  const refusedAt = stored.ceiling ?? null;
  if (status !== null && maxInFlight !== null)
    return { is: 'limiting_concurrency', maxInFlight, refusedInFlight: refusedAt, rate, status, round };
  const ceiling = stored.round_calls ? { rate: refusedAt ?? rate, roundCalls: stored.round_calls } : null;
  const rateOfFirst503s = ceiling === null ? refusedAt : null;
  // The user may have lowered a rate limit because the API's quota has shrunk. A higher accepted rate from before would
  // then make the API's refusals look random (pace-noise.ts).
  const bestRate = Math.min(stored.best_rate ?? 0, stated.statedRate);
  return nameState({ rate, status, round, ceiling, rateOfFirst503s, bestRate }, stated);
}

/** Without a pace and without recent refusals, the columns stay empty, so that a healthy upstream needs no row. */
export function writePace(target: PaceColumns, pace: Pace, nowMs: number): PaceColumns {
  const paced = pace.state.is === 'unpaced' ? null : pace.state;
  const knowsRefusals = pace.excess !== 0 || pace.noise !== null || pace.lastDownForS > 0;
  const isKept = paced !== null || (knowsRefusals && pace.untilS > nowMs / 1000);
  const stored = {
    debt: pace.excess,
    noise: pace.noise ?? 0,
    in_row: pace.acceptedInRow,
    refused_s: pace.closure?.beganS ?? null,
    overlap: pace.closure?.inFlight ?? 0,
    freed_s: pace.closure?.freedS ?? null,
    accepted_s: pace.lastAcceptedS,
    took_s: pace.lastTookS,
    longest_gap_s: pace.lastDownForS,
    unpaced_overlap: pace.unpacedInFlight,
    prolonged_s: pace.prolongedS,
    bare_throttles: pace.bareThrottles,
    lowered_s: paced?.round.beganS ?? 0,
    accepted: paced?.round.accepted ?? 0,
    refused: paced?.round.refused ?? 0,
    closed_s: paced?.round.closedS ?? 0,
    ...writeCeiling(pace.state),
    ...(isSteady(pace) && { steady: 1 }),
  };
  return {
    per_second: paced?.rate ?? null,
    pace_in_flight: paced?.is === 'limiting_concurrency' ? paced.maxInFlight : null,
    pace_status: paced?.status ?? null,
    pace_since: paced === null ? null : (target.pace_since ?? nowMs),
    pace_until: isKept ? pace.untilS * 1000 : null,
    memory: { ...target.memory, pace: isKept ? stored : undefined },
  };
}

/**
 * Whether the calls are evenly spaced and no trace of a refusal is left. Further successes then only add to `accepted`
 * and `in_row`, and set `accepted_s` and `took_s`. The database does that by itself (sql/settle/steady-pace.sql).
 */
function isSteady(pace: Pace): boolean {
  const { state, closure, noise, prolongedS } = pace;
  if (state.is !== 'at_stated_rate' || !hasFullRoom(pace)) return false;
  const marksOfRefusals = [state.status, state.ceiling, state.rateOfFirst503s, closure, noise, prolongedS];
  return marksOfRefusals.every((mark) => mark === null);
}

/** The reverse of the three cases in `readState`. */
function writeCeiling(state: PaceState): StoredPace {
  if (state.is === 'unpaced') return { ceiling: null, round_calls: 0, best_rate: 0 };
  if (state.is === 'limiting_concurrency') return { ceiling: state.refusedInFlight, round_calls: 0, best_rate: 0 };
  const { ceiling, rateOfFirst503s, bestRate } = state;
  return { ceiling: ceiling?.rate ?? rateOfFirst503s, round_calls: ceiling?.roundCalls ?? 0, best_rate: bestRate };
}

/** The length of the last accepted call of any worker. undefined: no pace remembers one. */
export function lastPacedCallMs({ memory }: PaceColumns): number | undefined {
  return memory.pace?.took_s ? 1000 * memory.pace.took_s : undefined;
}

export function hasExpired(target: PaceColumns, nowMs: number): boolean {
  return (target.pace_until ?? 0) <= nowMs;
}
