/** Which worker deletes what is past its retention, and whether it soon goes on. */
import { deepStrictEqual } from 'node:assert';
import t from 'tap';
import { newSweepCursor, sweepLanes, sweepWindows } from '../../../../src/engine/io/claim/sweep.ts';
import { retentionDuty } from '../../../../src/features/retention/retention-duty.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { newWorker } from '../../../support/claims.ts';
import type { BatchAnswer } from '../../../support/client.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, type Intake, useIntake } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { ageBatch, endJob } from '../../../support/old-rows.ts';
import { useUpstream } from '../../../support/upstream.ts';
import { startWorker } from '../../../support/worker.ts';

/** A batch with one job that ended 60 days ago. */
async function oldBatch(intake: Intake, key: string): Promise<void> {
  const { body } = await intake.post<BatchAnswer>({ defaults, items: [{ idempotency_key: key }] });
  await ageBatch(intake.database, body.batch_id, '90 days');
  await endJob(intake.database, key, '60 days');
}

/** One round of a worker's retention. */
function retain({ database }: Intake, workerId: string) {
  const policy = { retentionDays: 30, keyRetentionDays: 7 };
  // Slow steps would lengthen the pauses.
  const clock = { ...systemClock, monotonicMs: () => 0 };
  return retentionDuty({ database, clock, logger: testLogger(), workerId, policy }).run(new AbortController().signal);
}

t.test('the first worker does it, with short pauses while there is something to delete', async (t) => {
  const intake = await useIntake(t);
  const first = await newWorker(intake.database);
  const second = await newWorker(intake.database);
  const [one, other] = [first, second].sort();
  await oldBatch(intake, 'a');
  t.equal(await retain(intake, other!), undefined);
  t.equal(await intake.count('batches'), 1, 'another worker comes before this one');

  t.strictSame(await retain(intake, one!), { pauseMs: 5_000, hasMore: true });
  t.equal(await intake.count('batches'), 0);
  t.strictSame(await retain(intake, one!), { pauseMs: 5_000, hasMore: false });

  await oldBatch(intake, 'b');
  await intake.database.query('delete from sluice.workers where id = $1', [one]);
  await retain(intake, other!);
  t.equal(await intake.count('batches'), 0, 'the other worker is the first now');
});

t.test('a worker does it by itself', async (t) => {
  const intake = await useIntake(t);
  await oldBatch(intake, 'k');
  await startWorker(t, { connectionString: intake.connectionString });
  await eventually('the batch to go', async () => (await intake.count('batches')) === 0);
  await eventually('its job to go', async () => (await intake.count('jobs')) === 0);
});

t.test('after retention and the sweep, no table keeps a row for each job, batch or partition key', async (t) => {
  const intake = await useIntake(t);
  const { database } = intake;
  const jobs = 20;
  await intake.putUpstream('api', { base_url: (await useUpstream(t)).url, allow_private_addresses: true });
  await intake.putLimit('each', { limit: 10, per: 1, by_partition: true, upstreams: ['api'] });
  for (let nth = 0; nth < jobs; nth += 1)
    await intake.submit([{ idempotency_key: `k${nth}`, partition_key: `p${nth}` }]);
  await startWorker(t, { ...intake, awake: true });
  await eventually('all jobs end', async () => (await intake.count('done_jobs')) === jobs);
  const tables = await database.query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'sluice'`,
  );
  const grown = async () => {
    const counts = await Promise.all(tables.map(({ name }) => intake.count(name)));
    return tables.filter((_, nth) => counts[nth]! >= jobs).map(({ name }) => name);
  };
  t.ok((await grown()).includes('lanes'), 'the control');
  for (const { id } of await database.query<{ id: string }>('select id from sluice.batches'))
    await ageBatch(database, id, '90 days');
  for (const table of ['new_results', 'results'])
    await database.query(`update sluice.${table} set at = now() - interval '60 days'`);
  await database.query(`update sluice.done_jobs set ended_at = now() - interval '60 days'`);
  await retain(intake, (await database.query<{ id: string }>('select id from sluice.workers'))[0]!.id);
  await eventually('every table to shrink', async () => {
    await sweepLanes(database, newSweepCursor(), { idleSeconds: 0, maxRows: 100 });
    await sweepWindows(database, newSweepCursor(), { maxRows: 100 });
    deepStrictEqual(await grown(), []);
    return true;
  });
});
