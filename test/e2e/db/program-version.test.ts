/** Versions of the program that share a database, and one that may no longer do so. */
import t from 'tap';
import { migrate } from '../../../src/db/migrate.ts';
import { type OldestVersion, programVersion, selectOldestVersion } from '../../../src/db/program-version.ts';
import { inTransaction } from '../../../src/db/transaction.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { version } from '../../../src/system/version.ts';
import { useClaims } from '../../support/claims.ts';
import { eventually } from '../../support/eventually.ts';
import { expectError, testLogger } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { useUpstream } from '../../support/upstream.ts';
import { startWorker } from '../../support/worker.ts';

t.test('when a newer version takes over the database, a worker claims nothing more, and none starts', async (t) => {
  expectError(t, /a newer version of Sluice has taken over the database/);
  const upstream = await useUpstream(t);
  const store = await useClaims(t);
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  const worker = await startWorker(t, { connectionString: store.connectionString, leaseSeconds: 3 });
  await store.addJobs({ count: 1 });
  await eventually(
    'the worker works',
    async () => (await store.database.query(`select 1 from sluice.done_jobs where state = 'succeeded'`)).length === 1,
  );
  const calls = upstream.log.requests.length;
  const [oldest] = await store.database.query<OldestVersion>(selectOldestVersion);
  t.match(
    oldest?.release,
    /^\d+\.\d+\.\d+$/,
    'the migrations name the oldest release in the comment on the constraint',
  );

  // What a migration does that older versions could not survive. The lock keeps the worker from registering in between.
  await inTransaction(store.database, async (client) => {
    await client.query('alter table sluice.workers drop constraint workers_version');
    await client.query('delete from sluice.workers');
    await client.query(
      `alter table sluice.workers add constraint workers_version check (version >= ${programVersion + 1})`,
    );
  });
  await store.addJobs({ count: 1 });
  worker.wake();
  await eventually('it knows', () => worker.issues().length > 0);
  t.match(worker.issues(), strictly([{ code: 'claims_stopped', message: /newer version/ }]));
  t.equal(upstream.log.requests.length, calls);
  await t.rejects(migrate(store.connectionString, initialQueue, testLogger()), {
    name: 'OutdatedError',
    message: new RegExp(`needs a later version, and this is version ${version}`),
  });
  await store.database.query(`comment on constraint workers_version on sluice.workers is '99.0.0'`);
  await t.rejects(migrate(store.connectionString, initialQueue, testLogger()), {
    message: new RegExp(`needs version 99.0.0 or later, and this is version ${version}`),
  });
});

t.test('a claim that has waited for the takeover sees that its lease is gone', async (t) => {
  const store = await useClaims(t);
  await store.putUpstream('api', {});
  await store.addJobs({ count: 1 });
  const waiting = `select from pg_locks where relation = 'sluice.workers'::regclass and not granted`;
  const { claim } = await inTransaction(store.database, async (client) => {
    await client.query('lock table sluice.workers');
    await client.query('delete from sluice.workers');
    const claim = store.claim(1);
    await eventually('the claim waits', async () => (await client.query(waiting)).length > 0);
    return { claim };
  });
  const { leaseLost, jobs } = await claim;
  t.strictSame({ leaseLost, jobs: jobs.length }, { leaseLost: true, jobs: 0 });
});
