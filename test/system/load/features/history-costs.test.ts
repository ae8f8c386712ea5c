/** With ten times the history, no GET route reads more than twice the blocks, unless `mayGrow` gives the reason. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { readDocument } from '../../../support/documents.ts';
import type { Item } from '../../../support/intake.ts';
import { multiplyBatches } from '../../../support/multiply-batches.ts';
import { response, usePackedJobs } from '../../../support/packed-jobs.ts';
import { countBlocks } from '../../../support/rows-read.ts';

const size = 2_000;
/** The blocks that a deeper index or another plan may add to a cheap read. */
const slack = 60;

const notRead = new Set([
  // It calls the upstream.
  '/gateway/{upstream}/{path}',
  // It stays open, and repeats the poll of its batch.
  '/v1/batches/{batch_id}/events',
]);
const notFound = new Set(['/admin/api-keys/{id}', '/v1/batches/{batch_id}/file']);

const states = ['scheduled', 'ready', 'running', 'held', 'succeeded', 'failed', 'cancelled', 'expired'];
/** The queries of each route that takes filters. `small` reads as the small tenant. */
const queries: Record<string, string[]> = {
  '/v1/jobs': [
    ...['', 'small', 'upstream=api', 'upstream=rare', 'queue=fifo', 'in_doubt=true', 'status=422', 'status=404'],
    ...states.map((state) => `state=${state}`),
    ...['batch_id={batch_id}', 'idempotency_key={key}', 'ordering_key=record', 'pack_id={job_id}'],
    ...['correlation_id=first', 'correlation_id=import', 'since={start}', 'until={start}', 'ended_since={start}'],
    ...['short_id={short_id}', 'partition_key=account', 'path_contains=first', 'reason=rejected_by_upstream'],
    'state=failed&small',
  ],
  '/v1/batches': [
    ...['', 'small', 'upstream=api', 'upstream=rare', 'idempotency_key={key}', 'callbacks=false'],
    ...['state=unfinished', 'state=completed', 'state=with_failures', 'state=cancelled'],
    ...['search={batch_id}', 'search=first'],
  ],
  '/v1/batches/{batch_id}/items': ['', 'failed=true'],
  '/v1/calls': [
    'upstream=api&key_prefix=first',
    'upstream=api&key_prefix=x&others_since={start}',
    'upstream=rare&key_prefix=x&others_since={start}',
  ],
  '/v1/receipts': ['key={key}'],
  '/v1/results': ['', 'small', 'upstream=rare'],
  '/admin/dead-letter': ['', 'small', 'upstream=rare', 'status=422', 'in_doubt=true', 'batch_id={batch_id}'],
  '/admin/history': ['', 'upstream=rare'],
};

const mayGrow: Record<string, string[]> = {
  'It samples up to 32 MB of each table, and counts up to 10,000 failures.': ['snapshot'],
  'It groups all dead letters.': ['/admin/dead-letter/groups'],
  'No index has this filter, so a page looks at a limited number of jobs or batches.': [
    '/v1/jobs?short_id={short_id}',
    '/v1/jobs?partition_key=account',
    '/v1/jobs?path_contains=first',
    '/v1/jobs?reason=rejected_by_upstream',
    '/v1/jobs?ended_since={start}',
    '/v1/batches?search=first',
  ],
  'A name may contain the id. The search box reads the batch by its own route.': ['/v1/batches?search={batch_id}'],
  'A BRIN index finds recent rows in ranges of 128 blocks, which the short history does not fill.': [
    '/admin/stats',
    '/admin/rate-windows/{limit}/audit',
    '/admin/rate-windows/{limit}/periods',
  ],
  'The index of failures has only their state, so a page looks at a limited number of other failures.': [
    '/v1/jobs?state=failed&small',
    '/admin/dead-letter?small',
    '/admin/dead-letter?upstream=rare',
    '/admin/dead-letter?status=422',
  ],
};

/** From old to new: a few rare jobs, an import that has failed, many successes, a test call and one failure. */
async function useHistory(t: Test, jobs: number) {
  const store = await usePackedJobs(
    t,
    { tenants: ['*'], packs: [], outage: null },
    {},
    { max: 1, fresh: true, breaks: 'all' },
  );
  const { database } = store;
  await store.putUpstream('rare');
  await store.putUpstream('shops', { accounts: 'required', account_origins: [] });
  await store.app.app.inject({ method: 'PUT', url: '/admin/upstreams/shops/accounts/account', payload: {} });
  await store.putQueue('fifo', { ordering: 'fifo' });
  await store.putLimit('api', { limit: 1_000, per: 1, upstreams: ['api'] });
  const add = async (key: string, status: number, fields: Item = {}, tenant = 'default') => {
    const items = [{ upstream: 'api', path: `/${key}`, idempotency_key: key, body: {}, ...fields }];
    const headers = { 'sluice-tenant': tenant, 'idempotency-key': key };
    const { body } = await store.post({ name: key, items }, headers);
    t.has(body, { items: [{ verdict: 'accepted' }] }, key);
    await store.work(response(status));
    return { batch_id: body.batch_id, job_id: body.items[0]!.job_id! };
  };
  const start = new Date(Date.now() - 3_600_000).toISOString();
  const first = await add('first', 200, { ordering_key: 'record', partition_key: 'account' });
  const fifo = await add('in-order', 404, { queue: 'fifo' });
  const unfinished = await add('unfinished', 200, { run_at: new Date(Date.now() + 86_400_000).toISOString() });
  await add('small', 422, {}, 'small');
  const failed = await add('import', 422);
  await database.query('update sluice.jobs set correlation_id = idempotency_key');
  const event = await add('event', 200);
  const past = `now() - interval '20 days'`;
  await database.query(`
    update sluice.done_jobs set ended_at = ${past};
    update sluice.attempts set started_at = ${past}, sent_at = ${past}, ended_at = ${past}`);
  await multiplyBatches(database, [failed.batch_id], jobs / 10);
  await multiplyBatches(database, [event.batch_id], jobs);
  await add('test', 200, { upstream: 'rare' });
  await add('new', 400);
  // In a large table, the sample of ANALYZE misses the rare jobs.
  const rare = `sluice.jobs where idempotency_key in ('in-order', 'small', 'test')`;
  await database.query(`create temporary table rare as select * from ${rare}; delete from ${rare}`);
  await database.query('vacuum analyze');
  await database.query('insert into sluice.jobs table rare');
  const names = { name: 'api', limit: 'api', partition_key: 'account', key: 'first', id: first.job_id };
  const values: Record<string, string> = { ...names, ...first, start, short_id: first.job_id.slice(-8) };
  return { store, values, fifo, unfinished };
}

async function measure(t: Test, jobs: number): Promise<Map<string, number>> {
  const { store, values, fifo, unfinished } = await useHistory(t, jobs);
  const { database } = store;
  const blocks = new Map<string, number>();
  const count = async (name: string, read: () => Promise<unknown>) => blocks.set(name, await countBlocks(store, read));
  await count('snapshot', () => refreshSnapshot(database, null));
  // No reader renews so slow a snapshot.
  await database.query('update sluice.snapshots set took_ms = 3600000');
  await count('passed jobs', () => database.query(`select ${fn}.passed_jobs($1)`, [[fifo.job_id]]));
  for (const [route, { get }] of Object.entries(JSON.parse(readDocument('openapi/openapi.json')).paths)) {
    if (get === undefined || notRead.has(route)) continue;
    for (const query of queries[route] ?? ['']) {
      const name = query === '' ? route : `${route}?${query}`;
      const url = name
        .replace(/.small$/, '')
        .replace('{name}/accounts', 'shops/accounts')
        .replace('queues/{name}', 'queues/fifo')
        .replace(/\{(\w+)\}/g, (_, key) => values[key]!);
      const headers = { 'sluice-tenant': query.endsWith('small') ? 'small' : 'default' };
      await count(name, async () => {
        const { statusCode, body } = await store.app.app.inject({ url, headers });
        t.equal(statusCode, notFound.has(route) ? 404 : 200, name, { body });
        // A short page is cheap too.
        if (query === 'state=unfinished') t.ok(body.includes(unfinished.batch_id), 'the first page has the old batch');
        if (query.endsWith('{batch_id}') && route.startsWith('/v1'))
          t.ok(body.includes(values.batch_id!), 'it is found');
      });
    }
  }
  return blocks;
}

t.test('a long history makes few reads more expensive', { timeout: 900_000 }, async (t) => {
  const short = await measure(t, size);
  const long = await measure(t, 10 * size);
  const excused = Object.values(mayGrow).flat();
  for (const name of excused)
    t.ok(long.has(name), `${name} may grow: ${short.get(name)}, then ${long.get(name)} blocks`);
  for (const [name, before] of short) {
    const after = long.get(name)!;
    if (!excused.includes(name)) t.ok(after <= 2 * before + slack, `${name}: ${before}, then ${after} blocks`);
  }
});
