/** Calls that end in bursts, as with a distant database, have as many jobs at hand as they could use. */
import t from 'tap';
import { PrefetchMeter } from '../../../../src/engine/worker/prefetch-meter.ts';
import { systemClock } from '../../../../src/system/clock.ts';

const groupId = 1;

t.test('the time in which no call runs does not make the next claim smaller', async (t) => {
  let nowMs = 0;
  const meter = new PrefetchMeter({ ...systemClock, monotonicMs: () => nowMs });
  for (let burst = 0; burst < 3; burst += 1) {
    nowMs += 100;
    meter.claimed(100);
    for (let call = 0; call < 32; call += 1) meter.started(groupId, 'reserves_quota');
    nowMs += 10;
    for (let call = 0; call < 32; call += 1) meter.ended(groupId);
    meter.prefetchSize(groupId);
  }
  // 3 calls end in each millisecond with calls.
  t.ok(meter.prefetchSize(groupId) > 250, `${meter.prefetchSize(groupId)} jobs for a claim of 100 ms`);
  nowMs += 5_001;
  t.same(meter.groups, [], 'a group without calls is forgotten');
});

t.test('a group without calls is forgotten, also while the worker claims for others', async (t) => {
  let nowMs = 0;
  const meter = new PrefetchMeter({ ...systemClock, monotonicMs: () => nowMs });
  meter.started(groupId, 'cheap');
  meter.ended(groupId);
  for (; nowMs <= 6_000; nowMs += 100) for (const id of meter.groups) meter.prefetchSize(id);
  t.same(meter.groups, []);
});

function setup({ cheap = false } = {}) {
  const time = { nowMs: 0 };
  const meter = new PrefetchMeter({ ...systemClock, monotonicMs: () => time.nowMs });
  meter.claimed(10);
  for (let call = 0; call < 32; call += 1) meter.started(groupId, cheap ? 'cheap' : 'reserves_quota');
  return { time, meter };
}

t.test('one slow claim does not lengthen permits, and four do', async (t) => {
  const { meter } = setup();
  for (let claim = 0; claim < 20; claim += 1) meter.claimed(10);
  meter.claimed(200);
  t.equal(meter.permitMs, 50);
  for (let claim = 0; claim < 3; claim += 1) meter.claimed(200);
  t.equal(meter.permitMs, 430);
});

t.test('slow calls that end together cause no prefetch', async (t) => {
  const { time, meter } = setup();
  time.nowMs += 2_000;
  t.equal(meter.prefetchSize(groupId), 0);
  time.nowMs += 10;
  for (let call = 0; call < 3; call += 1) meter.ended(groupId);
  t.equal(meter.prefetchSize(groupId), 0);
});

t.test('where that is cheap, twice as many jobs are prefetched, and more with growing speed', async (t) => {
  const after = (ms: number, cheap: boolean) => {
    const { time, meter } = setup({ cheap });
    time.nowMs += ms;
    for (let call = 0; call < 32; call += 1) meter.ended(groupId);
    return [meter.prefetchSize(groupId), meter.unlimitedMs(groupId)];
  };
  t.same(after(10, false), [40, 100]);
  t.same(after(10, true), [118, 148], '1,600 calls per second');
  t.same(after(310, true), [5, 103], '100 calls per second');
});

t.test('after an unsafe job, nothing is prefetched until 16 safe jobs have started', async (t) => {
  const { time, meter } = setup();
  time.nowMs += 10;
  for (let call = 0; call < 32; call += 1) meter.ended(groupId);
  meter.started(groupId, 'unsafe');
  for (let call = 0; call < 15; call += 1) meter.started(groupId, 'reserves_quota');
  t.equal(meter.prefetchSize(groupId), 0);
  meter.started(groupId, 'reserves_quota');
  t.equal(meter.prefetchSize(groupId), 40);
});

t.test('a group that mixes cheap jobs with others gets the small prefetch', async (t) => {
  const { time, meter } = setup();
  meter.started(groupId, 'cheap');
  time.nowMs += 10;
  for (let call = 0; call < 32; call += 1) meter.ended(groupId);
  t.equal(meter.prefetchSize(groupId), 40);
});

t.test('calls that were never made do not make a group look fast', async (t) => {
  const { meter, time } = setup();
  meter.claimed(100);
  for (let call = 0; call < 32; call += 1) meter.started(groupId, 'reserves_quota');
  time.nowMs += 10;
  for (let call = 0; call < 32; call += 1) meter.ended(groupId, false);
  t.equal(meter.prefetchSize(groupId), 0);
});

t.test('an outcome waits for the other calls of its group only if they are about to end', async (t) => {
  const gatherMs = (callMs, othersInFlight) => {
    const time = { nowMs: 0 };
    const meter = new PrefetchMeter({ ...systemClock, monotonicMs: () => time.nowMs });
    meter.claimed(4);
    for (let round = 0; round < 20; round += 1) {
      for (let call = 0; call < 32; call += 1) meter.started(groupId, 'cheap');
      time.nowMs += callMs;
      for (let call = 0; call < 32; call += 1) meter.ended(groupId);
      meter.prefetchSize(groupId);
    }
    for (let call = 0; call < othersInFlight; call += 1) meter.started(groupId, 'cheap');
    return meter.gatherMs(groupId);
  };
  t.equal(gatherMs(5, 31), 8);
  t.equal(gatherMs(5, 0), 0, 'the last outcome');
  t.equal(gatherMs(250, 4), 0, 'slow calls');
});
