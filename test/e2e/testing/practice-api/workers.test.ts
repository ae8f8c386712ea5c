import t, { type Test } from 'tap';
import { Upstream, type UpstreamOptions } from '../../../../src/testing/practice-api/upstream.ts';
import { eventually } from '../../../support/eventually.ts';
import { SteppedClock } from '../../../support/stepped-clock.ts';

async function setup(t: Test, options: UpstreamOptions) {
  const clock = new SteppedClock();
  const api = new Upstream({ rules: [{ answer: { delayMs: 1000 } }], ...options }, clock);
  await api.listen(0);
  t.teardown(() => api.close());
  const { requests } = api.log;
  /** Resolves when the API has read each of the calls, one after the other. */
  const send = async (calls: number, signal: AbortSignal | null = null) => {
    for (let sent = 0; sent < calls; sent += 1) {
      const index = requests.length;
      fetch(api.url, { method: 'POST', signal }).catch(() => {});
      await eventually('the call to arrive', () => requests[index]?.outcome === 'effect');
    }
  };
  /** Lets ten seconds pass. Gives the status and the time of each response. */
  const finish = async () => {
    await clock.pass(10_000, 250);
    return requests.map(({ status, answeredMs }) => `${status} at ${answeredMs}`);
  };
  return { api, send, finish };
}

t.test('without the option, calls do not wait for each other', async (t) => {
  const { send, finish } = await setup(t, {});
  await send(3);
  t.strictSame(await finish(), ['200 at 1000', '200 at 1000', '200 at 1000']);
});

t.test('calls wait for a worker in the order of their arrival, and an idle worker starts at once', async (t) => {
  const { send, finish } = await setup(t, { workers: { count: 2 } });
  await send(5);
  t.strictSame(await finish(), ['200 at 1000', '200 at 1000', '200 at 2000', '200 at 2000', '200 at 3000']);
  await send(2);
  t.strictSame((await finish()).slice(5), ['200 at 11000', '200 at 11000']);
});

t.test('an abandoned call takes effect, and delays the next call', async (t) => {
  const { api, send, finish } = await setup(t, { workers: { count: 1 } });
  const caller = new AbortController();
  await send(2, caller.signal);
  caller.abort();
  await send(1);
  t.equal((await finish())[2], '200 at 3000');
  t.equal(api.log.summary().effects, 3);
});

t.test("the gateway's time includes the wait for a worker", async (t) => {
  const { api, send, finish } = await setup(t, { workers: { count: 1 }, gatewayTimeoutMs: 2500 });
  await send(4);
  t.strictSame(await finish(), ['200 at 1000', '200 at 2000', '504 at 2500', '504 at 2500']);
  t.equal(api.log.summary().effects, 4);
});

t.test('a server without a worker is refused', async (t) => {
  t.throws(() => new Upstream({ workers: { count: 0 } }, new SteppedClock()), /workers.count must be at least 1/);
});
