/** The erasure of jobs whose refusal has stopped a lane. */
// cspell:ignore relid
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { inTransaction } from '../../../../src/db/transaction.ts';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { createTestApp } from '../../../support/app.ts';
import { testLogger } from '../../../support/log.ts';
import { hasMarker, marker } from '../../../support/marker.ts';
import { response, usePackedJobs } from '../../../support/packed-jobs.ts';

t.test('a stop keeps no message of an erased job after a later job was refused too', async (t) => {
  const store = await usePackedJobs(t);
  const metadata = { user: 1 };
  await store.add({ idempotency_key: 'a', metadata }, { idempotency_key: 'b', metadata });
  for (const _ of 'ab') await store.work(response(401, { message: marker }), 1);
  await store.add({ idempotency_key: 'c', headers: { 'x-user': '2' } });
  t.strictSame(await store.names(response(401, { message: 'unknown user' })), ['c']);
  t.has(await store.send('/v1/jobs/erase', { filter: { metadata } }), { changed: 2 });
  const explained = JSON.stringify(await store.job('c', '/explain'));
  t.notOk(hasMarker(explained));
  t.match(explained, /unknown user/);
});

t.test('an erasure reads the callbacks once, however many accounts were refused', async (t) => {
  const accounts = 30;
  const store = await usePackedJobs(t, {}, {}, { fresh: true });
  const { database } = store;
  const { app } = await createTestApp(t, database, { signsCallbacks: true });
  await store.putUpstream('hook');
  const callback = { upstream: 'hook', path: '/', events: ['needs_action'] };
  for (let nth = 0; nth < accounts; nth++) {
    const items = [{ upstream: 'api', path: '/', idempotency_key: `${nth}`, partition_key: `shop-${nth}` }];
    await app.inject({ method: 'POST', url: '/v1/batches', payload: { callback, items } });
  }
  for (let calls = 0; calls < accounts; calls += 10) await store.work(response(401, { message: marker }), 10);
  t.equal(await storeCallbacks(database, testLogger()), accounts);
  const reads = `select (seq_tup_read + idx_tup_fetch)::int as n
                   from pg_stat_xact_user_tables where relid = 'sluice.jobs'::regclass`;
  const erased = `array(select id from sluice.jobs where upstream = 'api' and partition_key <> 'shop-0')`;
  await inTransaction(database, async (client) => {
    const [before] = await client.query(reads);
    await client.query(`select ${fn}.erase_jobs(${erased}, null)`);
    const [after] = await client.query(reads);
    t.ok(after.n - before.n < 20 * accounts, `${after.n - before.n} jobs were read`);
  });
  const quoting = await database.query('select body::json from sluice.jobs where strpos(body, $1) > 0', [marker]);
  t.strictSame(
    quoting.map(({ body }) => body.causes[0].accounts),
    [['shop-0']],
  );
});
