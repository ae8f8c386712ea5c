/** When the pace takes a 503 for a random one. */
import t from 'tap';
import { ended, paceAfter, rateOf, spaced } from '../../../../../support/paces.ts';

t.test('a single 503 does not end the search', async (t) => {
  t.equal(rateOf(paceAfter({ state: spaced({ rate: 7, status: 503 }, { accepted: 5 }) }, ended(503, 1))), 7);
});

t.test('a 503 far below an accepted rate ends the pace, unless random ones are known already', async (t) => {
  const state = spaced({ rate: 7, status: 503, bestRate: 20, ceiling: { rate: 20, roundCalls: 4 } }, { accepted: 5 });
  t.equal(state.is, 'testing_for_noise');
  t.equal(paceAfter({ state }, ended(503, 1)).state.is, 'unpaced');
  t.equal(rateOf(paceAfter({ state, noise: 0.2 }, ended(503, 1))), 7);
});

t.test('a slow start that outruns the rate of its first 503s ends as noise', async (t) => {
  const pace = paceAfter({ state: spaced({ status: 503 }, { accepted: 10, refused: 2 }) }, ended(503, 1));
  t.equal(paceAfter(pace, ended(200, 1.05)).state.is, 'unpaced');
  t.equal(paceAfter(pace, ended(200, 2)).state.is, 'slow_start');
});

t.test('a slow start gets three seconds to outrun its 503s', async (t) => {
  const state = spaced({ status: 503 }, { accepted: 30 });
  t.equal(paceAfter({ state }, ended(503, 2.9)).state.is, 'slow_start');
  t.equal(paceAfter({ state }, ended(503, 3.1)).state.is, 'tracking');
});

const afterShortRounds = { status: 503, bestRate: 10, ceiling: { rate: 12, roundCalls: 5 } };

t.test('four scattered 503s begin a test, but a 503 for every second call is a limiter', async (t) => {
  const after = (accepted: number) =>
    paceAfter({ state: spaced(afterShortRounds, { accepted, refused: 3 }) }, ended(503, 2));
  t.same([after(16).state.is, after(4).state.is], ['testing_for_noise', 'tracking']);
});

t.test('after short rounds, a single 503 lowers the rate only from the twentieth accepted call on', async (t) => {
  const after = (accepted: number) => paceAfter({ state: spaced(afterShortRounds, { accepted }) }, ended(503, 2));
  t.equal(rateOf(after(19)), 10);
  t.ok(rateOf(after(20)) < 10);
});

t.test('time without jobs does not make a test last for minutes', async (t) => {
  const state = spaced({ ...afterShortRounds, bestRate: 0.1 }, { accepted: 16, refused: 3 });
  t.ok(rateOf(paceAfter({ state }, ended(503, 160))) > 1);
});

t.test('a test keeps its rate until the fifteenth accepted call', async (t) => {
  const after = (accepted: number) =>
    paceAfter({ state: spaced({ ...afterShortRounds, rate: 3 }, { accepted }) }, ended(200, 5));
  t.has(after(13).state, { is: 'testing_for_noise', rate: 3 });
  t.equal(after(14).state.is, 'tracking');
});

t.test('a search that has returned to the stated rate does not repeat the test', async (t) => {
  const stated = { statedRate: 19.4, slowestStatedRate: 17.4 };
  const after = (ceiling: { rate: number; roundCalls: number } | null) => {
    const state = spaced({ rate: 17.4, ceiling }, { accepted: 240, refused: 19 }, stated);
    return rateOf(paceAfter({ state }, ended(429, 15, stated)));
  };
  t.ok(after(null) < 7);
  t.ok(after({ rate: 17.4, roundCalls: 12 }) > 15);
});
