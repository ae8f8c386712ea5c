/** Finding a call, and the calls that belong to it. */
import t from 'tap';
import type { BatchProgress, BatchSummary, JobSummary } from '../../../../src/clients/library/generated/api-types.ts';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { defaults, type Intake, useIntake } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { multiplyBatches } from '../../../support/multiply-batches.ts';
import { backsOff, refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { readsOver } from '../../../support/rows-read.ts';

/** The keys on all pages, with one job on each. */
async function find(store: Intake, query: string, cursor = ''): Promise<string[]> {
  const { body } = await store.get<{ items: JobSummary[]; next_cursor: string | null }>(
    `/v1/jobs?limit=1&${query}${cursor}`,
  );
  const rest = body.next_cursor === null ? [] : await find(store, query, `&cursor=${body.next_cursor}`);
  return [...body.items.map(({ idempotency_key }) => idempotency_key), ...rest];
}

t.test('filters find old jobs without reading the newer ones', async (t) => {
  t.setTimeout(120_000);
  const store = await useOrderedJobs(t, { max: 1, fresh: true });
  const { database, add, work, job } = store;
  await add(update('a1'));
  await work(backsOff);
  await store.endBackoffs();
  await work();
  await add(update('b1'));
  await work(refused);
  await add(update('a2', { partition_key: 'x', path: '/items/a_2?full=1' }));
  await work(refused);
  await add(update('c1'));
  await work(backsOff);
  for (const [day, name] of ['a1', 'b1', 'a2', 'c1'].entries()) {
    const values = [(await job(name)).batch_id, `2020-01-0${day + 1}T00:00:00Z`];
    await database.query('update sluice.batches set created_at = $2 where id = $1', values);
    await database.query('update sluice.jobs set created_at = $2 where batch_id = $1', values);
  }
  await add(update('z'));
  await multiplyBatches(database, [(await job('z')).batch_id], 500);

  const expected = {
    'ordering_key=a': ['a2', 'a1'],
    'ordering_key=a&partition_key=x': ['a2'],
    'ordering_key=none': [],
    'status=422': ['a2', 'b1'],
    'status=500': ['c1'],
    'status=500&state=failed': [],
    'status=422&since=2020-01-02T00:00:00.001Z': ['a2'],
    'since=2020-01-02T00:00:00Z&until=2020-01-04T01:00:00%2B01:00': ['a2', 'b1'],
    'until=2020-01-01T00:00:00.001Z': ['a1'],
    'until=0000-01-01T00:00:00Z': [],
    'since=9999-12-31T23:59:59-23:00': [],
  };
  const reads = await readsOver(store, 400, async () => {
    for (const [query, keys] of Object.entries(expected)) t.strictSame(await find(store, query), keys, query);
  });
  t.strictSame(reads, {});
  t.strictSame(await find(store, 'status=200'), ['a1']);
  t.strictSame(await find(store, 'partition_key=x'), ['a2']);
  t.strictSame(await find(store, 'path_contains=/a_2'), ['a2']);
  for (const text of ['/A_2', '/a__', '%25']) t.strictSame(await find(store, `path_contains=${text}`), [], text);
  for (const query of ['status=99', 'path_contains=', 'path_contains=%00', 'since=yesterday', 'ordering_key=%00']) {
    t.hasStrict((await store.get(`/v1/jobs?${query}`)).body, { code: 'invalid_request' }, query);
  }
});

t.test('a job names its last call, and the jobs beside it in its ordering key', async (t) => {
  const { add, work, job, ids } = await useOrderedJobs(t);
  await add(update('a1'), update('a2'), update('a-other', { partition_key: 'x' }), update('a3'));
  const response = { contentType: null, headers: '{"etag":"1","x-request-id":"req_7"}', packed: null, missing: null };
  await work({ sentAfterMs: 2, endedAfterMs: 5, response });
  t.hasStrict((await job('a1')).last_call, { status: 200, duration_ms: 3, request_id: 'req_7' });
  await add(update('a2-corrected', { replaces: 'a2' }));
  const order = ['a1', 'a2', 'a2-corrected', 'a3'];
  const idAt = (at: number) => ids.get(order[at] ?? '') ?? null;
  for (const [at, name] of order.entries()) {
    t.hasStrict(await job(name), { previous_job_id: idAt(at - 1), next_job_id: idAt(at + 1) }, name);
  }
});

t.test('a batch and its callback name each other, and the list can leave the callback out', async (t) => {
  const { database, post, get, app } = await useIntake(t, { app: { signsCallbacks: true } });
  const callback = { upstream: 'api', path: '/hook' };
  const id = (await post({ defaults, callback, items: [{ body: 1 }, { body: 2 }] })).body.batch_id;
  const key = `sluice-callback-${id}-9`;
  const similar = await post({ defaults, items: [{ idempotency_key: key }] }, { 'idempotency-key': key });
  await app.app.inject({ method: 'POST', url: `/v1/batches/${id}/cancel`, payload: {} });
  await storeCallbacks(database, testLogger());
  const list = async (query = '') => (await get<{ items: BatchSummary[] }>(`/v1/batches${query}`)).body.items;

  const all = await list();
  t.strictSame(
    all.map(({ callback_of }) => callback_of),
    [id, undefined, undefined],
  );
  t.strictSame(
    all.map(({ job }) => job?.path),
    ['/hook', '/charges', undefined],
  );
  const { batch_id, job_id, created_at } = all[0]!.job!;
  const { callbacks } = (await get<BatchProgress>(`/v1/batches/${id}`)).body;
  t.strictSame(callbacks, [{ batch_id, job_id, event: 'ended', state: 'ready', created_at }]);
  t.strictSame(
    (await list('?callbacks=false')).map((batch) => batch.batch_id),
    [similar.body.batch_id, id],
  );
});
