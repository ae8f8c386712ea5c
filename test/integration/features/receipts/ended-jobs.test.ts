/** A receipt for a job that has ended in doubt acts like a retry and its success, without the call. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { inTransaction } from '../../../../src/db/transaction.ts';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { createTestApp } from '../../../support/app.ts';
import { heldUnknown, waitsForALock } from '../../../support/claims.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { defaults } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { backsOff, exhausted, refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { elements, lost, usePackedJobs } from '../../../support/packed-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const create = (name: string, fields = {}) => ({ idempotency_key: name, body: name, ...fields });

async function setup(t: Test) {
  const store = await useOrderedJobs(t);
  const { app } = await createTestApp(t, store.database, { signsCallbacks: true });
  return {
    ...store,
    read: async (url: string) => (await app.inject(url)).json(),
    post: async (url: string, payload: object) => (await app.inject({ method: 'POST', url, payload })).json(),
    put: async (key: string, payload = {}) =>
      (await app.inject({ method: 'PUT', url: `/v1/receipts/${key}`, payload })).statusCode,
    /** Runs `other` between this statement and its commit. */
    async during<T>(statement: string, other: () => Promise<T>): Promise<T> {
      const { result } = await inTransaction(store.database, async (client) => {
        await client.query(statement);
        const result = other();
        await waitsForALock(store);
        return { result };
      });
      return result;
    },
  };
}

t.test('its batches, their callbacks and events, the feed and the dead letters show the success', async (t) => {
  const { database, putUpstream, post, read, put, work, claim } = await setup(t);
  await putUpstream('hook');
  const callback = { upstream: 'hook', path: '/', events: ['ended_again'] };
  const submit = () => post('/v1/batches', { callback, defaults, items: [create('a')] });
  const batches = [await submit(), await submit()];
  await work({ ...exhausted, status: 504, message: 'Gateway Timeout' });
  await storeCallbacks(database, testLogger());
  for (const { batch_id } of batches) t.has(await read(`/v1/batches/${batch_id}`), { jobs: { failed: 1 } });
  const feed = await read('/v1/results');
  const [next] = await database.query<{ id: string }>('select pg_current_xact_id()::text as id');

  t.equal(await put('a', { status: 201, body: { id: 7 } }), 200);
  t.strictSame(await claim(), []);
  const success = { state: 'succeeded', reason: null, status: 201 };
  for (const { batch_id } of batches) {
    const batch = await read(`/v1/batches/${batch_id}`);
    t.hasStrict(batch, { condition: { state: 'completed' }, jobs: { succeeded: 1, failed: 0 } });
    t.notOk(batch.advice);
    const events = await database.query(`select * from ${fn}.batch_events($1, -1, 1, $2)`, [batch_id, next!.id]);
    t.hasStrict(events, [{ ...success, message: null }]);
  }
  t.hasStrict((await read(`/v1/results?cursor=${feed.next_cursor}`)).items, [success]);
  t.strictSame((await read('/admin/dead-letter')).items, []);
  t.strictSame(await read(`/v1/jobs/${batches[0].items[0].job_id}/answer`), { id: 7 });
  t.hasStrict(await read('/v1/receipts/a'), { ...success, evidence: 'receipt', attempts: 1, excerpt: '{"id":7}' });
  await storeCallbacks(database, testLogger());
  const sent = await database.query(`select body::json ->> 'event' as event from sluice.jobs where upstream = 'hook'`);
  t.strictSame(sent, [{ event: 'ended_again' }, { event: 'ended_again' }]);
  t.equal(await put('a'), 409);
});

t.test('each end in doubt takes a receipt, also after a dismissal or with an inherited doubt', async (t) => {
  const { add, claim, settle, act, expire, endBackoffs, put, job, database } = await setup(t);
  await add(...['dismissed', 'cancelled', 'expired', 'old'].map((name) => create(name)));
  await claim();
  await settle('dismissed', exhausted);
  await act('dismissed', 'dismiss');
  await settle(['cancelled', 'old'], heldUnknown);
  await add(create('heir', { replaces: 'old' }));
  for (const name of ['cancelled', 'heir']) await act(name, 'cancel');
  await settle('expired', backsOff);
  await expire('expired');
  await endBackoffs();
  await claim();
  await passTime({ database }, 1_000);
  const ends = { dismissed: 'failed', cancelled: 'cancelled', expired: 'expired', heir: 'cancelled' };
  for (const [name, state] of Object.entries(ends)) {
    const before = await job(name);
    t.hasStrict(before, { state, in_doubt: true }, name);
    t.equal(await put(name), 200, name);
    const after = await job(name);
    t.hasStrict(after, { state: 'succeeded', reason: null, in_doubt: false, dismissed_at: null }, name);
    t.strictSame(after.attempts, before.attempts, name);
    t.ok(after.ended_at > before.ended_at, 'retention counts from the receipt');
  }
});

t.test('a job without doubt, or one that is replaced, superseded or erased, stays as it is', async (t) => {
  const { add, claim, settle, post, putReceipt, job } = await setup(t);
  await add(create('refused'), create('replaced'), create('erased'), update('s1', { supersede: true }));
  await claim();
  await settle('refused', refused);
  await settle(['replaced', 'erased'], exhausted);
  await settle('s1', backsOff);
  await add(create('new', { replaces: 'replaced' }), update('s2', { supersede: true }));
  await claim();
  await post('/v1/jobs/erase', { filter: { idempotency_key: 'erased' } });
  for (const name of ['refused', 'replaced', 'erased', 's1']) {
    const before = await job(name);
    t.equal(before.in_doubt, name !== 'refused', name);
    t.match((await putReceipt(name)).json(), strictly({ status: 409, detail: /only if it is in doubt/ }), name);
    t.strictSame(await job(name), before, name);
  }
});

t.test('an overtaken job takes a receipt, and its ordering key still runs one job at a time', async (t) => {
  const { add, work, claim, settle, put, act } = await setup(t);
  await add(update('a1'), update('a2'), update('a3'));
  await work(exhausted);
  t.strictSame(await claim(), ['a2']);
  t.equal(await act('a1', 'retry'), 'overtaken');
  t.equal(await put('a1'), 200);
  t.strictSame(await claim(), []);
  await settle('a2');
  t.strictSame(await work(), ['a3']);
});

t.test('after a receipt for one job of a cancelled pack, a retry holds the others', async (t) => {
  const store = await usePackedJobs(t, { pace: 'off' });
  await store.add(...elements('abc'));
  await store.work(lost);
  for (const name of 'abc') await store.act(name, 'cancel');
  await store.app.app.inject({ method: 'PUT', url: '/v1/receipts/a' });
  for (const name of 'bc') await store.act(name, 'retry');
  await store.later();
  t.strictSame(await store.names(), []);
  t.strictSame(await store.states(), { succeeded: 'a', held: 'bc' });
});

t.test('a retry, a replacement or an erasure that waits for a receipt sees the success', async (t) => {
  const { add, work, act, claim, during, post, read } = await setup(t);
  await add(create('a'), create('b'), create('c'));
  await work(exhausted);
  const receipt = (key: string) => `select ${fn}.put_receipt('default', '${key}', 200, 'private', false, null, null)`;
  t.equal(await during(receipt('a'), () => act('a', 'retry')), 'conflict');
  await during(receipt('b'), () => add(create('new', { replaces: 'b' })));
  t.equal((await read('/v1/receipts/new')).status, 404);
  await during(receipt('c'), () => post('/v1/jobs/erase', { filter: { idempotency_key: 'c' } }));
  t.hasStrict(await read('/v1/receipts/c'), { state: 'succeeded', excerpt: null });
  t.strictSame(await claim(), []);
});

t.test('a receipt that waits for an erasure, retention or another receipt stores nothing', async (t) => {
  const { add, work, put, during, database } = await setup(t);
  const piece = `array[batch_id], 0, 1, 'infinity'`;
  for (const [key, change, status] of [
    ['erased', 'erase_jobs(array[id], null)', 409],
    ['forgotten', `expire_keys(${piece})`, 404],
    ['deleted', `delete_items(${fn}.retire_batches(${piece}), 0, 1, 'infinity', 'epoch')`, 409],
    ['twice', `put_receipt(tenant, idempotency_key, null, null, false, null, null)`, 409],
  ] as const) {
    await add(create(key));
    await work(exhausted);
    const statement = `select ${fn}.${change} from sluice.jobs where idempotency_key = '${key}'`;
    t.equal(await during(statement, () => put(key, { note: 'late' })), status, key);
  }
  t.strictSame(await database.query('select 1 from sluice.receipts where note is not null'), []);
});
