/** An idle service does not read its failed and held jobs for each snapshot. */
import t from 'tap';
import { readSnapshot, refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { flushStatistics } from '../../../support/flush-statistics.ts';
import { multiplyBatches } from '../../../support/multiply-batches.ts';
import { refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { readsOver } from '../../../support/rows-read.ts';

t.test('600 failed and 600 held jobs with ordering keys are read again only after a change', async (t) => {
  t.setTimeout(120_000);
  const { database, add, job, work, act } = await useOrderedJobs(t, { max: 1, fresh: true });
  await add(update('a'));
  await work(refused);
  await add(update('b'));
  await work({ next: { kind: 'held', reason: 'outcome_unknown' } });
  await multiplyBatches(database, [(await job('a')).batch_id, (await job('b')).batch_id], 599);
  const refresh = () => refreshSnapshot(database, 0);
  const reads = () => readsOver({ database }, 500, refresh);

  t.hasProp(await reads(), 'ordered_jobs', 'the control');
  t.strictSame(await reads(), { parked_jobs: 600, done_jobs: 600 }, 'small tables are only counted');
  t.hasStrict(await readSnapshot(database), { held: [{ jobs: 600 }], failures: [{ jobs: 600 }] });

  t.equal(await act('b', 'dismiss'), 'ok');
  await flushStatistics(database);
  await refresh();
  t.hasStrict(await readSnapshot(database), { held: [{ jobs: 599 }] });

  await database.query(`set sluice.now_us = '${(Date.now() + 7_200_000) * 1_000}'`);
  await refresh();
  t.strictSame((await readSnapshot(database))!.failures, [], 'failures leave their hour without a write');
});
