/** Paces and ended calls for the tests of the pure transitions. A test names only what matters to it. */
import { nextPace } from '../../src/engine/decisions/targets/pace/pace-rule.ts';
import {
  nameState,
  type Pace,
  type PaceEvent,
  type Round,
  type Spaced,
  type Spacing,
} from '../../src/engine/decisions/targets/pace/pace-state.ts';
import { readPace } from '../../src/engine/decisions/targets/pace/pace-stored.ts';
import { healthyTarget } from '../../src/engine/decisions/targets/state.ts';

export const noStatedRate = { statedRate: Infinity, slowestStatedRate: Infinity };
export const newTarget = healthyTarget({ kind: 'upstream', name: 'api', partition_key: '' });
export const newPace = readPace(newTarget, false, noStatedRate, 0);

/** A state whose round began at the time 0. */
export function spaced(fields: Partial<Spacing>, round: Partial<Round> = {}, stated = noStatedRate): Spaced {
  const usual = { rate: 10, status: 429, ceiling: null, bestRate: 0, rateOfFirst503s: null };
  return nameState(
    { ...usual, ...fields, round: { beganS: 0, accepted: 0, refused: 0, closedS: 0, ...round } },
    stated,
  );
}

/** A call that takes no time, while the API is up. */
export function ended(status: 200 | 429 | 503, nowS: number, fields: Partial<PaceEvent> = {}): PaceEvent {
  const kind = ({ 200: 'accepted', 429: 'throttled', 503: 'unavailable' } as const)[status];
  const times = { admittedS: nowS, sentS: nowS, endedS: nowS, nowS, seenSuccessS: nowS };
  return { kind, status, retryAfterS: null, hasCooldown: false, ...times, ...noStatedRate, ...fields };
}

export function paceAfter(before: Partial<Pace>, ...events: PaceEvent[]): Pace {
  return events.reduce<Pace>((pace, event) => nextPace(pace, event, false).pace, { ...newPace, ...before });
}

export function rateOf({ state }: Pace): number {
  return state.is === 'unpaced' ? Infinity : state.rate;
}
