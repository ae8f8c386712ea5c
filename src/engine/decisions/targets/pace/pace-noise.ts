/**
 * Some APIs refuse one call in five at random, however slowly the calls come. If each refusal lowered the pace, a batch
 * would crawl for nothing. This file tells such *noise* from a real limiter. `pace-rule.ts` calls it as calls end.
 *
 * A new pace keeps doubling its rate (the state `slow_start`). A plain 503 does not pause the calls, so the pace can
 * afford to count some 503s before it slows down. There are two ways to recognise noise:
 * - Go faster. The 503s began at 20 calls a second, but the API now accepts 30 a second. A limiter would not.
 * - Go much slower, if the rate cannot rise that far. The API has accepted 100 calls a second, so the rate drops to 38
 *   (the state `testing_for_noise`). A limiter would refuse nothing there, so a refusal is noise.
 *
 * 429s cause no such sudden drop. They lower the rate in the usual steps, and prove noise if they still come at so low
 * a rate. `ceiling` is null until the first lowering.
 */
import { harshestFactor } from './pace-rate.ts';
import {
  beginRound,
  type Ceiling,
  fewCalls,
  isSurelyAccepted,
  type Pace,
  type PaceEvent,
  type Spaced,
  withRound,
} from './pace-state.ts';

/** Fewer 503s in a round can come from calls that were delayed on their way, and so arrived too close together. */
const min503s = 3;
/**
 * With more than six 503s for ten accepted calls, the cause is a limiter. A limiter refuses every second call as soon
 * as the calls are a little too close together.
 */
const max503sPerCall = 0.6;
/**
 * A round counts 503s until it has 20 accepted calls, or four 503s. If one call in five is refused, it takes about 20
 * to 25 calls to reach these numbers.
 */
const measuredCalls = 20;
const measured503s = 4;
/**
 * In `slow_start`, where the rate doubles twice a second, the measuring lasts at least this long. After six doublings,
 * the worker slots may be what limits the calls.
 */
const measuredStartS = 3;
/** Under a slower pace, a test would take over ten seconds. */
const minMeasuredRate = 4;
/**
 * The test runs at this part of the accepted rate. It is just below the 40 % under which Sluice assumes that no limiter
 * refuses a call (`isSurelyAccepted`).
 */
const testedPart = 0.38;
/** After this time, Sluice tests again whether slowing down helps. A test costs some seconds. */
const noiseMemoryS = 600;

/** Whether this round counts single 503s instead of ending at the first. */
export function isMeasuring503s(state: Spaced, event: PaceEvent): boolean {
  const { round, ceiling } = state;
  if (state.status !== 503 || event.kind === 'throttled') return false;
  if (state.is === 'slow_start') return round.accepted < measuredCalls || event.nowS < round.beganS + measuredStartS;
  const needsMore = round.accepted < measuredCalls && (round.accepted === 0 || round.refused < measured503s);
  // `ceiling` has the last refused rate, and how many calls the last rounds got accepted. Measuring is needed only if
  // these were few, because the lower rates have then not ended the 503s.
  return needsMore && ceiling !== null && ceiling.roundCalls <= fewCalls && state.rate >= minMeasuredRate;
}

/** Counts a 503. Before the first lowering, the rate at the third 503 is stored for `hasOutrun503s`. */
export function count503(state: Spaced): Spaced {
  const refused = state.round.refused + 1;
  const areFirst = state.ceiling === null && state.round.accepted > 0 && refused === min503s;
  return withRound(areFirst ? { ...state, rateOfFirst503s: state.rate } : state, { refused });
}

/** The first way to recognise noise: the API accepts more calls a second than Sluice started when the 503s began. */
export function hasOutrun503s({ round, ceiling, rateOfFirst503s }: Spaced, event: PaceEvent): boolean {
  if (ceiling !== null || rateOfFirst503s === null) return false;
  const acceptedPerS = round.accepted / (event.sentS - round.beganS);
  return acceptedPerS > rateOfFirst503s;
}

/** Whether the round's 503s are enough to need an explanation, but too few to come from a limiter. */
export function looksRandom({ is, ceiling, round }: Spaced): boolean {
  // The pace was lowered, and has since risen back to the rate of the user's limits. It needs no further test.
  if (is === 'at_stated_rate' && ceiling !== null) return false;
  return round.refused >= min503s && round.refused <= max503sPerCall * round.accepted;
}

/** The second way: drops the rate to 38 % of the accepted rate, which enters `testing_for_noise`. */
export function beginTest(state: Spaced, event: PaceEvent): Spaced {
  const { rate, bestRate, round } = state;
  // `bestRate` is the highest rate that the API has recently accepted. Time without jobs can have made it too low, so
  // it counts as at least 30 % of the present rate.
  const acceptedRate = Math.min(rate, Math.max(bestRate, harshestFactor * rate));
  const ceiling = { rate, roundCalls: round.accepted / round.refused };
  return beginRound({ ...state, ceiling, rate: testedPart * acceptedRate }, event);
}

/**
 * Whether a refusal must be noise, because the rate is far below a rate that the API has accepted. That is the case in
 * `testing_for_noise`, and afterwards until the rate has risen.
 */
export function provesNoise(state: Spaced): state is Spaced & { readonly ceiling: Ceiling } {
  return state.round.accepted > 0 && state.ceiling !== null && isSurelyAccepted(state);
}

/** For ten minutes, expects `perAccepted` more random refusals for each accepted call. */
export function addNoise(pace: Pace, perAccepted: number, event: PaceEvent): Pace {
  return { ...pace, noise: (pace.noise ?? 0) + perAccepted, untilS: event.nowS + noiseMemoryS };
}
