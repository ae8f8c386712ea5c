/** When a pace is forgotten. */
import t from 'tap';
import { ended, paceAfter, rateOf, spaced } from '../../../support/paces.ts';

const stated = { statedRate: 10, slowestStatedRate: 10 };

t.test('a slow pace is kept for long, but not once it has risen', async (t) => {
  let pace = paceAfter({ state: spaced({ rate: 0.2 }) }, ended(429, 1, stated));
  t.ok(pace.untilS > 600);
  for (let nowS = 2; nowS < 60; nowS += 1 / rateOf(pace)) pace = paceAfter(pace, ended(200, nowS, stated));
  t.equal(rateOf(pace), 10);
  t.ok(pace.untilS > 60 && pace.untilS < 200, `until ${pace.untilS} s`);
});
