/**
 * The control rule of the pace. `pace.ts` applies it to a target.
 *
 * A run of refusals begins a pace, which doubles twice a second until the next refusal. From then on, the upstream's limit lies
 * between the rate that it accepted and the rate that it refused, so each refusal lowers the pace to the middle of the two.
 * Accepted calls raise it: slowly near the refused rate, and faster further away, as in TCP CUBIC (RFC 9438).
 * test/simulation/pace.test.ts runs the rule against models of rate limiters.
 */

/** The stored JSON has the same names. Times are seconds since 1970. */
export interface Pace {
  /** null: no pace is in force. */
  per_second: number | null;
  /** Of the refusal that lowered it last; null: none has. */
  status: number | null;
  /** When all this is forgotten. */
  until_s: number;
  /** Grows with each refusal, and shrinks with each accepted call. Below 0, refusals look random. */
  debt: number;
  /** Refusals for each accepted call that do not depend on the rate. */
  noise: number;
  /** Accepted calls since the last refusal. */
  in_row: number;
  lowered_s: number;
  /** Calls since then, and the time that they took. */
  accepted: number;
  spent_s: number;
  /** The last time from a refusal to an accepted call. */
  closed_s: number;
  refused_job?: string;
  /** The pace at the last refusal. */
  refused_rate?: number | undefined;
  /** When the first of the last throttled calls was sent. */
  throttled_sent_s?: number;
  /** The first refusal that no accepted call has followed. */
  refused_s?: number | undefined;
  /** When the last accepted call ended, and the pace at that time. */
  accepted_s?: number | undefined;
  accepted_rate?: number | undefined;
  /** No call starts before. */
  pause_until_s?: number;
  /** Between two accepted calls, with only 503s in between. */
  longest_gap_s?: number;
  /** The first 503 that no accepted call has explained. */
  doubt_since?: number | undefined;
  /** See `lower`. */
  fall_steps?: number;
  fall_accepted?: number;
  fall_best?: number;
}

export interface PaceEvent {
  readonly kind: 'accepted' | 'throttled' | 'unavailable';
  readonly jobId: string;
  /** Of the job, that spent an attempt or a throttle. */
  readonly earlierCalls: number;
  readonly status: number | null;
  readonly admittedS: number;
  readonly sentS: number;
  readonly nowS: number;
}

export const firstPace = { debt: 0, noise: 0, in_row: 1, lowered_s: 0, accepted: 0, spent_s: 0, closed_s: 0 };

/** About five refusals in a row. */
export const debtToAct = 4;

/** Changes `p`. @param stated the rate of the limits; null: they state none */
export function stepPace(p: Pace, e: PaceEvent, stated: number | null): void {
  if (e.kind === 'accepted') {
    weighAcceptance(p, e, stated);
    raise(p, e, stated);
  } else if (saysNothingOfRate(p, e)) {
    // If the next call is refused too, the limiter is the cause.
    p.in_row = Math.min(p.in_row, 1);
  } else weighRefusal(p, e, stated);
}

/** The refusals of one job, again and again. Under a slow pace, however, it may simply be the next job again. */
export function saysNothingOfRate(p: Pace, e: PaceEvent): boolean {
  const isSameJob = e.jobId === p.refused_job && ((p.status === null && p.longest_gap_s === undefined) || p.in_row > 0);
  return isSameJob || (e.earlierCalls >= 2 && (e.kind === 'throttled' || p.in_row >= 3));
}

function weighRefusal(p: Pace, e: PaceEvent, stated: number | null): void {
  p.refused_job = e.jobId;
  if (e.kind === 'throttled' && !followsThrottle(p, e)) p.throttled_sent_s = e.sentS;
  // A limiter refuses several calls in a row. Random refusals mostly come alone.
  p.debt += p.in_row === 0 ? 1 : 0.25;
  p.in_row = 0;
  p.until_s = Math.max(p.until_s, e.nowS + 90);
  const is503 = e.kind === 'unavailable';
  if (is503 && e.admittedS > (p.accepted_s ?? -Infinity) + graceS(p)) {
    p.doubt_since ??= e.admittedS;
    end(p);
    return;
  }
  if (p.debt <= debtToAct && (p.per_second === null || p.noise > 0)) return;
  if (p.per_second === null) {
    begin(p, e.status, e.nowS, stated);
    return;
  }
  // The call left at a rate that has been lowered since.
  if (e.admittedS <= p.lowered_s) return;
  // The first throttles after a change may be due to the calls before it. So may the first 503s of a pace that is only a guess.
  if (p.accepted >= 10 || (p.accepted > 0 && (p.spent_s >= 3 || (is503 && (p.refused_rate ?? stated) !== null)))) {
    lower(p, p.per_second, e);
    return;
  }
  // The limiter has not recovered yet. A cooldown waits for that, but a 503 causes none.
  p.refused_s ??= e.nowS;
  if (is503) p.pause_until_s = e.nowS + 0.4 * (e.nowS - p.refused_s);
}

/** What an accepted call says about the refusals before it. */
function weighAcceptance(p: Pace, e: PaceEvent, stated: number | null): void {
  if (p.doubt_since !== undefined) {
    if (e.admittedS > p.doubt_since + graceS(p)) p.debt = 0;
    if (p.debt > debtToAct) begin(p, 503, e.nowS, stated);
    // That was an outage, or a limiter that stays closed for long. If it happens again soon, it is a limiter.
    const gapS = e.nowS - (p.accepted_s ?? -Infinity);
    if (gapS >= 1.2 && gapS <= 100) p.longest_gap_s = gapS;
  }
  p.doubt_since = undefined;
  // Refusals come back first, so random ones can look like a run. But a limiter would have refused a call just after them too.
  if (followsThrottle(p, e)) {
    p.debt = Math.max(-2 * debtToAct, p.debt - 1);
    if (p.debt <= 0 && p.refused_rate === undefined) end(p);
  }
  if (p.debt > 0) p.debt = Math.max(0, p.debt - Math.max(0.05, 2.5 * p.noise));
  p.in_row += 1;
  p.accepted_s = e.nowS;
  p.accepted_rate = p.per_second ?? undefined;
}

function raise(p: Pace, e: PaceEvent, stated: number | null): void {
  const rate = p.per_second;
  if (rate === null || e.admittedS <= p.lowered_s) return;
  if (e.admittedS > (p.refused_s ?? Infinity)) {
    p.closed_s = e.admittedS - p.refused_s!;
    p.spent_s += p.closed_s;
    p.refused_s = undefined;
    p.until_s = Math.max(p.until_s, e.nowS + memoryS(p, rate));
  } else {
    // Not by the clock, because time without jobs says nothing about the limiter.
    p.spent_s += 1 / rate;
  }
  p.accepted += 1;
  // The longer a refusal closes the upstream, the longer the pace stays below the refused rate. About 80 calls pass at least.
  const growth =
    p.refused_rate === undefined
      ? 1.4 * Math.min(0.15, 1 / rate)
      : (0.002 + 0.15 * Math.abs(Math.log(rate / p.refused_rate))) * Math.min(0.1, 1 / rate / (0.3 + p.closed_s));
  p.per_second = Math.min(stated ?? Infinity, rate * Math.exp(growth));
}

/**
 * A fall is a series of refusals, each at a lower rate than the one before. Its steps grow. If it goes on far below a rate that
 * the upstream has accepted, the refusals do not depend on the rate. The pace then ends, and tolerates them for ten minutes.
 */
function lower(p: Pace, rate: number, e: PaceEvent): void {
  const achieved = p.accepted / (p.spent_s + 1 / rate);
  // The pace may not be what held the calls back.
  const byClock = Math.min(rate, p.accepted / (e.nowS - p.lowered_s + 1 / rate));
  const isNewFall = rate >= (p.refused_rate ?? 0) || (p.accepted > 300 && p.spent_s > 8);
  p.fall_steps = isNewFall ? 0 : (p.fall_steps ?? 0) + 1;
  p.fall_accepted = isNewFall ? 0 : (p.fall_accepted ?? 0) + p.accepted;
  p.fall_best = isNewFall ? byClock : Math.max(p.fall_best ?? 0, byClock);
  if (rate < 0.4 * p.fall_best) {
    Object.assign(p, { noise: p.fall_steps / p.fall_accepted, debt: 0, until_s: e.nowS + 600 });
    end(p);
    return;
  }
  const step = Math.min(0.975 ** (1 + Math.min(p.fall_steps, 8)), Math.sqrt(achieved / rate));
  // A few calls give a poor estimate. At first, they most likely show that the stated rate is just too tight.
  const smallestStep = p.accepted >= 10 ? 0.3 : p.refused_rate === undefined ? 0.93 : p.spent_s < 1 ? 0.65 : 0.3;
  p.refused_rate = rate;
  p.debt = Math.min(p.debt, debtToAct + 1);
  setLowered(p, rate * Math.max(step, smallestStep), e.status, e.nowS);
}

function begin(p: Pace, status: number | null, nowS: number, stated: number | null): void {
  p.refused_rate = undefined;
  setLowered(p, stated ?? 10, status, nowS);
}

function end(p: Pace): void {
  p.per_second = null;
  p.status = null;
}

function setLowered(p: Pace, rate: number, status: number | null, nowS: number): void {
  // Only accepted calls raise a pace, so a slower one would take hours to recover.
  const per_second = Math.max(rate, 1 / 60);
  const until_s = nowS + memoryS(p, per_second);
  Object.assign(p, { per_second, status, lowered_s: nowS, refused_s: nowS, accepted: 0, spent_s: 0, until_s });
}

/** Long enough for a rising pace to meet the limit again, if there still is one. */
function memoryS(p: Pace, rate: number): number {
  return Math.max(90 * (1 + Math.min(p.closed_s, 10)), 200 / rate);
}

/** A 503 is a refusal if a call succeeds within this time. */
function graceS(p: Pace): number {
  return Math.max(1.2, 3 / (p.accepted_rate ?? Infinity), 1.5 * (p.longest_gap_s ?? 0));
}

function followsThrottle(p: Pace, e: PaceEvent): boolean {
  const afterS = e.sentS - (p.throttled_sent_s ?? -Infinity);
  return afterS >= 0.00001 && afterS <= 0.01;
}
