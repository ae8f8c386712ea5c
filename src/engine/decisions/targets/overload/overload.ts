/**
 * Some APIs queue what they cannot handle, so their calls get slower until they time out. `overload-rule.ts` finds how
 * many calls in flight such an API can take. This file connects that pure rule to the row of the target.
 *
 * It reads the rule's state from the row, passes each ended call to the rule, and writes the state back. If the limit
 * is 25, it sets `overload_in_flight` to 25, which all workers obey. The state expires after ten minutes in which no
 * call confirms it.
 */
import type { CallTiming } from '../../outcome/outages/call-timing.ts';
import { lastPacedCallMs } from '../pace/pace-stored.ts';
import type { Call, State, Target } from '../state.ts';
import { isBinding, nextOverload, type Overload, unwatched } from './overload-rule.ts';

/** The state is forgotten this long after the last call that confirmed it. */
const memoryMs = 600_000;
/** The weight of one call in `callMs`, the moving average of the calls' durations. */
const callWeight = 1 / 8;
/** If calls time out with this many in flight, they rarely hang because of their own data. */
const manyInFlight = 16;

/** Updates the target's `overload_*` columns after these calls have ended. */
export function limitOverload(target: Target, calls: readonly Call[], { nowMs, slots, loads }: State): void {
  let untilMs = target.overload_until ?? 0;
  // The stored state is dropped if it has expired. It is also dropped if it would last for well over ten minutes, which
  // happens after the database's clock was set back.
  let memory = untilMs > nowMs && untilMs < nowMs + 1.1 * memoryMs ? target.overload_memory : null;
  const load = loads?.find(({ upstream, scope }) => upstream === target.name && scope === target.partition_key);
  // The database also counts jobs that a worker has claimed ahead of a free slot, so the count is capped at `slots`.
  const inFlight = Math.max(1, Math.min(slots, load?.inFlight ?? calls.length));
  for (const { row, admittedMs, lane } of calls) {
    if (row.timing === undefined) continue;
    const { tookMs } = row.timing;
    const { state: before = unwatched, callMs = tookMs, gatewayMs: knownMs = null } = memory ?? {};
    // A gateway before the API may give up sooner than Sluice, with a 504 for example. Its time is then the timeout.
    const gatewayMs = gatewayAfter(knownMs, row.timing, before);
    const timeoutMs = Math.min(row.timing.timeoutMs, gatewayMs ?? Infinity);
    // The rule compares a call with a quick success. If this worker has had none, another worker's last success serves.
    const quickestMs = row.timing.quickestMs ?? lastPacedCallMs(target);
    // The rule reacts sooner if a timeout leaves its job held for a person, and more jobs could follow. The last few
    // jobs of a batch do not count: they may hang by themselves, and a limit would only slow the next batch.
    const holdsJob = row.next.kind === 'held' && (lane.hasUncalled || inFlight >= manyInFlight);
    const call = { ...row.timing, timeoutMs, quickestMs, holdsJob };
    const state = nextOverload(before, { ...call, admittedMs, nowMs, inFlight, slots });
    // A call confirms a limit if the calls in flight are near that limit.
    const confirms = state.is === 'watching' ? memory === null : isBinding(state.round.limit, inFlight);
    if (confirms || state.is !== before.is) untilMs = nowMs + memoryMs;
    const isEmpty = state.is === 'watching' && state.signsInRow === 0 && state.naturalShare === 0;
    memory = isEmpty ? null : { state, callMs: callMs + callWeight * (tookMs - callMs), gatewayMs };
  }
  if (calls[0]!.lane.paceMode === 'off') memory = null;
  target.overload_memory = memory;
  target.overload_until = memory && untilMs;
  target.overload_in_flight = memory === null || memory.state.is === 'watching' ? null : memory.state.round.limit;
}

/** After how many milliseconds a gateway gives up on a call, updated by this call. null: no gateway is known. */
function gatewayAfter(
  knownMs: number | null,
  { tookMs, isOfGateway, isSudden }: CallTiming,
  state: Overload,
): number | null {
  // A longer call shows that no gateway gives up at that time.
  if (!isOfGateway) return tookMs > (knownMs ?? 0) ? null : knownMs;
  // A gateway's error that follows no slower calls may come from a short fault. If its duration became the timeout,
  // healthy calls would look long.
  const mayBePassing = isSudden && (state.is === 'watching' || state.is === 'draining');
  return mayBePassing ? knownMs : tookMs;
}
