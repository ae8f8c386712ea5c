/** After a restore from a backup, no claim gives a job until an operator resumes. */
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { noticeRestore } from '../../../../../src/engine/io/definitions/restored.ts';
import { createTestApp } from '../../../../support/app.ts';
import { jobIds, useClaims } from '../../../../support/claims.ts';
import { createTestDatabase } from '../../../../support/database.ts';
import { strictly } from '../../../../support/patterns.ts';

t.test('a restored dump pauses all calls, in all processes, until POST /admin/resume', async (t) => {
  const store = await useClaims(t);
  const { database } = store;
  const { app } = await createTestApp(t, database);
  await store.putUpstream('api');
  await store.addJobs({ count: 5 });
  t.equal(await noticeRestore(database, false), false);
  t.equal(await noticeRestore(database, false), false, 'nor at the next start');
  t.equal((await store.claim(1)).jobs.length, 1);

  // Loads the table as a dump does.
  await database.query(`with old as (delete from sluice.origin returning *) select * into dumped from old`);
  await database.query('insert into sluice.origin select * from dumped');
  t.match(await store.claim(1), strictly({ jobs: [], leaseLost: false }), 'also a worker that was running');
  t.equal(await noticeRestore(database, false), true);
  t.match(
    (await app.inject('/admin/overview')).json(),
    strictly({
      status: 'action',
      problems: [{ kind: 'paused', fix: { path: '/admin/resume' } }],
    }),
  );
  await store.addJobs({ count: 1 });
  t.same((await store.claim(9)).jobs, []);
  const waiting = await database.query(`select eligible_since from ${fn}.oldest_waiting(clock_timestamp())`);
  t.same(waiting, [{ eligible_since: null }], 'no job could start');

  const resume = () => app.inject({ method: 'POST', url: '/admin/resume', payload: { unfinished: 'send' } });
  t.match(await resume(), strictly({ statusCode: 200 }));
  t.equal((await store.claim(1)).jobs.length, 1);
  t.equal(await noticeRestore(database, false), false, 'nor at the next start');

  t.equal(await noticeRestore(database, true), true, 'by hand');
  t.match(
    (await app.inject(`/v1/jobs/${(await jobIds(store)).at(-1)}/explain`)).json(),
    strictly({
      runnable: false,
      waiting_on: [{ kind: 'upstream_paused', detail: /restored/ }],
    }),
  );
  t.same((await store.claim(1)).jobs, []);
  await resume();
  t.equal((await store.claim(9)).jobs.length, 4);
});

t.test('a rewrite of the table in one transaction is no restore, but a load of its data is', async (t) => {
  const { database } = await createTestDatabase(t, { fresh: true });
  const run = (text: string) => database.query(text);
  const isSigned = async () => (await run('select from sluice.origin where written_by = xmin')).length === 1;
  await noticeRestore(database, false);
  await run('alter table sluice.origin set unlogged; alter table sluice.origin set logged');
  t.equal(await isSigned(), false);
  t.equal(await noticeRestore(database, false), false);
  t.equal(await isSigned(), true);

  await run('create table dumped as table sluice.origin');
  await run('truncate sluice.origin; insert into sluice.origin table dumped');
  await run('grant select on sluice.origin to public');
  await run('reindex table sluice.origin');
  t.equal(await noticeRestore(database, false), true);
});

t.test('a restore into a table with the same oid is noticed, also after VACUUM FULL', async (t) => {
  const { database } = await createTestDatabase(t, { fresh: true });
  await noticeRestore(database, false);
  // In the order of pg_restore.
  for (const statement of [
    'alter table sluice.origin drop constraint origin_pkey',
    'with old as (delete from sluice.origin returning *) insert into sluice.origin table old',
    'alter table sluice.origin add primary key (only_row)',
    'vacuum full sluice.origin',
  ]) {
    await database.query(statement);
  }
  t.equal(await noticeRestore(database, false), true);
});

t.test('a load of the data stays a restore after care that changes both the table and its index', async (t) => {
  const { database } = await createTestDatabase(t, { fresh: true });
  const run = (text: string) => database.query(text);
  await noticeRestore(database, false);
  await run('create table dumped as table sluice.origin');
  for (const care of ['alter table sluice.origin owner to pg_monitor', 'vacuum full sluice.origin']) {
    await run('truncate sluice.origin');
    await run('insert into sluice.origin table dumped');
    await run(care);
    t.equal(await noticeRestore(database, false), true, care);
  }
});

t.test('a load of the data stays a restore if an older transaction keeps the row from being frozen', async (t) => {
  const { database } = await createTestDatabase(t, { fresh: true });
  const run = (text: string) => database.query(text);
  await noticeRestore(database, false);
  await run('create table dumped as table sluice.origin');
  const { client: report, release } = await database.pool.connect();
  try {
    await report.query('begin isolation level repeatable read; select 1');
    for (const care of ['vacuum full sluice.origin', 'cluster sluice.origin using origin_pkey']) {
      await run('truncate sluice.origin; insert into sluice.origin table dumped');
      await run(care);
      t.equal(await noticeRestore(database, false), true, care);
    }
  } finally {
    await report.query('rollback');
    release();
  }
});
