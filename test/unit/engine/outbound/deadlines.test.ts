import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { maxSilentMs } from '../../../../src/engine/outbound/spare-connections.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { strictly } from '../../../support/patterns.ts';
import { answer, rawUpstream } from '../../../support/raw-upstream.ts';
import { answered, setupSender } from '../../../support/setup-sender.ts';

const timeoutMs = 150;

/**
 * Counts only the time that the sender asked to sleep, so it is never ahead of real time. If the process stands still, the
 * deadline does not pass before the call has left.
 */
function steadyClock(): Clock {
  let nowMs = 0;
  return {
    ...systemClock,
    monotonicMs: () => nowMs,
    async sleep(ms) {
      await systemClock.sleep(ms);
      // The silence of a new connection is timed beside the deadlines.
      if (ms !== maxSilentMs) nowMs += ms;
    },
  };
}

/** How long something took, in real time. */
async function timed<T>(work: () => Promise<T>): Promise<[result: T, tookMs: number]> {
  const from = systemClock.monotonicMs();
  return [await work(), systemClock.monotonicMs() - from];
}

t.test('no answer at all: unanswered at the deadline, never before it, and the socket is gone', async (t) => {
  const upstream = await rawUpstream(t);
  const { send } = setupSender(t, { clock: steadyClock() });
  const [result, tookMs] = await timed(() => send({ url: upstream.url(), timeoutMs }));
  t.match(result, strictly({ kind: 'no_answer', reason: 'timeout', error: 'not finished within 150 ms' }));
  t.ok(tookMs >= timeoutMs, `${tookMs} ms`);
  await upstream.connections[0]?.closed;
});

t.test('a head that drips byte by byte does not put the deadline off (nodejs/undici#1987)', async (t) => {
  const upstream = await rawUpstream(t, ({ socket, closed }) => {
    const drip = setInterval(() => socket.write('H'), 10);
    socket.write('HTTP/1.1 200 X\r\nx-long: ');
    void closed.then(() => clearInterval(drip));
  });
  const { send } = setupSender(t, { clock: steadyClock() });
  t.match(await send({ url: upstream.url(), timeoutMs }), strictly({ kind: 'no_answer', reason: 'timeout' }));
  await upstream.connections[0]?.closed;
});

t.test('a body that drips byte by byte does not put the deadline off (nodejs/undici#1987)', async (t) => {
  const upstream = await rawUpstream(t, ({ socket, closed }) => {
    socket.write('HTTP/1.1 200 X\r\ncontent-length: 1000000\r\n\r\n');
    const drip = setInterval(() => socket.write('b'), 10);
    void closed.then(() => clearInterval(drip));
  });
  const { send } = setupSender(t, { clock: steadyClock() });
  const [result, tookMs] = await timed(() => send({ url: upstream.url(), timeoutMs }));
  t.match(
    answered(result),
    strictly({
      answer: { status: 200, excerpt: /^b+$/, truncated: true },
      bodyTimedOut: true,
      bodyError: 'body not finished within 150 ms',
    }),
  );
  t.ok(tookMs >= timeoutMs, `${tookMs} ms`);
  await upstream.connections[0]?.closed;
});

t.test('a head at once and a body never: the deadline still holds (workos/workos-node#1679)', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write('HTTP/1.1 200 X\r\ncontent-length: 5\r\n\r\n');
  });
  const { send } = setupSender(t, { clock: steadyClock() });
  const result = answered(await send({ url: upstream.url(), timeoutMs }));
  t.match(result, strictly({ answer: { status: 200, excerpt: '', truncated: true }, bodyTimedOut: true }));
  await upstream.connections[0]?.closed;
});

t.test('the status of a late body is told: 429 with Retry-After is not lost', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write('HTTP/1.1 429 X\r\nretry-after: 7\r\ncontent-length: 5\r\n\r\n');
  });
  const { send } = setupSender(t, { clock: steadyClock() });
  const { answer } = answered(await send({ url: upstream.url(), timeoutMs }));
  t.match(answer, strictly({ status: 429, headers: { 'retry-after': '7' } }));
});

t.test('a slow answer within the deadline is an answer', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }) => {
    setTimeout(() => socket.write(answer(200, 'slow')), timeoutMs);
  });
  const { send } = setupSender(t);
  t.equal(answered(await send({ url: upstream.url(), timeoutMs: 20_000 })).answer.excerpt, 'slow');
});

t.test('each call has its own deadline', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }, request) => {
    if (request.includes('/answered')) socket.write(answer(200));
  });
  const { send } = setupSender(t, { clock: steadyClock() });
  const [late, soon, control] = await Promise.all([
    timed(() => send({ url: upstream.url('/late'), timeoutMs: 2 * timeoutMs })),
    timed(() => send({ url: upstream.url('/soon'), timeoutMs })),
    send({ url: upstream.url('/answered'), timeoutMs: 20_000 }),
  ]);
  t.match(soon[0], strictly({ kind: 'no_answer', reason: 'timeout' }));
  t.match(late[0], strictly({ kind: 'no_answer', reason: 'timeout' }));
  t.ok(soon[1] >= timeoutMs, `${soon[1]} ms`);
  t.ok(late[1] >= 2 * timeoutMs, `${late[1]} ms`);
  t.equal(control.kind, 'answered');
});

t.test('a connection that does not open within connect_timeout_ms is not sent', async (t) => {
  const { send } = setupSender(t, { lookup: () => {} });
  const [result, tookMs] = await timed(() => send({ url: new URL('http://never.test/'), connectTimeoutMs: timeoutMs }));
  t.match(result, strictly({ kind: 'not_sent', code: 'connect_timeout', error: 'no connection within 150 ms' }));
  t.ok(tookMs >= timeoutMs, `${tookMs} ms`);
});

t.test('a signal gives up a call that was sent', async (t) => {
  const controller = new AbortController();
  const upstream = await rawUpstream(t, () => controller.abort());
  const { send } = setupSender(t);
  t.match(
    await send({ url: upstream.url(), signal: controller.signal }),
    strictly({ kind: 'no_answer', reason: 'aborted' }),
  );
  await upstream.connections[0]?.closed;
});

t.test('a signal gives up a call whose body is still coming, and its status stays known', async (t) => {
  const upstream = await rawUpstream(t, ({ socket }, request) => {
    if (request.includes('/control')) socket.write(answer(200));
    else socket.write('HTTP/1.1 201 X\r\ncontent-length: 5\r\n\r\nab');
  });
  const { send } = setupSender(t);
  const controller = new AbortController();
  const call = send({ url: upstream.url('/half'), signal: controller.signal });
  // What another connection brings afterwards has been read later than the head.
  while (!upstream.received().includes('/half')) await send({ url: upstream.url('/control') });
  await send({ url: upstream.url('/control') });
  controller.abort();
  const result = answered(await call);
  t.match(
    result,
    strictly({
      answer: { status: 201, excerpt: 'ab', truncated: true },
      bodyError: 'body given up by this process',
    }),
  );
  t.equal(result.bodyTimedOut, undefined);
  await upstream.connections[0]?.closed;
});

t.test('close gives up what is in flight and what waits, and lets nothing more out', async (t) => {
  let requests = 0;
  let sawRequest = () => {};
  const request = new Promise<void>((resolve) => {
    sawRequest = resolve;
  });
  const upstream = await rawUpstream(t, () => {
    requests += 1;
    sawRequest();
  });
  const { send, sender } = setupSender(t, { connectionsPerOrigin: 1 });
  const inFlight = send({ url: upstream.url() });
  const waiting = send({ url: upstream.url() });
  await request;
  await sender.close();
  t.match(await inFlight, strictly({ kind: 'no_answer', reason: 'aborted' }));
  t.match(await waiting, strictly({ kind: 'not_sent', code: 'cancelled' }));
  t.match(await send({ url: upstream.url() }), strictly({ kind: 'not_sent', code: 'cancelled' }));
  await upstream.connections[0]?.closed;
  t.equal(requests, 1);
  t.equal(upstream.connections.length, 1);
});

t.test('the idle timeout starts again with each piece of the response, and ends a silent one', async (t) => {
  let nowMs = 0;
  const clock = { ...systemClock, monotonicMs: () => nowMs, sleep: () => setImmediate() };
  // The sender reports pieces only beyond the excerpt.
  const start = 'a'.repeat(64 * 1024 + 1);
  const upstream = await rawUpstream(t, ({ socket }) => {
    socket.write(`HTTP/1.1 200 X\r\ncontent-length: 100000\r\n\r\n${start}`);
  });
  const mayGrow = () => {
    const goesOn = nowMs < 2_000;
    nowMs += goesOn ? 999 : 1_000;
    if (goesOn) void setImmediate().then(() => upstream.connections[0]?.socket.write('b'));
    return true;
  };
  const { send } = setupSender(t, { clock });
  const result = answered(await send({ url: upstream.url(), idleTimeoutMs: 1_000, keepBytes: 100_000, mayGrow }));
  t.match(result, strictly({ bodyTimedOut: true, bodyError: 'body had no new byte for 1000 ms' }));
  t.equal(result.answer.body.subarray(start.length).toString(), 'bbb');
});
