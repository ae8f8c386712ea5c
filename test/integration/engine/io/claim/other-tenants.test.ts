/** The backlog or the long transaction of one tenant does not hold up the jobs of another. */
import pg from 'pg';
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { claimJobs } from '../../../../../src/engine/io/claim/claim-jobs.ts';
import { takeBatchEnds } from '../../../../../src/features/submit/store/callback-rows.ts';
import { newWorker, useApiClaims, waitsForALock } from '../../../../support/claims.ts';
import { useIntake } from '../../../../support/intake.ts';
import { strictly } from '../../../../support/patterns.ts';

t.test('a job that becomes due does not wait for a large backlog of due jobs', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({ count: 1_200, runAt: `now() - interval '2 seconds'` });
  await store.addJobs({ count: 1, tenant: 'other', runAt: `now() - interval '1 second'` });
  t.ok((await store.claim(10)).jobs.some(({ tenant }) => tenant === 'other'));
});

t.test('tenants take turns with their callbacks', async (t) => {
  const store = await useApiClaims(t);
  for (const tenant of ['a', 'a', 'a', 'b']) await store.addJobs({ count: 1, tenant });
  await store.database.query(
    `insert into sluice.batch_ends select id, 'api', '/', '{ended}', 'ended' from sluice.batches order by id`,
  );
  t.same((await takeBatchEnds(store.database, 2, 100)).map(({ tenant }) => tenant).sort(), ['a', 'b']);
});

t.test('a claim does not wait for a batch that is replacing jobs', async (t) => {
  const intake = await useIntake(t);
  const { database } = intake;
  const request = { workerId: await newWorker(database), slots: 10 };
  await intake.submit([{ idempotency_key: 'later', run_at: '2099-01-01T00:00:00Z' }]);
  await claimJobs(database, request);
  t.same(await database.query('select closed_by from sluice.lanes'), [{ closed_by: 'empty' }]);
  await database.query('update sluice.parked_jobs set due_at = now()');

  const locker = new pg.Client(intake.connectionString);
  await locker.connect();
  await locker.query('begin; lock table sluice.done_jobs in share mode');
  const replacing = intake.submit([{ idempotency_key: 'a' }, { idempotency_key: 'b', replaces: 'a' }]);
  await waitsForALock(intake);
  const { jobs } = await claimJobs(database, request).finally(() => locker.end());
  t.match(jobs, strictly([{ idempotencyKey: 'later' }]));
  await replacing;
  t.match((await claimJobs(database, request)).jobs, strictly([{ idempotencyKey: 'b' }]));
});

t.test('a claim does not wait for an intake that opens the lane of a due job', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({ count: 1, tenant: 'slow', runAt: `now() + interval '1 day'` });
  await store.claim(10);
  await store.addJobs({ count: 1, tenant: 'other', runAt: `now() + interval '1 day'` });
  await store.database.query('update sluice.parked_jobs set due_at = now()');

  const intake = new pg.Client(store.connectionString);
  await intake.connect();
  await intake.query(`begin; select ${fn}.wake_lanes(array(select id from sluice.lanes where tenant = 'slow'))`);
  const request = { workerId: store.workerId, slots: 10 };
  const { jobs } = await claimJobs(store.database, request).finally(async () => {
    await intake.query('rollback');
    await intake.end();
  });
  t.same(
    jobs.map(({ tenant }) => tenant),
    ['other'],
  );
  t.match(
    (await store.claim(10)).jobs,
    strictly([{ tenant: 'slow' }]),
    'the due job runs, although the intake was rolled back',
  );
});
