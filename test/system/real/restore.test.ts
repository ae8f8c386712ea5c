/** The manual's restore, with Debian's pg_dump and pg_restore, in the middle of POSTs to an API without idempotency keys. */
// cspell:ignore createdb
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { eventually } from '../../support/eventually.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { startService } from '../../support/service.ts';

const lookup = { method: 'POST', path: '/orders', key: '/ref', get: '/orders?ref={key}', list: '', absent_after_s: 2 };
const refs = (from: number, count: number) => Array.from({ length: count }, (_, at) => from + at);
/** Every second order belongs to one of five customers. */
const customerOf = (ref: number) => (ref % 2 === 0 ? `customer-${ref % 10}` : undefined);
const itemsOf = (numbers: number[]) =>
  numbers.map((ref) => ({
    idempotency_key: `order-${ref}`,
    path: '/orders',
    body: { ref },
    ordering_key: customerOf(ref),
  }));

/** The dump has about 300 of the first 900 orders as sent. The API gets 300 more, and a batch that the dump lacks. */
async function restoreMidway(t: Test, upstream: object) {
  const records: number[] = [];
  let stopsAt = 300;
  const api = await startRecordingApi(t, async (response, { method, url, body }) => {
    const found = records.filter((ref) => url.endsWith(`=${ref}`)).map((ref) => ({ ref }));
    if (method === 'GET') return sendJson(response, 200, found);
    const isAnswered = records.push(JSON.parse(body).ref) <= stopsAt;
    if (!isAnswered) await eventually('the next stage', () => records.length <= stopsAt);
    sendJson(response, 201, {});
  });
  const server = await useInstalledPostgres(t);
  const first = await startService(t, { databaseUrl: server.connectionString });
  await first.client.putUpstream('api', api.url, { idempotency_header: null, timeout_ms: 120_000, ...upstream });
  const { batch_id } = await first.client.submit('api', itemsOf(refs(0, 900)));
  await eventually('300 records', () => records.length > stopsAt);
  const dump = join(server.data, '..', 'sluice.dump');
  await server.run('pg_dump', '--format=custom', '--schema=sluice', '--schema=sluice_migrations', `--file=${dump}`);
  await first.client.submit('api', itemsOf(refs(900, 100)), { defaults: { upstream: 'api', priority: 1 } });
  stopsAt = 600;
  await eventually('600 records', () => records.length > stopsAt);
  await first.client.call('POST', '/admin/upstreams/api/pause');
  stopsAt = Infinity;
  await first.stop();

  await server.run('createdb', 'restored');
  await server.run('pg_restore', '--dbname=restored', dump);
  const databaseUrl = server.connectionString.replace(/postgres$/, 'restored');
  const { client } = await startService(t, { databaseUrl });
  const again = await client.submit('api', itemsOf(refs(900, 100)));
  await t.rejects(client.admin.resume(), { status: 409 });
  t.ok(records.length < 1_000 && records.some((ref) => ref >= 900), 'both batches are partly sent');
  await client.admin.resume({ unfinished: 'check' });
  return { client, records, databaseUrl, batches: [batch_id, again.batch_id] };
}

t.test('with a lookup, each record arrives once and in order, without a person', async (t) => {
  const { client, records, databaseUrl, batches } = await restoreMidway(t, { lookups: [lookup] });
  for (const id of batches) t.equal((await client.waitForBatch(id)).conclusion, 'success');
  const ascending = (numbers: number[]) => numbers.toSorted((a, b) => a - b);
  t.same(ascending(records), refs(0, 1_000));
  for (const [customer, its] of Map.groupBy(records, customerOf)) if (customer) t.same(its, ascending(its), customer);
  await assertInvariants(databaseUrl);
});

t.test('without a lookup, nothing is sent again', async (t) => {
  const { client, records, databaseUrl, batches } = await restoreMidway(t, {});
  for (const id of batches) {
    const { jobs } = await client.batch(id);
    t.equal(jobs.ready + jobs.scheduled + jobs.running, 0);
    t.ok(jobs.held > 0);
  }
  t.equal(new Set(records).size, records.length);
  await assertInvariants(databaseUrl);
});
