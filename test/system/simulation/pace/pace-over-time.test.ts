/** The controller while the quota changes or refusals have other causes. It needs no database. */
import t, { type Test } from 'tap';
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
