/** A replica has few sessions. Those that wait for a lock must not stop the rest of its work. */
import pg from 'pg';
import t from 'tap';
import { numberedItems, TestClient } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { startFleet, waitForLog } from '../../support/fleet.ts';
import { shortLease } from '../../support/service.ts';

t.test('work goes on beside a blocked request and a blocked settle', async (t) => {
  const { client, database, services, upstream } = await startFleet(t, {
    env: { ...shortLease, SLUICE_ADMIN_KEY: 'admin-key-of-the-blocked-sessions-test' },
    upstream: { rules: [{ times: 1, answer: { gate: 'first' } }] },
    definition: { tenants: ['default', 'other'], timeout_ms: 60_000 },
  });
  const body = { name: 'other', tenant: 'other', scopes: ['submit', 'read'] };
  const { key } = await client.call<{ key: string }>('POST', '/admin/api-keys', { body });
  const other = new TestClient(services[0]!.url, key);
  const holder = new pg.Client(database.connectionString).on('error', () => undefined);
  await holder.connect();
  t.teardown(() => holder.end());
  const read = async (text: string) => (await database.database.query(`select (${text}) as value`))[0]!.value;
  const blocked = () =>
    read(`select count(*)::int from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`);

  const first = await client.submit('api', numberedItems('first', 1));
  await waitForLog(upstream, (log) => log.requests.length === 1);
  await holder.query('begin; select from sluice.running_jobs for update; select from sluice.batches for no key update');
  const request = client.send('POST', `/v1/batches/${first.batch_id}/cancel`);
  await eventually('the request is blocked', async () => (await blocked()) === 1);
  await other.waitForBatch((await other.submit('api', numberedItems('second', 5))).batch_id);
  // Only here, because a replica whose settle stays blocked rightly says that it is not ready.
  t.equal((await client.send('GET', '/readyz')).status, 200);

  await upstream.release('first');
  await eventually('the settle is blocked too', async () => (await blocked()) === 2);
  const lease = () => read('select lease_expires_at::text from sluice.workers');
  const before = await lease();
  const third = await other.submit('api', numberedItems('third', 5));
  await waitForLog(upstream, (log) => log.requests.length === 11);
  await eventually('the lease is renewed', async () => (await lease()) !== before);
  t.equal(await blocked(), 2, 'both still wait');

  await holder.query('rollback');
  t.equal((await request).status, 200);
  await other.waitForBatch(third.batch_id);
  t.equal((await upstream.log()).requests.length, 11, 'no call was made twice');
  t.equal(await read(`select count(*)::int from sluice.attempts where outcome <> 'success'`), 0);
  t.notOk(services[0]!.lines.some(({ msg }) => msg?.startsWith('the lease had run out')));
});
