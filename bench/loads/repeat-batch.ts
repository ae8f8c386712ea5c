/**
 * Copies the rows of the only batch, as if it had been submitted and had ended many times. All its jobs must have ended.
 * Each copy of a job stands behind the one before it under the same ordering key. The copies have no entries in the feed of results.
 * An idempotency key must end in `/1`. The copies have `/2`, `/3`, …
 */
// cspell:ignore attname attrelid attnum attisdropped
import type { Database } from '../../src/db/database.ts';
import { inTransaction } from '../../src/db/transaction.ts';

/** Ascending UUIDs of version 7. */
const newId = (number: string, kind: number) =>
  `(lpad(to_hex(floor(extract(epoch from now()) * 1000)::bigint), 12, '0') || '70008' || lpad(to_hex(${number}), 12, '0') || '${kind}00')::uuid`;

const planCopies = `
  create temporary table copies on commit drop as
  select x.*, ${newId('round', 0)} as batch_id, ${newId('nth', 1)} as job_id, nextval('sluice.job_seq') as seq
    from (select row_number() over (order by round, j.seq) as nth, round, j.id as old_job, j.item_index as old_index,
                 left(j.idempotency_key, -1) || round as key
            from sluice.jobs j cross join generate_series(2, $1::int) round order by 1) x`;

const ofJob = 'o.job_id = c.old_job';
/** How to find the original row `o` of the copy `c`, and the columns that differ besides `job_id`. */
const tables: Record<string, [join: string, columns?: Record<string, string>]> = {
  batches: ['c.old_index = 0', { id: 'c.batch_id', request_key: `o.request_key || '-' || c.round` }],
  jobs: ['o.id = c.old_job', { id: 'c.job_id', batch_id: 'c.batch_id', seq: 'c.seq', idempotency_key: 'c.key' }],
  idempotency_keys: [ofJob, { key: 'c.key' }],
  done_jobs: [ofJob],
  attempts: [ofJob],
  answers: [ofJob],
  ordered_jobs: [ofJob, { position: 'c.seq' }],
};

/** @param rounds counts the original too */
export async function repeatBatch(database: Database, rounds: number): Promise<void> {
  await inTransaction(database, async (client) => {
    await client.query(planCopies, [rounds]);
    await client.query('analyze copies');
    for (const [table, [join, changed]] of Object.entries(tables)) {
      const columns = await client.query<{ name: string }>(
        'select attname as name from pg_attribute where attrelid = $1::regclass and attnum > 0 and not attisdropped order by attnum',
        [`sluice.${table}`],
      );
      const own: Record<string, string> = { job_id: 'c.job_id', ...changed };
      const values = columns.map(({ name }) => own[name] ?? `o."${name}"`);
      await client.query(
        `insert into sluice.${table} select ${values.join()} from copies c join sluice.${table} o on ${join} order by c.nth`,
      );
    }
  });
  // Autovacuum would have done this while the calls were made.
  await database.query('vacuum analyze');
}
