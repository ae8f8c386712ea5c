/** The pace against models of rate limiters, through the SQL and in simulated time. `pace-rule.test.ts` has more limiters. */

import t from 'tap';
import { sample } from '../../../support/size.ts';
import { concurrencyLimit, fixedWindow, type Limiter, leakyBucket } from '../limiters.ts';
import { holds, runPaced } from './paced-run.ts';

const quota = () => 20;

const limiters = {
  'a leaky bucket without a burst that refuses with 503': () => leakyBucket(0, 503),
  'a fixed window with Retry-After': () => fixedWindow(1),
  'a limit on concurrency': () => concurrencyLimit(0.25),
};

for (const [name, make] of sample(1, Object.entries(limiters))) {
  t.test(`without a limit, the pace finds the quota of ${name}`, async (t) => {
    holds(t, (await runPaced(t, { limiter: make(), quota, seconds: 35 }))(15, 35), 16.5, 0.05);
  });
}

t.test('with the quota stated, only the first clump is refused; without a pace, every clump is', async (t) => {
  const run = { quota, limit: 20, seconds: 10 };
  holds(t, (await runPaced(t, { ...run, limiter: leakyBucket(0, 503) }))(1, 10), 17.5, 0.02);
  // The pace tests the limit every four seconds, so 10 s are too few to judge a share of 2 %.
  holds(t, (await runPaced(t, { ...run, seconds: 15, limiter: leakyBucket(0, 503), pace: 'even' }))(0, 15), 18, 0.02);
  t.ok((await runPaced(t, { ...run, limiter: leakyBucket(0, 503), pace: 'off' }))(1, 10).refusedShare > 0.5);
});

t.test('no job fails at a limiter that answers 503 for seconds at a time', async (t) => {
  const slow = await runPaced(t, { limiter: leakyBucket(0, 503), quota: () => 0.5, seconds: 120 });
  holds(t, slow(60, 120), 0.35, 0.1);
  const window = fixedWindow(10);
  const limiter: Limiter = (atS, now) => ({ status: window(atS, now).status === 200 ? 200 : 503 });
  holds(t, (await runPaced(t, { limiter, quota: () => 5, seconds: 80 }))(40, 80), 3.5, 0.15);
});

t.test('a stray refusal among the first paced calls does not end the search for the rate', async (t) => {
  const bucket = leakyBucket(0, 503);
  const limiter: Limiter = (atS, now) => (atS > 0.4 && atS < 0.49 ? { status: 503 } : bucket(atS, now));
  holds(t, (await runPaced(t, { limiter, quota, seconds: 12 }))(6, 12), 17.5, 0.05);
});

t.test('eight jobs that are always refused slow the others only at first', async (t) => {
  const limiter: Limiter = (_, __, key) => ({ status: /^k1[0-7]$/.test(key!) ? 429 : 200, takesS: 0.05 });
  const run = { limiter, quota, limit: 20, seconds: 50 };
  holds(t, (await runPaced(t, run))(30, 50), 0.8 * (await runPaced(t, { ...run, pace: 'off' }))(30, 50).perSecond, 0.1);
});
