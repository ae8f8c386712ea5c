/** The controller while the quota changes or refusals have other causes. It needs no database. */
import t, { type Test } from 'tap';
import { Dice } from '../dice.ts';
import { atRandom, blocking, fixedWindow, leakyBucket } from '../limiters.ts';
import { runModel } from './pace-model.ts';
import { holds, type PacedRun, type Span } from './paced-run.ts';

const quota = () => 20;

function spanOfRun(t: Test, run: PacedRun): Span {
  const { span, failed } = runModel(run);
  if (run.pace !== 'off') t.equal(failed, 0, 'failed jobs');
  return span;
}

function seeded(state: number): () => number {
  return () => {
    state = (state * 48_271) % 2_147_483_647;
    return state / 2_147_483_647;
  };
}

t.test('a limiter that blocks for a while is provoked rarely', async (t) => {
  holds(t, spanOfRun(t, { limiter: blocking(fixedWindow(1), 5), quota, seconds: 60 })(20, 60), 11, 0.03);
});

t.test('the pace follows a quota that is halved and restored', async (t) => {
  const changing = (atS: number) => (atS >= 15 && atS < 40 ? 10 : 20);
  const span = spanOfRun(t, { limiter: leakyBucket(0, 429), quota: changing, seconds: 85 });
  holds(t, span(30, 40), 8, 0.05);
  holds(t, span(75, 85), 16, 0.05);
});

t.test('random refusals cost no more than without a pace', async (t) => {
  for (const share of [0.01, 0.1]) {
    const run = { quota, limit: 30, seconds: 20 };
    const paced = spanOfRun(t, { ...run, limiter: atRandom(share, seeded(12_345)) });
    const off = spanOfRun(t, { ...run, limiter: atRandom(share, seeded(12_345)), pace: 'off' });
    holds(t, paced(0, 20), 0.9 * off(0, 20).perSecond, 2 * share);
  }
});

t.test('a pace that random refusals have begun ends when they go on at a far lower rate', async (t) => {
  const [limiter, noise] = [leakyBucket(0, 429), atRandom(0.1, seeded(12_345))];
  const run = { quota, limit: 30, seconds: 70 };
  const span = spanOfRun(t, { ...run, limiter: (atS, now) => (atS < 0.1 ? limiter : noise)(atS, now) });
  holds(t, span(60, 70), 15, 0.2);
});

/** For ten seconds, calls have 20 ms of jitter, and stall again and again for 100 to 500 ms. */
function stallsAtFirst(dice: Dice): (atS: number) => number {
  const stalls: { fromS: number; toS: number }[] = [];
  for (let fromS = 0.5 * dice.next(); fromS < 10; fromS = stalls.at(-1)!.toS + 0.8 * dice.next())
    stalls.push({ fromS, toS: fromS + 0.1 + 0.4 * dice.next() });
  return (atS) => {
    const stall = stalls.find(({ fromS, toS }) => atS >= fromS && atS < toS);
    if (stall !== undefined) return 1000 * (stall.toS - atS);
    return atS < 10 ? 20 * dice.next() : 0;
  };
}

t.test(
  'fifteen seconds after a spell of stalls, the pace is back above half of a correctly stated quota',
  async (t) => {
    for (let seed = 1; seed <= 12; seed += 1) {
      const run = { limiter: leakyBucket(0, 429), quota, limit: 20, seconds: 30, seed };
      holds(t, runModel({ ...run, travelMs: stallsAtFirst(new Dice(seed)) }).span(25, 30), 10, 0);
    }
  },
);
