/** Jobs in doubt: the field, the filter, and what a retry of many jobs does with them. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { heldUnknown } from '../../../support/claims.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { exhausted, refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { element, lost, usePackedJobs } from '../../../support/packed-jobs.ts';

const create = (name: string, fields = {}) => ({ idempotency_key: name, body: name, ...fields });
const keyless = { idempotency_header: null };
const redrive = '/admin/dead-letter/redrive';

async function setup(t: Test, upstream: object = keyless) {
  const store = await useOrderedJobs(t);
  await store.putUpstream('api', upstream);
  const names = async (url: string) => (await store.get(url)).body.items.map((job) => job.idempotency_key).sort();
  const send = async (url: string, payload: object = {}) =>
    (await store.app.app.inject({ method: 'POST', url, payload })).json();
  return { ...store, send, names };
}

t.test('only evidence ends a doubt', async (t) => {
  const { add, claim, settle, act, putReceipt, names, get, job, send } = await setup(t);
  const lostCalls = ['cancelled', 'dismissed', 'held', 'refused-later', 'reported', 'waiting'];
  await add(...[...lostCalls, 'refused', '500', '503', '408'].map((name) => create(name)));
  await claim();
  await settle(lostCalls, heldUnknown);
  await settle('refused', refused);
  for (const status of [500, 503, 408]) await settle(`${status}`, { ...exhausted, status });
  await act('refused-later', 'retry');
  await claim();
  await settle('refused-later', refused);
  await Promise.all([act('cancelled', 'cancel'), act('dismissed', 'dismiss'), act('waiting', 'retry')]);
  await putReceipt('reported');
  const inDoubt = ['408', '500', 'cancelled', 'dismissed', 'held', 'refused-later', 'waiting'];
  t.strictSame(await names('/v1/jobs?in_doubt=true'), inDoubt);
  t.strictSame(await names('/v1/jobs?in_doubt=false'), ['503', 'refused', 'reported']);
  t.strictSame(await names('/admin/dead-letter?in_doubt=false'), ['503', 'refused']);
  t.strictSame([(await job('cancelled')).in_doubt, (await job('refused')).in_doubt], [true, false]);
  const results = (await get('/v1/results')).body.items.filter((result) => result.in_doubt);
  t.strictSame(results.map((result) => result.idempotency_key).sort(), inDoubt.slice(0, -1));
  t.equal((await get('/v1/jobs?in_doubt=yes')).body.status, 400);
  t.has(await send('/admin/dead-letter/dismiss', { filter: { in_doubt: false } }), { dismissed: 2 });
});

t.test('a replacement keeps the doubt after its cancel, and passes it on', async (t) => {
  const { add, work, act, names, send } = await setup(t, {});
  await add(create('first'));
  await work(heldUnknown);
  await add(create('second', { replaces: 'first' }));
  await act('second', 'cancel');
  t.has(await send('/v1/jobs/retry', { filter: { state: 'cancelled' } }), { changed: 0, skipped: 2, in_doubt: 1 });
  await add(create('third', { replaces: 'second' }));
  t.strictSame(await names('/v1/jobs?in_doubt=true'), ['first', 'second', 'third']);
});

t.test('each route skips and counts the jobs in doubt, unless they are named', async (t) => {
  const { add, claim, settle, job, ids, send } = await setup(t);
  await add(create('held'), create('refused'));
  await claim();
  await settle('held', heldUnknown);
  await settle('refused', refused);
  const batch = `/v1/batches/${(await job('held')).batch_id}/retry`;
  for (const [url, count] of [
    [batch, 'retried'],
    [redrive, 'redriven'],
  ] as const) {
    const body = { filter: { upstream: 'api' }, dry_run: true };
    t.has(await send(url, body), { [count]: 1, skipped: 1, in_doubt: 1 });
    for (const filter of [{ state: 'held' }, { in_doubt: true }])
      t.strictSame(await send(url, { filter, dry_run: true }), { [count]: 1, skipped: 0, by_state: { held: 1 } });
  }
  const done = await send(batch);
  t.has(done, { retried: 1, skipped: 1, in_doubt: 1 });
  t.match(done.warnings[0], new RegExp(`GET /v1/jobs/${ids.get('held')}/explain`));
  t.strictSame(await claim(), ['refused']);
  t.has(await send(redrive, { job_ids: [ids.get('held')] }), { redriven: 1 });
});

t.test('a retry sends a cancelled or expired job only if it names the state', async (t) => {
  const store = await setup(t);
  const { add, act, claim, work, job, send, database } = store;
  const later = { run_at: '2099-01-01T00:00:00Z' };
  await add(create('failed'), create('cancelled', later), create('expired', later));
  await work(refused);
  await act('cancelled', 'cancel');
  await act('expired', 'cancel');
  await database.query(`update sluice.done_jobs set state = 'expired', reason = 'expired' where job_id = $1`, [
    store.ids.get('expired'),
  ]);
  const batch = `/v1/batches/${(await job('failed')).batch_id}/retry`;
  for (const filter of [{}, { in_doubt: false }, { upstream: 'api' }])
    t.hasStrict(await send(batch, { filter, dry_run: true }), { retried: 1, skipped: 2 });
  const done = await send(batch);
  t.strictSame([done.by_state, await claim()], [{ failed: 1 }, ['failed']]);
  t.match(done.warnings.join(), /cancelled or expired/);
  for (const state of ['cancelled', 'expired'])
    t.strictSame(await send(batch, { filter: { state } }), { retried: 1, skipped: 0, by_state: { [state]: 1 } });
});

t.test('no retry gives a turn to the job of an excluded tenant', async (t) => {
  const store = await setup(t);
  const { add, act, claim, settle, job, ids, send } = store;
  await add(create('failed'), create('cancelled'));
  await act('cancelled', 'cancel');
  await claim();
  await settle('failed', refused);
  await store.putUpstream('api', { ...keyless, tenants: ['other'] });
  const done = await send('/v1/jobs/retry', { filter: { state: 'cancelled' } });
  t.has(done, { changed: 0, skipped: 1 });
  t.match(done.warnings.join(), /the tenant default may not call the upstream api/);
  t.has(await send(`/v1/batches/${(await job('failed')).batch_id}/retry`), { retried: 0, skipped: 2 });
  t.has(await send(redrive, { job_ids: [ids.get('failed')] }), { redriven: 0, skipped: 1 });
  const { status, state, detail } = await send(`/v1/jobs/${ids.get('failed')}/retry`);
  t.strictSame([status, state], [409, 'failed']);
  t.match(detail, /may not call/);
  t.strictSame(await claim(), []);

  await store.putUpstream('api', { ...keyless, tenants: ['default'] });
  t.has(await send('/v1/jobs/retry', { filter: { state: 'cancelled' } }), { changed: 1, skipped: 0 });
});

t.test('a cancelled call counts only while its repeat is unsafe', async (t) => {
  const store = await setup(t);
  const counted = async () =>
    (await store.send('/v1/jobs/retry', { filter: { state: 'cancelled' }, dry_run: true })).in_doubt;
  await store.add(create('post'), create('put', { method: 'PUT' }));
  for (const name of await store.work(heldUnknown)) await store.act(name, 'cancel');
  t.equal(await counted(), 1);
  await passTime(store, 1_000);
  const payload = { idempotency_header: 'Idempotency-Key', key_ttl_s: 86_400 };
  t.equal((await store.app.app.inject({ method: 'PATCH', url: '/admin/upstreams/api', payload })).statusCode, 200);
  t.equal(await counted(), 1, 'the first call had no key');
});

t.test('after an outage, a call counts only if the API does not know its key', async (t) => {
  const store = await setup(t, { key_ttl_s: 3600 });
  const counted = async (more = {}) => (await store.send(redrive, { all: true, dry_run: true, ...more })).in_doubt;
  await store.add(create('post'));
  await store.work(exhausted);
  t.strictSame([await counted(), await counted({ fresh_key: true })], [undefined, 1]);
  await passTime(store, 3_700_000);
  t.equal(await counted(), 1);
});

t.test('a retry skips a job that was cancelled behind a held one', async (t) => {
  const { add, work, act, job, send } = await setup(t);
  await add(update('a1', { method: 'POST' }), update('a2'));
  await work(heldUnknown);
  await act('a2', 'cancel');
  t.has(await send(`/v1/batches/${(await job('a1')).batch_id}/retry`), { retried: 0, skipped: 2, in_doubt: 1 });
});

t.test('a redrive sends a lost pack only if the request names it', async (t) => {
  const store = await usePackedJobs(t, { retry: { max_attempts: 1 } });
  const { send } = store;
  await store.add(element('a'), element('b'));
  const calls = await store.work(lost);
  t.has(await send(redrive, { all: true }), { redriven: 0, skipped: 2, in_doubt: 2 });
  const { pack_id } = (await store.job('a')).attempts[0];
  t.has(await send(redrive, { filter: { pack_id } }), { redriven: 2 });
  t.strictSame(await store.work(), calls);
  t.equal((await store.job('a')).in_doubt, false);
});

t.test('retry_statuses makes no repeat safe that relies on a key which the API does not know', async (t) => {
  const store = await setup(t, { retry_statuses: [500], key_ttl_s: 3600 });
  await store.putUpstream('keyless', { ...keyless, retry_statuses: [500] });
  const counted = async (more = {}) => (await store.send(redrive, { all: true, dry_run: true, ...more })).in_doubt;
  await store.add(create('post'), create('declared', { upstream: 'keyless' }));
  await store.work(exhausted);
  t.strictSame([await counted(), await counted({ fresh_key: true })], [undefined, 1]);
  await passTime(store, 3_700_000);
  t.equal(await counted(), 1);
});

t.test('a replacement keeps the doubt after retention has deleted the replaced job', async (t) => {
  const store = await setup(t);
  const { add, work, act, job, names, database } = store;
  await add(create('first'));
  await work(heldUnknown);
  await add(create('second', { replaces: 'first' }));
  await act('second', 'cancel');
  const batches = [(await job('first')).batch_id];
  await database.query(`select ${fn}.retire_batches($1, 0, 1, 'infinity')`, [batches]);
  await database.query(`select ${fn}.delete_items($1, 0, 1, 'infinity', 'infinity')`, [batches]);
  t.strictSame([await names('/v1/jobs'), await names('/v1/jobs?in_doubt=true')], [['second'], ['second']]);
  await add(create('third', { replaces: 'second' }));
  t.has(await job('third'), { state: 'held', reason: 'replaced_outcome_unknown', in_doubt: true });
});
