import t from 'tap';
import { systemClock } from '../../../src/system/clock.ts';

t.test('a wait beyond the longest timer of Node does not end at once (nodejs/node#4541, node-cron#560)', async (t) => {
  const giveUp = new AbortController();
  const ended: number[] = [];
  const waits = [2_147_483_647, 2_147_483_648, 1e10, Number.POSITIVE_INFINITY].map(async (ms) => {
    await systemClock.sleep(ms, giveUp.signal);
    ended.push(ms);
  });
  // A timer whose delay is too long fires after 1 ms.
  await systemClock.sleep(20);
  t.same(ended, []);
  giveUp.abort();
  await Promise.all(waits);
  t.equal(ended.length, 4);
});

t.test('a wait that is no time is refused and does not become a hot loop (earendil-works/pi#9571)', async (t) => {
  for (const ms of [Number.NaN, -1]) await t.rejects(systemClock.sleep(ms), RangeError, String(ms));
});
