/** Erasure on request and by age. test/system/real/erasure.test.ts searches a dump of a whole service. */
// cspell:ignore relname relnamespace attname attrelid attnum attisdropped attstattarget
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { inTransaction } from '../../../../src/db/transaction.ts';
import { runAttempt } from '../../../../src/engine/io/attempt/run-attempt.ts';
import { settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { eraseByAge } from '../../../../src/features/retention/erase-by-age.ts';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { createTestApp } from '../../../support/app.ts';
import { waitsForALock } from '../../../support/claims.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { erasedColumns } from '../../../support/erased-columns.ts';
import { defaults } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { hasMarker, marker } from '../../../support/marker.ts';
import { element, lost, response, usePackedJobs } from '../../../support/packed-jobs.ts';
import { SteppedClock } from '../../../support/stepped-clock.ts';

const dayMs = 86_400_000;
const item = (name: string, fields = {}) => ({ idempotency_key: name, body: marker, label: marker, ...fields });
const echo = (status: number) =>
  response(status, { message: marker, padding: 'x'.repeat(3_000) }, { 'x-request-id': marker });

async function setup(t, upstream = {}) {
  const store = await usePackedJobs(t, { idempotency_header: null, ...upstream });
  const { database } = store;
  const put = (url: string, payload: object, headers = {}) =>
    store.app.app.inject({ method: 'PUT', url, payload, headers });
  return {
    ...store,
    erase: (filter: object = { upstream: 'api' }, more = {}) => store.send('/v1/jobs/erase', { filter, ...more }),
    putReceipt: (name: string) => put(`/v1/receipts/${name}`, { status: 200, body: marker, note: marker }),
    putFile: (batchId: string) =>
      put(`/v1/batches/${batchId}/file`, Buffer.from(marker), { 'content-type': 'application/octet-stream' }),
    /** Makes the next call, and returns its settle. */
    async call(result) {
      const [{ job, upstream }] = await store.claim(1);
      const clock = new SteppedClock();
      const deps = { sender: { send: async () => result }, clock, logger: testLogger(), readSecret: () => undefined };
      const row = await runAttempt(job, upstream, { startedAtMs: clock.monotonicMs() }, deps);
      return () => settleJobs(database, store.workerId, [row]);
    },
    /** Commits the erasure of a job only when `write` waits for it. */
    async eraseDuring(name: string, write) {
      const [written] = await inTransaction(database, async (client) => {
        await client.query(`select ${fn}.erase_jobs($1, null)`, [[store.ids.get(name)]]);
        const writing = Promise.resolve(write());
        await waitsForALock(store);
        return [writing];
      });
      return written;
    },
    /** Lets retention delete a job that is alone in its batch, and keep its receipt. */
    deleteJob: (name: string) =>
      database.query(
        `select ${fn}.delete_items(${fn}.retire_batches(array[j.batch_id], 0, 1, 'infinity'), 0, 1, 'infinity', 'epoch')
           from sluice.jobs j where j.id = $1`,
        [store.ids.get(name)],
      ),
    /** The erased jobs of each step. */
    async byAge(days: number) {
      const steps: number[] = [];
      for await (const erased of eraseByAge(database, days)) steps.push(erased);
      return steps;
    },
    /** The tables that have the marker. */
    async marked() {
      const found: string[] = [];
      for (const { name } of await database.query(
        `select tablename as name from pg_tables where schemaname = 'sluice'`,
      ))
        if (hasMarker(JSON.stringify(await database.query(`select x::text from sluice.${name} x`)))) found.push(name);
      return found.sort();
    },
  };
}

t.test(
  'an erasure skips only a running job, and an erased job is never sent, judged or listed as a failure',
  async (t) => {
    const store = await setup(t);
    for (const [name, result] of Object.entries({ done: echo(200), failed: echo(422), held: lost })) {
      await store.add(item(name));
      await store.work(result);
    }
    await store.add(item('running', { method: 'PUT' }), item('ready'));
    const settle = await store.call(echo(500));
    const before = await store.job('failed');
    const counts = {
      changed: 4,
      skipped: 1,
      by_state: { succeeded: 1, failed: 1, held: 1, ready: 1 },
      next_cursor: null,
    };
    for (const dry_run of [true, false]) t.strictSame(await store.erase(undefined, { dry_run }), counts);
    await settle();
    t.hasStrict(await store.erase(), { changed: 1, skipped: 0, by_state: { cancelled: 1 } });

    const { erased_at, ...after } = await store.job('failed');
    t.type(erased_at, 'string');
    t.hasStrict(after, {
      state: 'failed',
      path: '',
      ended_at: before.ended_at,
      response: { status: 422, excerpt: null },
    });
    t.hasStrict((await store.get('/v1/results')).body.items[1], { erased_at, status: 422, complete: false });
    t.match((await store.act('failed', 'retry')).detail, /it was erased/);
    t.hasStrict(await store.send('/v1/jobs/retry', { filter: { state: 'cancelled' } }), { changed: 0 });
    t.strictSame((await store.get('/admin/dead-letter')).body.items, []);
    await store.define({ rules: [{ status: 200, then: 'fail' }] });
    await store.send(`/v1/batches/${(await store.job('done')).batch_id}/judge`);
    t.equal((await store.job('done')).state, 'succeeded');
    t.equal((await store.putReceipt('held')).statusCode, 409);
    t.hasStrict(await store.job('held', '/explain'), { cancelled_in_doubt: true }, 'its effect is still unknown');
    const calls = await store.get('/v1/calls?upstream=api&key_prefix=done&path_prefix=/');
    t.hasStrict(calls.body.items, [{ state: 'succeeded', path: null }], 'the next run of a table still knows the call');

    for (const isDeleted of [false, true]) {
      if (isDeleted) await store.deleteJob('failed');
      const [same, other] = await store.submit([item('failed'), item('failed', { body: 1 })]);
      t.strictSame([same.verdict, same.needs_retry, other.verdict], ['duplicate', undefined, 'conflict']);
      t.strictSame(await store.marked(), []);
    }
  },
);

t.test('what arrives during or after an erasure is not stored', async (t) => {
  const store = await setup(t);
  await store.add(element('a'), element('b'));
  const settle = await store.call(echo(422));
  await store.putReceipt('a');
  await store.eraseDuring('a', settle);
  t.strictSame(await store.marked(), [], 'the late response to a pack');
  t.hasStrict(await store.job('b'), { erased_at: null, attempts: [{ status: 422 }] });
  await settle();
  t.strictSame(await store.marked(), [], 'a repeated settle');

  for (const name of 'cde') {
    await store.add(item(name));
    await store.act(name, 'cancel');
  }
  const { batch_id } = await store.job('d');
  t.hasStrict(await store.eraseDuring('c', () => store.submit([item('c')])), [{ verdict: 'duplicate' }]);
  t.equal((await store.eraseDuring('d', () => store.putFile(batch_id))).statusCode, 409);
  t.match((await store.eraseDuring('e', () => store.act('e', 'retry'))).detail, /it was erased/);
  t.strictSame(await store.marked(), []);
});

t.test('a callback that is being stored does not bring back the message of a stop', async (t) => {
  const store = await setup(t);
  const { app } = await createTestApp(t, store.database, { signsCallbacks: true });
  await store.putUpstream('hook');
  const callback = { upstream: 'hook', path: '/', events: ['needs_action'] };
  const payload = { callback, defaults, items: [...'abc'].map((idempotency_key) => ({ idempotency_key })) };
  await app.inject({ method: 'POST', url: '/v1/batches', payload });
  for (const _ of 'abc') await store.work(echo(401), 1);
  const [stop] = await store.database.query('select job_id from sluice.stops where message = $1', [marker]);
  store.ids.set('quoted', stop.job_id);
  const report = () => storeCallbacks(store.database, testLogger());
  t.equal(await store.eraseDuring('quoted', report), 0);
  await passTime(store, 2_000);
  t.equal(await report(), 1);
  t.strictSame(await store.marked(), ['answers', 'attempts'], 'only the other refused jobs have it');
});

t.test('the other jobs of a pack lose its shared response, also in the receipt of a deleted job', async (t) => {
  const store = await setup(t);
  for (const name of 'abc') await store.add(element(name));
  await store.work(response(404, { message: marker }));
  await store.deleteJob('c');
  t.strictSame(await store.marked(), ['attempts', 'done_jobs', 'receipts']);
  await store.erase({ idempotency_key: 'a' });
  t.strictSame(await store.marked(), []);
  t.hasStrict(await store.act('b', 'retry'), { state: 'ready', body: element('b').body });
});

t.test('each job is erased some days after its own end or dismissal, whatever its batch contains', async (t) => {
  const store = await setup(t);
  await store.add(item('deleted'));
  await store.add(item('early'), item('dismissed'), item('held'), item('late'));
  await store.work(({ names }) => (['deleted', 'early'].includes(names) ? echo(200) : lost));
  await store.deleteJob('deleted');
  const erasedAfter = async (ms: number) => {
    await passTime(store, ms);
    await store.byAge(2);
    const { items } = (await store.get('/v1/jobs')).body;
    return items.flatMap((job) => (job.erased_at ? `${job.idempotency_key} ${job.state}` : [])).sort();
  };
  await store.send(`/v1/jobs/${store.ids.get('dismissed')}/dismiss`);
  t.strictSame(await erasedAfter(1.9 * dayMs), []);
  t.match((await store.get('/v1/receipts/deleted')).body.excerpt, new RegExp(marker));
  const first = ['dismissed cancelled', 'early succeeded'];
  t.strictSame(await erasedAfter(0.2 * dayMs), first);
  t.hasStrict((await store.get('/v1/receipts/deleted')).body, { status: 200, excerpt: null });
  await passTime(store, dayMs);
  await store.putReceipt('late');
  t.strictSame(await erasedAfter(1.9 * dayMs), first);
  t.strictSame(await erasedAfter(0.2 * dayMs), [...first, 'late succeeded']);
  t.strictSame(await store.marked(), ['jobs'], 'the held job keeps its request');
});

t.test('the erasure by age does not read erased jobs again', async (t) => {
  const store = await setup(t);
  const atRest = await store.byAge(1);
  await store.submit(Array.from({ length: 600 }, (_, nth) => item(`${nth}`)));
  await store.send('/v1/jobs/cancel', { filter: { upstream: 'api' } });
  await passTime(store, 2 * dayMs);
  t.strictSame((await store.byAge(1)).filter(Boolean), [250, 250, 100]);
  t.strictSame(await store.byAge(1), atRest);
});

t.test('PostgreSQL takes no samples of a column that an erasure empties', async (t) => {
  const { database } = await createTestDatabase(t);
  const withoutSamples = await database.query<{ name: string }>(
    `select c.relname || '.' || a.attname as name from pg_attribute a join pg_class c on c.oid = a.attrelid
      where c.relnamespace = 'sluice'::regnamespace and a.attnum > 0 and not a.attisdropped and a.attstattarget = 0`,
  );
  const erased = Object.entries(erasedColumns).flatMap(([table, names]) =>
    names.split(' ').map((name) => `${table}.${name}`),
  );
  t.strictSame(withoutSamples.map(({ name }) => name).sort(), erased.sort());
});
