/** Background work and lists do not read every one of many one-item batches. `npm run bench -- load small-batches` has the full size. */
import t from 'tap';
import { newSweepCursor, sweepOrders } from '../../../../src/engine/io/claim/sweep.ts';
import { listBatches } from '../../../../src/features/batches/lists/list-batches.ts';
import { readSnapshot, refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { flushStatistics } from '../../../support/flush-statistics.ts';
import { multiplyBatches } from '../../../support/multiply-batches.ts';
import { update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { readsOver } from '../../../support/rows-read.ts';

t.test('2,000 one-item batches wait, each with its own ordering key', async (t) => {
  t.setTimeout(120_000);
  const { database, add, job } = await useOrderedJobs(t, { max: 1, fresh: true });
  // With few rows in a page, the table is as large as that of 40,000 jobs.
  await database.query(
    `alter table sluice.ready_jobs set (fillfactor = 10), add padding text default repeat('x', 200)`,
  );
  await add(update('a'));
  await multiplyBatches(database, [(await job('a')).batch_id], 1_999);
  await database.query('alter table sluice.ready_jobs drop padding');
  await database.query('analyze sluice.batches, sluice.jobs, sluice.ordering_keys, sluice.ordered_jobs');
  const reads = (work: () => Promise<unknown>) => readsOver({ database }, 1_500, work);

  t.strictSame(await reads(() => listBatches(database, { tenant: 'default', before: null, limit: 10 })), {}, 'a list');

  await flushStatistics(database);
  await refreshSnapshot(database, 0);
  t.strictSame(await reads(() => refreshSnapshot(database, 0)), {}, 'a snapshot after no change');
  await add(update('b'), update('c', { ordering_key: 'a-7' }));
  await refreshSnapshot(database, 0);
  t.hasStrict(await readSnapshot(database), { waiting: [{ jobs: 2_001 }], jobs: { ready: 1 } });

  const sweep = async () => {
    const cursor = newSweepCursor();
    do await sweepOrders(database, cursor, 100);
    while (cursor.orderId !== null);
  };
  t.strictSame(await reads(sweep), {}, 'a sweep');
});
