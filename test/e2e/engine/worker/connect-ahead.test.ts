/** A worker opens connections before their permits, for as many calls as the database forecasts. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import type { Sender } from '../../../../src/engine/io/outbound/send-request.ts';
import type { SpareConnections } from '../../../../src/engine/io/outbound/spare-connections.ts';
import { forecastCalls } from '../../../../src/engine/io/windows/forecast-calls.ts';
import { useClaims } from '../../../support/claims.ts';
import { setupDistantServer } from '../../../support/distant-server.ts';
import { eventually } from '../../../support/eventually.ts';
import { stopClock } from '../../../support/stopped-clock.ts';
import { startWorker } from '../../../support/worker.ts';

t.test('with a server that closes each connection, no handshake follows the permits of the next period', async (t) => {
  const server = await setupDistantServer(t);
  const store = await useClaims(t);
  // The worker has sessions of its own, so a setting would not reach it.
  const stopClockAt = (ms: number) =>
    store.database.query(
      `create or replace function ${fn}.clock_us() returns bigint language sql as 'select ${Math.round(ms * 1000)}'`,
    );
  await stopClockAt(Date.now() + 600_000);
  await store.putUpstream('api', { base_url: server.url.origin, allow_private_addresses: true });
  await store.putLimit('all', { limit: 5, per: 10, upstreams: ['api'] });
  await store.addJobs({ count: 10 });
  // On a slow machine, permits would expire, and spare connections be closed while a claim is on its way.
  let route: SpareConnections | undefined;
  const around = (): Sender => ({
    ...server.sender,
    send: (request, options) =>
      server.sender.send(request, {
        ...options,
        mayStillSend: () => true,
        onRoute(spares) {
          route = spares;
          options.onRoute?.(spares);
        },
      }),
  });
  await startWorker(t, { connectionString: store.connectionString, leaseSeconds: 3_600, awake: true, around });
  const done = () => store.database.query('select state, attempts_used from sluice.done_jobs');
  await eventually('the first period is used', async () => (await done()).length === 5);
  t.equal(server.handshakes(), 5, 'none is opened long before its time');

  const opensAtMs = await eventually('the window is closed', async () => {
    const text = `select ${fn}.us_of(opens_at) / 1000.0::float8 as ms from sluice.lane_groups where closed_by = 'window'`;
    return (await store.database.query<{ ms: number }>(text))[0]?.ms;
  });
  await stopClockAt(opensAtMs - 10);
  await eventually('connections are open', () => server.silent() === 5);
  t.same([server.handshakes(), server.requests.length], [10, 5]);
  route!.expect = () => undefined;
  await stopClockAt(opensAtMs + 1_000);
  await eventually('the second period is used', async () => (await done()).length === 10);
  t.equal(server.handshakes(), 10);
  t.same(await done(), Array(10).fill({ state: 'succeeded', attempts_used: 1 }));
});

async function setup(t: Test) {
  const store = await useClaims(t, { max: 1 });
  const clock = await stopClock(store.database);
  await store.putUpstream('api');
  const version = async () => {
    const text = `select date_part('epoch', updated_at) as version from sluice.upstreams`;
    return (await store.database.query<{ version: number }>(text))[0]!.version;
  };
  const forecast = async (aheadMs: number, { maxCalls = 100, lanes = [null] as (number | null)[], of = 0 } = {}) => {
    const [group] = await store.database.query<{ id: number }>('select id from sluice.lane_groups');
    const upstreamVersion = of || (await version());
    const sources = lanes.map((laneId) => ({ groupId: group!.id, laneId, upstreamVersion, aheadMs }));
    return (await forecastCalls(store.database, sources, maxCalls)).map(({ calls }) => calls);
  };
  const fill = async () => {
    const jobs = await store.claimAll(100);
    await store.claim(100);
    return jobs;
  };
  return { store, clock, version, forecast, fill };
}

t.test('the forecast counts the jobs that a shared window will admit', async (t) => {
  const { store, clock, version, forecast, fill } = await setup(t);
  await store.putLimit('all', { limit: 12, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 2, cost: 2, partitionKey: 'a' });
  await store.settle(await fill());
  t.same(await forecast(5_000), [0], 'no job waits');
  await clock.pass(500);
  await store.addJobs({ count: 20, cost: 2, partitionKey: 'a' });
  await store.addJobs({ count: 20, cost: 2, partitionKey: 'b' });
  const jobs = await fill();
  t.same([await forecast(300), await forecast(800), await forecast(1_300)], [[0], [2], [6]], 'as room returns');
  t.same(await forecast(1_300, { maxCalls: 3 }), [3]);
  const lanes = [...new Set(jobs.map(({ laneId }) => laneId))];
  t.same(await forecast(1_300, { lanes }), [6, 0], 'room is counted once');

  const old = await version();
  await store.putUpstream('api', { base_url: 'https://other.example.test' });
  await fill();
  t.same([await forecast(1_300, { of: old }), await forecast(1_300)], [[0], [6]], 'only for the current definition');
  await store.putUpstream('api', { paused: true });
  await fill();
  t.same(await forecast(1_300), [0], 'paused');
});

t.test('the forecast adds up the windows of accounts, and counts no more jobs than wait', async (t) => {
  const { store, forecast, fill } = await setup(t);
  await store.putLimit('each', { limit: 4, per: 1, algorithm: 'token_bucket', by_partition: true, upstreams: ['api'] });
  await store.addJobs({ count: 20, partitionKey: 'a' });
  await store.addJobs({ count: 5, partitionKey: 'b' });
  await fill();
  t.same([await forecast(100), await forecast(300), await forecast(800)], [[0], [2], [4]]);
});

t.test('the forecast counts the starts of a pace once, also beyond the burst of a bucket', async (t) => {
  const { store, forecast, fill } = await setup(t);
  await store.putUpstream('api', { pace: 'even' });
  await store.putLimit('all', { limit: 5, per: 1, algorithm: 'token_bucket', burst: 1, upstreams: ['api'] });
  await store.addJobs({ count: 2, partitionKey: 'a' });
  await store.addJobs({ count: 20, partitionKey: 'b' });
  await fill();
  t.same([await forecast(100), await forecast(300), await forecast(700)], [[0], [1], [3]]);
});
