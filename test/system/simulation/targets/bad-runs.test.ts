/** Bad records that stand together do not hold up the good ones behind them. */
import t from 'tap';
import { bySize, seedsUpTo } from '../../../support/size.ts';
import { type BadRun, drawBadRun, faults, playBadRun } from './bad-runs.ts';

t.test('records 100 to 139 of 300 get a 401', async (t) => {
  for (const slots of [1, 4, 32]) {
    const run = { fault: '401', jobs: 300, first: 100, length: 40, isLastBad: false, slots } as const;
    const { goodEndS, idleS: _, ...result } = await playBadRun(t, run, 59);
    t.ok(goodEndS < 59, `before the first probe, with ${slots} slots: ${goodEndS} s`);
    t.strictSame(result, { calls: 300, failedGood: [], unfinished: 0 });
  }
});

for (const seed of seedsUpTo(bySize({ small: 4, full: 40 }))) {
  for (const fault of Object.keys(faults) as BadRun['fault'][]) {
    const run = drawBadRun(seed, fault, false);
    t.test(`seed ${seed}: ${JSON.stringify(run)}`, async (t) => {
      const { goodEndS, idleS, failedGood } = await playBadRun(t, run, 7_200);
      t.ok(
        goodEndS < Infinity && idleS < 59,
        `the good jobs have ended after ${goodEndS} s, with ${idleS} s of pauses`,
      );
      t.strictSame(failedGood, []);
    });
  }
}
