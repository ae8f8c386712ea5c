/** A stored result can be a fault. So each situation must reach a floor, or be named here with its reason. */
import { meanOf, type SituationResult } from './map-results.ts';

export function isUnderFloor({ used, refused }: SituationResult): boolean {
  return meanOf(used) < 50 || meanOf(refused) > 25;
}

export const knownUnderFloor: readonly { readonly reason: string; readonly situations: readonly string[] }[] = [
  {
    reason:
      'With slow calls, the pace tolerates a share of throttles. Each pauses the calls, and no burst makes up for it.',
    situations: [
      'no burst, per 1 s, stated x1.25, 429, auto, takes 2 s, jitter 1 ms, trouble: random refusals',
      'no burst, per 1 s, stated x2, 429, auto, takes 2 s, jitter 10 ms, trouble: none',
      'no burst, per 1 s, not stated, 429, auto, takes 2 s, jitter 10 ms, trouble: random refusals',
    ],
  },
  {
    reason: 'Each test of a higher rate can close the API for five periods.',
    situations: [
      'blocking, per 1 s, stated x1.25, 503, auto, takes 2 s, jitter 10 ms, trouble: random refusals',
      'blocking, per 1 s, stated x2, 503, auto, takes 2 s, jitter 1 ms, trouble: none',
      'blocking, per 1 s, stated x3, 429, even, takes 0.15 s, jitter 1 ms, trouble: random refusals',
      'blocking, per 1 s, stated x5, 429, even, takes 0.15 s, jitter 10 ms, trouble: bad job',
      'blocking, per 1 s, stated x5, 503, even, takes 0.15 s, jitter 1 ms, trouble: bad job',
    ],
  },
  {
    reason: 'The API throttles 12 % of the calls at any rate, and each throttle pauses the other calls.',
    situations: [
      'random, per 1 s, stated x1, 429, auto, takes 2 s, jitter 10 ms, trouble: bad job',
      'random, per 1 s, stated x1.25, 429, even, takes 0.15 s, jitter 1 ms, trouble: bad job',
      'random, per 1 s, stated x2, 429, even, takes 2 s, jitter 1 ms, trouble: bad job',
      'random, per 1 s, not stated, 429, auto, takes 2 s, jitter 10 ms, trouble: none',
      'random, per 60 s, not stated, 429, auto, takes 2 s, jitter 1 ms, trouble: none',
      'random, per 1 s, stated x3, 429, auto, takes 0.15 s, jitter 10 ms, trouble: none',
      'random, per 1 s, stated x5, 429, auto, takes 2 s, jitter 10 ms, trouble: none',
    ],
  },
  {
    reason: 'The API refuses 12 % of the calls at any rate, which a slow pace takes for a limiter.',
    situations: ['random, per 60 s, stated x1, 503, auto, takes 0.15 s, jitter 10 ms, trouble: none'],
  },
];
