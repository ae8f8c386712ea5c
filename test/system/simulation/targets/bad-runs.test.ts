/** Bad records that stand together do not hold up the good ones behind them. */
import t from 'tap';
import { bySize, seedsUpTo } from '../../../support/size.ts';
import { type BadRun, drawBadRun, faults, playBadRun } from './bad-runs.ts';

t.test('records 100 to 139 of 300 get a 401', async (t) => {
  for (const slots of [1, 4, 32]) {
    const run = { fault: '401', jobs: 300, first: 100, length: 40, isLastBad: false, slots } as const;
    const { goodEndS, calls, failedGood, unfinished } = await playBadRun(t, run, 59);
    t.ok(goodEndS < 59, `before the first probe, with ${slots} slots: ${goodEndS} s`);
    t.strictSame([calls, failedGood, unfinished], [340, [], 0], 'each bad record gets one more call');
  }
});

t.test('if the last job is bad too, the good ones behind a run of 401s wait for hours, but none fails', async (t) => {
  const run = { fault: '401', jobs: 60, first: 10, length: 20, isLastBad: true, slots: 1 } as const;
  const { goodEndS, failedGood, unfinished } = await playBadRun(t, run, 86_400, 60);
  t.ok(goodEndS > 3_600 && goodEndS < Infinity, `one probe passes one bad record: ${goodEndS} s`);
  t.strictSame([failedGood, unfinished], [[], 0]);
});

t.test('after an outage of 500s, the few good jobs remain to prove the blame of 25 bad ones', async (t) => {
  const run = { fault: '500', jobs: 29, first: 1, length: 25, isLastBad: false, slots: 1 } as const;
  t.equal((await playBadRun(t, run, 120, 120)).unfinished, 0);
});

for (const seed of seedsUpTo(bySize({ small: 4, full: 40 }))) {
  for (const fault of Object.keys(faults) as BadRun['fault'][]) {
    const run = drawBadRun(seed, fault);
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
