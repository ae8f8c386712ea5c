/** When a pace is forgotten. */
import t from 'tap';
import { ended, paceAfter, rateOf, spaced } from '../../../../../support/paces.ts';

const stated = { statedRate: 10, slowestStatedRate: 10 };

t.test('a slow pace is kept for long, but not once it has risen', async (t) => {
  let pace = paceAfter({ state: spaced({ rate: 0.2 }) }, ended(429, 1, stated));
  t.ok(pace.untilS > 600);
  for (let nowS = 2; nowS < 60; nowS += 1 / rateOf(pace)) pace = paceAfter(pace, ended(200, nowS, stated));
  t.equal(rateOf(pace), 10);
  t.ok(pace.untilS > 60 && pace.untilS < 200, `until ${pace.untilS} s`);
});

t.test('a pace whose refusal has cost a second is kept twice as long', async (t) => {
  const untilS = (closedS: number) => paceAfter({ state: spaced({}, { closedS }) }, ended(429, 1)).untilS;
  t.same([untilS(0), untilS(1)], [91, 181]);
});

t.test('a rare refusal does not prolong a pace', async (t) => {
  t.equal(paceAfter({ state: spaced({}), excess: -8, untilS: 30 }, ended(429, 1)).untilS, 30);
});

t.test('noise is tested again after ten minutes, even if its refusals go on', async (t) => {
  const state = spaced({ bestRate: 30, ceiling: { rate: 30, roundCalls: 4 } }, { accepted: 5 });
  t.equal(paceAfter({ state }, ended(429, 1), ended(429, 590)).untilS, 601);
});
