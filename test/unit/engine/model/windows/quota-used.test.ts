/** The shares of the quota that docs/internals/design.md states, in the model that agrees with the SQL. */

import t from 'tap';
import {
  emptyWindow,
  rollWindow,
  type WindowRule,
  windowPermitMs,
  windowRoom,
} from '../../../../../src/engine/model/windows/rate-window.ts';
import { chargeWindow } from '../../../../support/charge-window.ts';

const startUs = 1_790_000_000_000_000;
const [limit, periods] = [50, 100];

/** A claim every `gapMs` takes all the room that there is. */
function shareUsed(per: number, gapMs: number, wantedMs: number): number {
  const rule: WindowRule = { limit, per, algorithm: 'sliding_window', slack_ms: 25 };
  let state = emptyWindow(rule, startUs);
  let starts = 0;
  for (let now = startUs; now < startUs + periods * per * 1_000_000; now += gapMs * 1_000) {
    state = rollWindow(state, rule, now);
    const room = windowRoom(state, rule);
    if (room === 0) continue;
    state = chargeWindow(state, rule, now, room, windowPermitMs(state, rule, now, wantedMs)!);
    starts += room;
  }
  return starts / (limit * periods);
}

t.test('a sliding window with enough work reaches 90 % of its quota, or 88 % of one per second', async (t) => {
  for (const [per, least] of [
    [1, 0.88],
    [2, 0.9],
    [10, 0.9],
    [60, 0.9],
  ] as const) {
    const share = shareUsed(per, 7 * per, 0);
    t.ok(share >= least && share <= 1, `${share} per ${per} s`);
  }
});

t.test('claims that take 100 ms still reach 70 % of a quota per second, and 90 % of one per 10 s', async (t) => {
  t.ok(shareUsed(1, 100, 250) >= 0.7);
  t.ok(shareUsed(10, 100, 250) >= 0.9);
  t.ok(shareUsed(1, 100, 500) < 0.7, 'the control: the longest permit costs more');
});
