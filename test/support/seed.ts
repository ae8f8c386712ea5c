/** The same random cases in every run, so that a failure can be repeated. FUZZ_SEED gives others. */
import { draw } from '../../src/testing/practice-api/draw.ts';

export const seed = Number(process.env.FUZZ_SEED ?? 1);

/** Sluice draws its jitter from `Math.random`. A file gets the same numbers alone and among others. */
export function seedMathRandom(testFile: string): void {
  let drawn = 0;
  Math.random = () => draw(seed, `${testFile} ${drawn++}`);
}
