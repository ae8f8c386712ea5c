/** A worker opens connections before their permits, for the calls that the database names. */
import t, { type Test } from 'tap';
import { Client } from '../../../../src/db/client.ts';
import { fn } from '../../../../src/db/functions.ts';
import type { Sender } from '../../../../src/engine/io/outbound/send-request.ts';
import type { SpareConnections } from '../../../../src/engine/io/outbound/spare-connections.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { useClaims } from '../../../support/claims.ts';
import { setupDistantServer } from '../../../support/distant-server.ts';
import { eventually } from '../../../support/eventually.ts';
import { startWorker } from '../../../support/worker.ts';

/** A worker has used the first period of 5 calls, at a server that closes each connection. */
async function setup(t: Test, count: number) {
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
  await store.addJobs({ count });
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
  // Each round of connecting ahead ends with a pause, and 250 ms is the pause while no call is near.
  let rounds = 0;
  const clock: Clock = {
    ...systemClock,
    sleep(ms, signal) {
      if (ms === 250) rounds += 1;
      return systemClock.sleep(ms, signal);
    },
  };
  const { connectionString } = store;
  await startWorker(t, { connectionString, leaseSeconds: 3_600, awake: true, around, clock });
  const done = () => store.database.query('select state, attempts_used from sluice.done_jobs');
  await eventually('the first period is used', async () => (await done()).length === 5);
  t.equal(server.handshakes(), 5, 'none is opened long before its time');

  async function checkSecondPeriod() {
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
  }
  const statements = t.capture(Client.prototype, 'query', Client.prototype.query);
  async function questionsIn(length: number) {
    const until = rounds + length;
    statements();
    await eventually('the rounds have passed', () => rounds >= until);
    return statements().filter(({ args: [sent] }) => /next_calls|upstreams_with_jobs/.test(sent.text)).length;
  }
  return { store, checkSecondPeriod, questionsIn };
}

t.test('with a server that closes each connection, no handshake follows the permits of the next period', async (t) => {
  await (await setup(t, 10)).checkSecondPeriod();
});

t.test('an upstream without jobs causes no statement, and its next jobs get their connections ahead', async (t) => {
  const { store, questionsIn, checkSecondPeriod } = await setup(t, 5);
  await questionsIn(2);
  t.equal(await questionsIn(4), 0);
  await store.addJobs({ count: 5 });
  await checkSecondPeriod();
});
