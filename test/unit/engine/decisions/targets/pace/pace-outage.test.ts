/** Whether 503s come from a limiter or from an outage. */
import t from 'tap';
import { pauseUntilS } from '../../../../../../src/engine/decisions/targets/pace/pace-outage.ts';
import { ended, paceAfter, spaced } from '../../../../../support/paces.ts';

const closure = { beganS: 10, inFlight: 0, freedS: null };

t.test('a 503 five seconds after the last success is an outage, unless the calls are that far apart', async (t) => {
  const after = (rate: number) => paceAfter({ state: spaced({ rate }) }, ended(503, 6, { seenSuccessS: 1 })).state.is;
  t.same([after(10), after(0.2)], ['unpaced', 'slow_start']);
});

t.test('503s that came back before the first success of their burst begin a pace', async (t) => {
  const slowSuccess = ended(200, 12, { admittedS: 10, sentS: 10 });
  t.has(paceAfter({ closure, excess: 20 }, slowSuccess).state, { is: 'slow_start', status: 503 });
  t.equal(paceAfter({ closure, excess: 20 }, ended(200, 12)).state.is, 'unpaced');
});

t.test('a minute of 503s may be the window of a limiter, but ten minutes are not', async (t) => {
  t.equal(paceAfter({ closure }, ended(200, 70)).lastDownForS, 60);
  t.equal(paceAfter({ closure }, ended(200, 610)).lastDownForS, 0);
});

t.test('a few 503s among slow calls cause a short pause, and many a long one', async (t) => {
  const until = (refused: number) =>
    pauseUntilS(paceAfter({ closure, state: spaced({}, { refused }) }), ended(503, 20));
  t.ok(until(2)! < 20.5);
  t.equal(until(20), 24);
});
