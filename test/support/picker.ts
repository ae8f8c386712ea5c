/** Seeded choices for random histories. */
import fc from 'fast-check';
import { seed } from './seed.ts';

/** Returns a function that picks a member of a list. */
export function picker(): <T>(list: readonly T[]) => T {
  const draws = fc.sample(fc.noBias(fc.nat()), { seed, numRuns: 20_000 });
  let next = 0;
  return (list) => list[draws[next++ % draws.length]! % list.length]!;
}
