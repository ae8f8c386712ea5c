/** How far a call moves the rate in `slow_start` and `tracking`. */
import t from 'tap';
import type { PaceEvent, Spaced } from '../../../../../../src/engine/decisions/targets/pace/pace-state.ts';
import { ended, paceAfter, rateOf, spaced } from '../../../../../support/paces.ts';

const ceiling = { rate: 12, roundCalls: 100 };

function rateAfter(state: Spaced, event: PaceEvent): number {
  return Number(rateOf(paceAfter({ state }, event)).toFixed(2));
}

t.test("the manual's example: five throttles, a slow start, one more throttle and the return", async (t) => {
  let nowS = 1;
  let pace = paceAfter({}, ...Array.from({ length: 5 }, () => ended(429, nowS)));
  const seen: string[] = [];
  for (const [calls, status] of [
    [0, 200],
    [10, 200],
    [1, 429],
    [80, 200],
    [40, 200],
  ] as const) {
    for (let nth = 0; nth < calls; nth += 1) {
      nowS += 1 / rateOf(pace);
      pace = paceAfter(pace, ended(status, nowS, { retryAfterS: status === 429 ? 1 : null }));
      if (status === 429) nowS += 1;
    }
    seen.push(`${pace.state.is} ${rateOf(pace).toFixed(1)}`);
  }
  t.same(seen, ['slow_start 10.0', 'slow_start 24.7', 'tracking 10.9', 'tracking 19.8', 'tracking 22.8']);
});

t.test('one accepted call raises a slow pace by less than a quarter', async (t) => {
  t.equal(rateAfter(spaced({ rate: 1 }), ended(200, 1)), 1.23);
});

t.test('a refusal lowers the pace to a point between the refused rate and the accepted one', async (t) => {
  // 50 calls in 5 s, and a closure of 5 s, are 5 accepted calls a second.
  t.equal(rateAfter(spaced({ ceiling }, { accepted: 50 }), ended(429, 5, { retryAfterS: 5 })), 6.6);
});

t.test('a minute without jobs does not deepen the step', async (t) => {
  t.equal(rateAfter(spaced({ ceiling }, { accepted: 50 }), ended(429, 65, { retryAfterS: 5 })), 6.6);
});

t.test('a refusal after a long round still lowers the pace by the jitter of calls', async (t) => {
  t.equal(rateAfter(spaced({ ceiling }, { accepted: 1000 }), ended(429, 100)), 9.75);
});

t.test('an hour of Retry-After leaves three tenths of the rate, and at least a call a minute', async (t) => {
  const refusal = ended(429, 50, { retryAfterS: 3600 });
  t.equal(rateAfter(spaced({}, { accepted: 1 }), refusal), 3);
  t.equal(rateOf(paceAfter({ state: spaced({ rate: 0.02 }, { accepted: 1 }) }, refusal)), 1 / 60);
});

t.test('a refusal below a rate that was accepted takes a large step towards the test for noise', async (t) => {
  t.equal(rateAfter(spaced({ ceiling, bestRate: 20 }, { accepted: 50 }), ended(429, 5)), 8);
});

t.test('back at its ceiling, the pace forgets the rate that an earlier quota has accepted', async (t) => {
  t.equal(rateAfter(spaced({ rate: 12, ceiling, bestRate: 20 }, { accepted: 60 }), ended(429, 5)), 11.7);
});

t.test('a round shows an accepted rate, unless it is the first and may have met only part of a window', async (t) => {
  const after = (state: Spaced) => paceAfter({ state }, ended(429, 5)).state;
  t.has(after(spaced({ ceiling }, { accepted: 50 })), { bestRate: 10 });
  t.has(after(spaced({}, { accepted: 50 })), { bestRate: 0 });
});

t.test('a limiter that names no time gets three seconds to recover from the round before', async (t) => {
  t.equal(rateAfter(spaced({ ceiling }, { accepted: 5, closedS: 1 }), ended(429, 1.5)), 10);
  t.ok(rateAfter(spaced({ ceiling }, { accepted: 5, closedS: 3 }), ended(429, 3.5)) < 10);
});

t.test('one short round does not make the return to the ceiling hasty', async (t) => {
  const after = (state: Spaced) => paceAfter({ state }, ended(429, 1, { retryAfterS: 1 })).state;
  t.has(after(spaced({}, { accepted: 2 })), { ceiling: { roundCalls: 10 } });
  t.has(after(spaced({ ceiling }, { accepted: 2 })), { ceiling: { roundCalls: 51 } });
});

t.test('where a refusal costs only its own call, the return to the ceiling takes 80 calls', async (t) => {
  const calls = Array.from({ length: 80 }, (_, nth) => ended(200, 1 + nth / 10));
  t.equal(rateOf(paceAfter({ state: spaced({ ceiling }) }, ...calls)).toFixed(1), '12.0');
});
