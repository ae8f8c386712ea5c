/** When the pace takes a 503 for a random one. */
import t from 'tap';
import { ended, paceAfter, rateOf, spaced } from '../../../support/paces.ts';

t.test('a single 503 does not end the search', async (t) => {
  t.equal(rateOf(paceAfter({ state: spaced({ rate: 7, status: 503 }, { accepted: 5 }) }, ended(503, 1))), 7);
});

t.test('a 503 far below an accepted rate ends the pace, unless random ones are known already', async (t) => {
  const state = spaced({ rate: 7, status: 503, bestRate: 20, ceiling: { rate: 20, roundCalls: 4 } }, { accepted: 5 });
  t.equal(state.is, 'testing_for_noise');
  t.equal(paceAfter({ state }, ended(503, 1)).state.is, 'unpaced');
  t.equal(rateOf(paceAfter({ state, noise: 0.2 }, ended(503, 1))), 7);
});
