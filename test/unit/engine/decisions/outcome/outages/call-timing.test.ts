/** Which calls suggest a queue at the API. */
import t from 'tap';
import {
  type CallTiming,
  judgeTiming,
  mayBeginOverload,
  type Successes,
  timingOf,
  withSuccess,
} from '../../../../../../src/engine/decisions/outcome/outages/call-timing.ts';
import type { CallResult } from '../../../../../../src/engine/model/jobs/outcome.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';

const timedOut: CallResult = { kind: 'no_answer', reason: 'timeout', error: '', sentAfterMs: 100 };
const answered = (status: number, more = {}) =>
  ({ kind: 'answered', answer: { status }, sentAfterMs: 100, ...more }) as CallResult;
const call = (is: CallTiming['is'], tookMs: number): CallTiming => ({ is, tookMs, timeoutMs: 16_000, isEven: true });
/** One success of a second, long ago. */
const earlier = withSuccess(undefined, 1000, 1000);

t.test('successes, timeouts and errors of gateways have a timing, from the moment when the call left', async (t) => {
  const of = (result: CallResult, isThrottle = false) => timingOf(claimedJob(), upstream(), result, 2100, isThrottle);
  t.same(of(answered(201)), { is: 'usual', tookMs: 2000, timeoutMs: 15_000, isEven: false });
  t.equal(of(timedOut)?.is, 'timeout');
  t.equal(of(answered(200, { bodyTimedOut: true }))?.is, 'timeout');
  for (const status of [504, 524]) t.equal(of(answered(status))?.is, 'gateway');
  t.equal(of(answered(503))?.is, 'unavailable');
  t.equal(of(answered(503), true), undefined, 'a throttle');
  for (const status of [401, 429, 500]) t.equal(of(answered(status)), undefined);
});

t.test('live calls, "off" and a very short timeout of one job set no limit', async (t) => {
  t.equal(timingOf(claimedJob({ step: 'live' }), upstream(), timedOut, 15_100, false), undefined);
  t.equal(timingOf(claimedJob(), upstream({ pace: 'off' }), timedOut, 15_100, false), undefined);
  t.equal(timingOf(claimedJob({ timeoutMs: 1499 }), upstream(), timedOut, 1600, false), undefined);
  t.equal(timingOf(claimedJob({ timeoutMs: 1500 }), upstream(), timedOut, 1600, false)?.timeoutMs, 1500);
});

t.test('a success needs the controller from a quarter of its timeout, unless calls are equally long', async (t) => {
  t.notOk(mayBeginOverload(judgeTiming(call('usual', 3999), earlier, 60_000)));
  t.ok(mayBeginOverload(judgeTiming(call('usual', 4000), earlier, 60_000)));
  t.notOk(mayBeginOverload(judgeTiming(call('usual', 11_000), withSuccess(undefined, 10_000, 10_000), 60_000)));
});

t.test('a call that a quick one has overtaken waited in no queue', async (t) => {
  t.equal(judgeTiming(call('timeout', 16_000), earlier, 60_000)?.is, 'timeout');
  t.equal(judgeTiming(call('timeout', 16_000), withSuccess(earlier, 1000, 50_000), 60_000), undefined);
});

t.test('an error of a gateway is a timeout of its own length only if the recent successes were quicker', async (t) => {
  t.same(judgeTiming(call('gateway', 5000), earlier, 60_000), {
    ...call('timeout', 5000),
    timeoutMs: 5000,
    isSudden: true,
    isOfGateway: true,
  });
  t.equal(judgeTiming(call('gateway', 200), undefined, 60_000), undefined);
  t.equal(judgeTiming(call('gateway', 900), earlier, 60_000), undefined);
});

t.test('a 503 is a timeout only if it was long, or if the successes had grown towards it', async (t) => {
  const judge = (tookMs: number, recent: Successes) => {
    const timing = timingOf(claimedJob(), upstream(), answered(503), tookMs + 100, false)!;
    return judgeTiming(timing, recent, 60_000)?.is;
  };
  t.equal(judge(1500, earlier), undefined, 'a refusal that is a little slower than the successes');
  t.equal(judge(10_000, earlier), 'timeout');
  t.equal(judge(3000, withSuccess(earlier, 2800, 10_000)), 'timeout');
});

t.test('a timeout is sudden unless the successes grew to half its length, and kept their order', async (t) => {
  const isSudden = (...successes: [leftMs: number, tookMs: number][]) => {
    let recent: Successes | undefined;
    for (const [leftMs, tookMs] of successes) recent = withSuccess(recent, tookMs, leftMs + tookMs);
    return judgeTiming(call('timeout', 16_000), recent, 60_000)?.isSudden;
  };
  t.equal(isSudden(), true);
  t.equal(isSudden([0, 7999]), true);
  t.equal(isSudden([0, 8000]), false);
  t.equal(isSudden([5000, 1000], [0, 8000]), true, 'a later call has overtaken the long one');
  t.equal(isSudden([5, 1000], [0, 8000]), false, 'they left together');
});
