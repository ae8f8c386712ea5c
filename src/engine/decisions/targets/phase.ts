/**
 * Names the phase of a target from the columns of its row. After a 429 with `Retry-After: 30`, the target is `cooling`
 * for 30 s. It is then `probing`: one call tests the API. If that call is answered, it is `ramping`: 2, 4, 8 and more
 * calls may be in flight, until it is `open` again.
 *
 * A learned rate and a quota from the API's headers are separate bounds, which can apply in any phase.
 * sql/targets/phase.sql has the same rules, and a test compares the two. docs/internals/scheduler.md draws the
 * transitions.
 */
import type { Call, Target } from './state.ts';

export const phases = [
  'open', // any number of calls may start
  'cooling', // calls wait for `until`, because of a throttle, a used-up quota, a failover or an operator
  'probing', // that wait is over, and a single call tests the API
  'down', // jobs wait for `until`, because many calls have failed
  'down_probing', // that wait is over, and a single call tests whether the API is back
  'ramping', // a probe has had a response, and `ramp` calls may be in flight
] as const;

export type Phase = (typeof phases)[number];

export function phaseOf(target: Target, nowMs: number): Phase {
  if (target.until > nowMs) return wasClosedByOutage(target) ? 'down' : 'cooling';
  if (target.ramp === null) return 'open';
  if (target.ramp > 1) return 'ramping';
  return wasClosedByOutage(target) ? 'down_probing' : 'probing';
}

/**
 * Whether the last wait was that of an outage. This stays true when the target ramps up or is open again. A paused rate
 * limit has such a row too (the kind `limit`). Its `reason` is an operator's free text, which could be "outage".
 */
export function wasClosedByOutage({ kind, reason }: { readonly kind: string; readonly reason: string }): boolean {
  return reason === 'outage' && kind !== 'limit';
}

/**
 * Whether an outage has begun that no success has ended. The phase need not be `down`: a 429 in an outage makes it
 * `cooling`, and a 404 makes it `ramping`.
 */
export function hasUnendedOutage({ outage_since }: Target): boolean {
  return outage_since !== null;
}

/** Whether the next call is a single probe, either now or after the wait. */
export function needsProbe({ ramp }: Target): boolean {
  return ramp === 1;
}

/** Whether that probe tests an outage, even if a 429 has caused the last wait. */
export function needsOutageProbe(target: Target): boolean {
  return needsProbe(target) && hasUnendedOutage(target);
}

/**
 * What jobs wait for in each phase. No call starts during a cooldown. During an outage, some new jobs may start, and so
 * may live calls, which an application sends through the gateway.
 */
const waits = {
  open: 'nothing',
  cooling: 'cooldown',
  probing: 'nothing',
  down: 'outage',
  down_probing: 'nothing',
  ramping: 'nothing',
} as const satisfies Record<Phase, string>;

export function waitAt(target: Target, atMs: number): (typeof waits)[Phase] {
  return waits[phaseOf(target, atMs)];
}

/** An `early` call was claimed before the end of the last wait. Usually, it was in flight when the wait began. */
export function roleOf({ admittedMs }: Call, target: Target): 'early' | 'probe' | 'ordinary' {
  switch (phaseOf(target, admittedMs)) {
    case 'cooling':
    case 'down':
      return 'early';
    case 'probing':
    case 'down_probing':
      return 'probe';
    case 'ramping':
    case 'open':
      return 'ordinary';
  }
}
