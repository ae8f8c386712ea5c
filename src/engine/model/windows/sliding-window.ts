/**
 * The default rate limit algorithm: at most `limit` starts in every interval of one period, wherever it lies.
 *
 * The period is cut into 100 slots, and `ring` has the cost that was admitted in each. Under 600 calls a minute, a slot
 * has 600 ms. If all 600 calls start at once, their room returns when their slot is a minute old, plus a margin. The
 * margin is 40 ms in which an admitted call may still leave, and `slack_ms` for the network.
 * `sql/windows/window-sliding.sql` says why this keeps the bound.
 *
 * Slots are numbered from 1970, and only those from `tail` to `head` count. `horizonUs` is the period plus the margin.
 */
import { type PeriodRule, usPerMs, usPerSecond, type WindowAlgorithm, type WindowState } from './algorithm.ts';

const slotsPerPeriod = 100;
/**
 * A call must leave within its permit. The margin covers 40 ms of that. So a call with a permit of 100 ms is recorded
 * 60 ms in the future.
 */
const recordedBeforeEndMs = 40;

/** The size of a slot, the smallest step in which room comes back. */
export function slotUs(rule: PeriodRule): number {
  return (rule.per * usPerSecond) / slotsPerPeriod;
}

/** How long an admission counts. */
export function horizonUs(rule: PeriodRule): number {
  return rule.per * usPerSecond + (recordedBeforeEndMs + rule.slack_ms) * usPerMs;
}

export const slidingWindow: WindowAlgorithm = {
  fields: {},
  periodField: 'per',
  capacity: ({ limit }) => limit,
  bound: ({ limit }) => limit,
  endsUs: () => null,

  /** Brings the state up to `nowUs`, by dropping the charges that are too old to count. */
  roll(state, rule, nowUs) {
    const widthUs = slotUs(rule);
    const horizon = horizonUs(rule);
    // The ring also needs slots for the future. A call can be admitted 250 ms before its start, and its permit lasts up
    // to half a period more. Three more slots allow for rounding.
    const slots = Math.floor((horizon + 250 * usPerMs) / widthUs) + slotsPerPeriod / 2 + 3;
    if (state.widthUs !== widthUs || state.horizonUs !== horizon || state.ring.length < slots) {
      return rebuild(state, { widthUs, horizonUs: horizon, slots }, nowUs);
    }
    // Empty the slots that are too old to count.
    const tail = Math.max(state.tail, Math.floor((nowUs - horizon) / widthUs));
    const ring = [...state.ring];
    let { used } = state;
    for (let slot = state.tail; slot < Math.min(tail, state.head + 1); slot += 1) {
      used -= ring[slot % ring.length]!;
      ring[slot % ring.length] = 0;
    }
    return { ...state, ring, tail, used };
  },

  add: (state, _rule, nowUs, permitMs, cost) =>
    record(state, nowUs + Math.round(Math.max(0, permitMs - recordedBeforeEndMs) * usPerMs), cost),

  /** The earliest time by which a total cost of `need` can be admitted. `callMs` is the usual length of a call. */
  freesUs(state, rule, nowUs, need, callMs = null) {
    // A `need` of 1,500 under a limit of 600 takes two full rounds, and 300 are left (`last`). Each round lasts as long
    // as an admission counts.
    const rounds = Math.ceil(need / rule.limit) - 1;
    const last = need - rounds * rule.limit;
    // In a full window, an ended call gives back the unused part of its margin (`sql/settle/window-charges.sql`). So a
    // round is shorter if the length of calls is known.
    const countsUs =
      callMs === null ? state.horizonUs : rule.per * usPerSecond + Math.min(callMs, rule.slack_ms) * usPerMs;
    const roundUs = (Math.floor(countsUs / state.widthUs) + 1) * state.widthUs;
    let { used } = state;
    if (used + last <= rule.limit) return nowUs + rounds * roundUs;
    let slot = state.tail;
    while (slot <= state.head && used + last > rule.limit) {
      used -= state.ring[slot % state.ring.length]!;
      slot += 1;
    }
    return slot * state.widthUs + state.horizonUs + rounds * roundUs;
  },
};

/**
 * For a chart: the cost that was admitted in each slot of the last period, the oldest first. Calls that are recorded
 * under a future time count in the last slot. The state must have been rolled.
 * @param returnsMargins ended calls have given back their margin, which has moved their charges to earlier slots
 */
export function slotsOfLastPeriod(state: WindowState, nowUs: number, returnsMargins: boolean): number[] {
  const { ring, tail, head, widthUs } = state;
  const now = Math.floor((nowUs - (returnsMargins ? marginUs(state) : 0)) / widthUs);
  const slots = new Array<number>(slotsPerPeriod).fill(0);
  for (let slot = Math.max(tail, now - slotsPerPeriod + 1); slot <= head; slot += 1) {
    slots[Math.min(slot - now, 0) + slotsPerPeriod - 1]! += ring[slot % ring.length]!;
  }
  return slots;
}

function record(state: WindowState, atUs: number, cost: number): WindowState {
  const ring = [...state.ring];
  const slot = Math.min(Math.max(Math.floor(atUs / state.widthUs), state.tail), state.tail + ring.length - 1);
  ring[slot % ring.length]! += cost;
  return { ...state, ring, used: state.used + cost, head: Math.max(state.head, slot) };
}

/** How much longer than a period an admission counts in this ring. */
function marginUs(ring: Pick<WindowState, 'widthUs' | 'horizonUs'>): number {
  return ring.horizonUs - slotsPerPeriod * ring.widthUs;
}

/**
 * Copies the charges into a new ring, as after a change of `per` or `slack_ms`. A slot does not keep exact times, so
 * each charge moves to the latest time that its slot can stand for.
 *
 * A call that has given back its margin is recorded earlier by the old margin. If the new margin is smaller, that
 * charge would expire too soon. So all charges then move later by the difference.
 */
function rebuild(
  old: WindowState,
  { widthUs, horizonUs, slots }: { widthUs: number; horizonUs: number; slots: number },
  nowUs: number,
): WindowState {
  const tail = Math.floor((nowUs - horizonUs) / widthUs);
  const shiftUs = Math.max(0, marginUs(old) - marginUs({ widthUs, horizonUs }));
  let state: WindowState = {
    ...old,
    anchorUs: nowUs,
    widthUs,
    horizonUs,
    ring: new Array<number>(slots).fill(0),
    tail,
    head: tail,
    used: 0,
  };
  for (let slot = old.tail; slot <= old.head; slot += 1) {
    const cost = old.ring[slot % old.ring.length] ?? 0;
    const atUs = Math.min((slot + 1) * old.widthUs - 1 + shiftUs, Math.max(nowUs, slot * old.widthUs));
    if (cost > 0 && Math.floor(atUs / widthUs) >= tail) state = record(state, atUs, cost);
  }
  return state;
}
