/** Which worker deletes what is past its retention, and how long it pauses, by a clock of the test's own. */
import { deepStrictEqual } from 'node:assert';
import t, { type Test } from 'tap';
import { newSweepCursor, sweepLanes, sweepWindows } from '../../../../src/engine/claim/sweep.ts';
import { retain } from '../../../../src/features/retention/retention-loop.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { newWorker } from '../../../support/claims.ts';
import type { BatchAnswer } from '../../../support/client.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, type Intake, useIntake } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { ageBatch, endJob } from '../../../support/old-rows.ts';
import { useUpstream } from '../../../support/upstream.ts';
import { startWorker } from '../../../support/worker.ts';

const minuteMs = 60_000;

/** A batch with one job that ended 60 days ago. */
async function oldBatch(intake: Intake, key: string): Promise<void> {
  const { body } = await intake.post<BatchAnswer>({ defaults, items: [{ idempotency_key: key }] });
  await ageBatch(intake.database, body.batch_id, '90 days');
  await endJob(intake.database, key, '60 days');
}

/** The retention of a worker; the clock stands still in the pauses between rounds. */
function startRetention(t: Test, { database }: Intake, workerId: string) {
  const pauses: number[] = [];
  let goOn = () => {};
  const clock: Clock = {
    ...systemClock,
    // Slow steps would lengthen the pauses.
    monotonicMs: () => 0,
    async sleep(ms, signal) {
      if (ms < 2_000 || signal?.aborted) return;
      await new Promise<void>((resolve) => {
        goOn = resolve;
        signal?.addEventListener('abort', () => resolve());
        pauses.push(ms);
      });
    },
  };
  const policy = { retentionDays: 30, keyRetentionDays: 7 };
  const stopping = new AbortController();
  const retention = retain({ database, clock, logger: testLogger(), workerId, policy }, stopping.signal);
  t.teardown(() => {
    stopping.abort();
    return retention;
  });
  return {
    /** Waits for the end of a round; gives the pause after it. */
    async pauseAfter(round: number) {
      await eventually(`round ${round}`, () => pauses.length === round);
      return pauses[round - 1]!;
    },
    goOn: () => goOn(),
  };
}

t.test('the first worker does it, with short pauses while there is something to delete', async (t) => {
  const intake = await useIntake(t);
  const first = await newWorker(intake.database);
  const second = await newWorker(intake.database);
  const [one, other] = [first, second].sort();
  await oldBatch(intake, 'a');
  const idle = startRetention(t, intake, other!);
  t.ok((await idle.pauseAfter(1)) >= 0.8 * minuteMs);
  t.equal(await intake.count('batches'), 1, 'another worker comes before this one');

  const busy = startRetention(t, intake, one!);
  t.ok((await busy.pauseAfter(1)) < 0.2 * minuteMs);
  t.equal(await intake.count('batches'), 0);
  busy.goOn();
  t.ok((await busy.pauseAfter(2)) >= 0.8 * minuteMs);

  await oldBatch(intake, 'b');
  await intake.database.query('delete from sluice.workers where id = $1', [one]);
  idle.goOn();
  await idle.pauseAfter(2);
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
  await startRetention(
    t,
    intake,
    (await database.query<{ id: string }>('select id from sluice.workers'))[0]!.id,
  ).pauseAfter(1);
  await eventually('every table to shrink', async () => {
    await sweepLanes(database, newSweepCursor(), { idleSeconds: 0, maxRows: 100 });
    await sweepWindows(database, newSweepCursor(), { maxRows: 100 });
    deepStrictEqual(await grown(), []);
    return true;
  });
});
