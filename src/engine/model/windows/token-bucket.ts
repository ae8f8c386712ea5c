/**
 * The token bucket algorithm for rate limits. With `"limit": 600`, `"per": 60` and `"burst": 20`, the bucket has at
 * most 20 tokens, and gains 10 a second. Each call takes its cost from the bucket.
 *
 * An admitted call may leave a little later, within its permit. So an interval of length t has at most burst + rate x
 * (t + permit) starts. `level` is the number of tokens at `anchorUs`, and `used` is how many are missing, rounded up.
 * The level is below 0 after calls that have cost more than was charged for them.
 */
import { z } from 'zod';
import { type PeriodRule, usPerMs, usPerSecond, type WindowAlgorithm, type WindowState } from './algorithm.ts';

const fields = {
  burst: z
    .number()
    .int()
    .min(0)
    .max(2_147_483_647)
    .default(0)
    .describe('For `token_bucket`: the most calls at once; 0: the calls of one second, rounded up'),
};

type BucketRule = PeriodRule & { readonly burst?: number };

export const tokenBucket = {
  fields,
  periodField: 'per',
  capacity: sizeOf,
  bound: (rule, permitMs) =>
    Math.floor(sizeOf(rule) + rule.limit + (rule.limit * permitMs * usPerMs) / (rule.per * usPerSecond)),
  endsUs: () => null,

  roll(state, rule, nowUs) {
    const { anchorUs } = state;
    if (anchorUs === null) return fill({ ...state, anchorUs: nowUs }, rule, sizeOf(rule));
    const inflow = (Math.max(0, nowUs - anchorUs) * (rule.limit ?? 0)) / (rule.per * usPerSecond);
    return fill({ ...state, anchorUs: Math.max(anchorUs, nowUs) }, rule, state.level + inflow);
  },

  // A charge never takes the level below 0, because a count carried over from another algorithm can exceed the bucket.
  add: (state, rule, _nowUs, _permitMs, cost) =>
    fill(state, rule, state.level - Math.min(cost, Math.max(0, state.level))),

  // Add a microsecond for rounding errors, so that the room exists at the returned time.
  freesUs: (state, rule, nowUs, need) =>
    nowUs + Math.ceil(((need - state.level) * rule.per * usPerSecond) / rule.limit) + 1,
} satisfies WindowAlgorithm<BucketRule>;

function sizeOf({ limit, per, burst = 0 }: BucketRule): number {
  return burst > 0 ? burst : Math.ceil((limit ?? 0) / per);
}

function fill(state: WindowState, rule: BucketRule, level: number): WindowState {
  const size = sizeOf(rule);
  const filled = Math.min(size, level);
  return { ...state, level: filled, used: Math.ceil(size - filled) };
}
