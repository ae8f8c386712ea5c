/** Waits that last longer than the client's patience or a proxy's. All times are the defaults, on a stepped clock. */
import { once } from 'node:events';
import t, { type Test } from 'tap';
import { followBatch } from '../../../../src/clients/commands/follow-batch.ts';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { SteppedClock } from '../../../support/stepped-clock.ts';

function clientOf(respond: (url: URL, init: RequestInit) => Response | Promise<Response>): SluiceClient {
  return new SluiceClient({ fetch: async (url, init) => respond(new URL(String(url)), init!) });
}

/** The result or the error of `wait`, or 'waiting' if it has neither after these seconds. */
async function after(t: Test, seconds: number, wait: () => Promise<unknown>): Promise<unknown> {
  const clock = new SteppedClock();
  t.capture(systemClock, 'sleep', clock.sleep);
  t.capture(systemClock, 'monotonicMs', clock.monotonicMs);
  return Promise.race([wait().catch((error) => error), clock.pass(seconds * 1_000, 500).then(() => 'waiting')]);
}

t.test('a heartbeat ends an outage of followed answers', async (t) => {
  const breakingLater = async function* () {
    yield Buffer.from('\n');
    await systemClock.sleep(400_000);
    throw new Error('other side closed');
  };
  const bodies = [breakingLater(), breakingLater(), '{"index":0}\n'];
  const client = clientOf(() => new Response(bodies.shift()));
  const first = await after(t, 900, () => client.answers('b', { follow: true }).next());
  t.same(first, { done: false, value: { index: 0 } });
});

t.test('headers and an error line do not end an outage', async (t) => {
  const client = clientOf(() => new Response('{"error":{"status":503,"errors":[]}}\n'));
  t.has(await after(t, 400, () => client.answers('b', { follow: true }).next()), { status: 503 });
});

/** The service has `news` after ten minutes, and the proxy waits 15 s for each response. */
function behindProxy(nothing: object, news: object): SluiceClient {
  return clientOf(async ({ searchParams }) => {
    const seconds = Number(searchParams.get('wait'));
    await systemClock.sleep(Math.min(seconds, 15) * 1_000);
    if (seconds >= 15) return new Response(null, { status: 504 });
    return Response.json(systemClock.monotonicMs() < 600_000 ? nothing : news);
  });
}

t.test('waitForEnd outlasts the timeout of a proxy', async (t) => {
  const client = behindProxy({ status: 'processing' }, { status: 'completed' });
  t.same(await after(t, 700, () => client.waitForEnd('b')), { status: 'completed' });
});

t.test('the feed outlasts the timeout of a proxy', async (t) => {
  const client = behindProxy({ items: [] }, { items: [{ cursor: 'c' }] });
  t.same(await after(t, 700, () => client.results().next()), { done: false, value: { cursor: 'c' } });
});

for (const isHeldBack of [true, false]) {
  t.test(`a command ${isHeldBack ? 'polls if a proxy holds back the' : 'stays with quiet'} events`, async (t) => {
    const batch = {
      status: 'processing',
      counts: {},
      jobs: { scheduled: 1, running: 0 },
      held_by: null,
      eta: null,
      condition: { cause: null },
    };
    const completed = { ...batch, status: 'completed' };
    const events = async function* (signal: AbortSignal) {
      if (!isHeldBack) yield Buffer.from(`event: progress\ndata: ${JSON.stringify(batch)}\n\n`);
      await once(signal, 'abort');
      throw signal.reason;
    };
    const client = clientOf(({ pathname, searchParams }, { signal }) => {
      if (pathname.endsWith('/events')) return new Response(events(signal!));
      return Response.json(searchParams.has('wait') ? completed : batch);
    });
    const view = { show() {}, say() {}, end() {} };
    const { signal } = new AbortController();
    t.same(
      await after(t, 30, () => followBatch({ client, batchId: 'b', view, signal })),
      isHeldBack ? completed : 'waiting',
    );
  });
}

t.test('events() with a signal that has already aborted throws its reason, and yields nothing', async (t) => {
  const client = clientOf((_, { signal }) => {
    signal?.throwIfAborted();
    return new Response('event: progress\ndata: {}\n\n');
  });
  const reason = new Error('no longer wanted');
  const events = client.events('b', { signal: AbortSignal.abort(reason) });
  t.equal(await events.next().catch((error) => error), reason);
});
