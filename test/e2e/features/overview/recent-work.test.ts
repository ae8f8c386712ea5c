/** The rates of `GET /admin/stats` cost what the last minute has brought, whatever the database has kept. */
// cspell:ignore autosummarize reloptions
import t from 'tap';
import { readRecentWork } from '../../../../src/features/overview/recent-work.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { readsOver } from '../../../support/rows-read.ts';

t.test('the rates do not read the jobs that ended an hour ago', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1, fresh: true });
  await database.query(`
    with job as (
      select gen_random_uuid() as id, now() - interval '1 hour' * (n <= 60000)::int as at
        from generate_series(1, 60010) n),
    attempt as (
      insert into sluice.attempts (job_id, number, epoch, worker_id, outcome, charged, started_at, ended_at)
      select id, 1, 1, id, 'success', 'attempt', at, at from job)
    insert into sluice.done_jobs (job_id, state, ended_at) select id, 'succeeded', at from job`);
  // Autovacuum summarises the full ranges of pages of an index with this option. The server of the tests has none.
  await database.query(
    `select brin_summarize_new_values(c.oid) from pg_class c where 'autosummarize=on' = any (c.reloptions)`,
  );
  const reads = await readsOver({ database }, 30_000, async () => {
    t.same(await readRecentWork(database), { seconds: 60, attempts: { success: 10 }, ended: { succeeded: 10 } });
  });
  t.same(reads, {});
  await database.query('truncate sluice.attempts, sluice.done_jobs');
});
