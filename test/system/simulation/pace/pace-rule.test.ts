/** The controller against models of rate limiters, without a database. `pace.test.ts` runs some of them through the SQL. */
import t from 'tap';
import { bySize, sample, seedsUpTo } from '../../../support/size.ts';
import { Dice } from '../dice.ts';
import {
  atRandom,
  concurrencyLimit,
  fixedWindow,
  type Limiter,
  leakyBucket,
  slidingLog,
  weightedWindow,
} from '../limiters.ts';
import { runModel } from './pace-model.ts';
import { holds } from './paced-run.ts';

const quota = () => 20;

function seeded(seed: number): () => number {
  const dice = new Dice(seed);
  return () => dice.next();
}

function slow(limiter: Limiter, takesS: number): Limiter {
  return (atS, perSecond) => {
    const verdict = limiter(atS, perSecond);
    return verdict.status === 200 ? { ...verdict, takesS } : verdict;
  };
}

t.test('without a limit, the pace uses nine tenths of the quota after 15 s', async (t) => {
  const buckets = [leakyBucket(0, 503), leakyBucket(10, 429)];
  const windows = [fixedWindow(1), fixedWindow(3), slidingLog(1), weightedWindow(1), weightedWindow(5)];
  // The small size of `pace-map.test.ts` has further limiters without a stated quota.
  for (const limiter of sample(2, [...buckets, ...windows])) {
    const { span, failed } = runModel({ limiter, quota, seconds: 60 });
    holds(t, span(15, 60), 18, 0.05);
    t.equal(failed, 0);
  }
});

t.test('if a fifth of the calls get a 503 at random, the pace ends, and no job fails', async (t) => {
  for (const { takesS, ...rest } of [
    { takesS: 0.4, seconds: 20 },
    { takesS: 0.1, seconds: 20, limit: 50 },
    { takesS: 2, seconds: 60 },
  ]) {
    const run = () => ({ ...rest, quota, limiter: atRandom(0.2, seeded(3), 503, takesS) });
    const paced = runModel(run());
    holds(
      t,
      paced.span(0, rest.seconds),
      0.8 * runModel({ ...run(), pace: 'off' }).span(0, rest.seconds).perSecond,
      0.25,
    );
    t.same([paced.target.per_second, paced.failed], [null, 0]);
  }
});

t.test('random throttles cost little if calls are slow', async (t) => {
  for (const { fromS, toS, share, kept, retryAfterS, limit } of [
    { fromS: 10, toS: 30, share: 0.05, kept: 0.85 },
    { fromS: 10, toS: 30, share: 0.06, kept: 0.8, limit: 16, retryAfterS: 1 },
    { fromS: 3, toS: 9, share: 0.1, kept: 0.7 },
  ]) {
    for (const seed of seedsUpTo(bySize({ small: 1, full: 4 }))) {
      const successes = (refused: number) => {
        const [refusals, lengths] = [seeded(seed), seeded(seed + 7)];
        const limiter: Limiter = () =>
          refusals() < refused
            ? { status: 429, retryAfterS }
            : { status: 200, takesS: fromS + lengths() * (toS - fromS) };
        return runModel({ limiter, quota, limit, seconds: 420 }).span(0, 420).perSecond;
      };
      const ratio = successes(share) / successes(0);
      t.ok(ratio >= kept, `${fromS} to ${toS} s, ${share} throttled, seed ${seed}: ${ratio.toFixed(2)}`);
    }
  }
});

t.test('after four minutes at a fifteenth of the stated quota, the pace is back within three', async (t) => {
  for (const make of [() => fixedWindow(60), () => slidingLog(60), () => leakyBucket(5, 429)]) {
    for (const takesS of [0.05, 5]) {
      const run = { limiter: slow(make(), takesS), quota: (atS: number) => (atS < 240 ? 1 / 3 : 5), limit: 5 };
      holds(t, runModel({ ...run, seconds: 480 }).span(420, 480), 0.9 * 5, 0.02);
    }
  }
});

t.test('a stated pace whose calls are under 10 ms apart finds a limiter with half that quota', async (t) => {
  const { span } = runModel({ limiter: slow(leakyBucket(10, 429), 0.02), quota: () => 100, limit: 200, seconds: 16 });
  holds(t, span(8, 16), 90, 0.02);
});

t.test('a limiter behind random 503s is found', async (t) => {
  const [noise, bucket] = [atRandom(0.2, seeded(3), 503, 0.4), leakyBucket(0, 503)];
  const { span, failed } = runModel({
    limiter: (atS, now) => (atS < 8 ? noise : bucket)(atS, now),
    quota,
    seconds: 40,
  });
  holds(t, span(25, 40), 12, 0.5);
  t.equal(failed, 0);
});

t.test('a pace that an earlier release has stored goes on as a search', async (t) => {
  const pace = {
    debt: 5,
    noise: 0,
    in_row: 9,
    lowered_s: 1,
    accepted: 40,
    spent_s: 3,
    closed_s: 1,
    refused_rate: 15,
    fall_best: 12,
  };
  const stored = { per_second: 14, pace_status: 429, pace_since: 1, pace_until: Infinity, memory: { pace } };
  const { span, target } = runModel({ limiter: fixedWindow(1), quota, seconds: 40, stored });
  holds(t, span(15, 40), 17, 0.05);
  t.strictSame(
    Object.keys(pace).filter((key) => !(key in target.memory.pace!)),
    ['spent_s', 'refused_rate', 'fall_best'],
  );
});

t.test('a limit on concurrency is found, and followed when it changes', async (t) => {
  for (const status of [429, 503] as const) {
    const { span, target } = runModel({ limiter: concurrencyLimit(2, status), quota: () => 2.5, seconds: 60 });
    holds(t, span(15, 60), 0.9 * 2.5, 0.05);
    t.equal(target.pace_in_flight, 5);
  }
  const changing = (atS: number) => (atS >= 10 && atS < 30 ? 12 : 20);
  const { span } = runModel({ limiter: concurrencyLimit(0.25), quota: changing, seconds: 60 });
  holds(t, span(15, 30), 0.9 * 12, 0.05);
  holds(t, span(45, 60), 0.9 * 20, 0.05);
});

t.test('a limit on the rate of slow calls is not taken for one on concurrency', async (t) => {
  for (const limiter of [slow(leakyBucket(0, 503), 0.25), slow(fixedWindow(1), 1.3)]) {
    const { span, target } = runModel({ limiter, quota, seconds: 60 });
    t.equal(target.pace_in_flight, null);
    holds(t, span(15, 60), 16, 0.05);
  }
});

t.test('a quota that is halved is not taken for random refusals', async (t) => {
  const changing = (atS: number) => (atS >= 20 && atS < 50 ? 10 : 20);
  for (const limiter of [leakyBucket(0, 503), fixedWindow(1)]) {
    const { span } = runModel({ limiter, quota: changing, seconds: 185 });
    holds(t, span(35, 50), 8, 0.05);
    holds(t, span(170, 185), 16, 0.05);
  }
});
