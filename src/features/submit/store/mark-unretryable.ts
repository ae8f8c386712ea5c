/**
 * Marks the verdicts whose job needs no retry, because it is superseded, replaced, erased or overtaken. A retry would be refused.
 * Reads the database only if a verdict has a job that ended without success.
 */
import type { Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { needsRetry } from '../../../engine/decisions/items/idempotency.ts';
import type { ItemVerdict } from '../../../engine/decisions/items/submission.ts';

export async function markUnretryable<T extends ItemVerdict>(client: Queryable, verdicts: T[]): Promise<T[]> {
  const ended = verdicts.filter(({ verdict, jobState }) => needsRetry(verdict, jobState)).map(({ jobId }) => jobId);
  if (ended.length === 0) return verdicts;
  const rows = await client.query<{ id: string | null }>(
    `select u.id from unnest($1::uuid[]) u (id)
      where coalesce((select d.replaced_by is not null from sluice.done_jobs d where d.job_id = u.id),
                     (select r.reason = 'superseded' from sluice.receipts r where r.job_id = u.id))
     union all
     select unnest(${fn}.erased_among($1::uuid[]))
     union all
     select o.job_id from ${fn}.overtaken($1::uuid[]) o`,
    [ended],
  );
  const unretryable = new Set(rows.map(({ id }) => id));
  return verdicts.map((verdict) => (unretryable.has(verdict.jobId) ? { ...verdict, isUnretryable: true } : verdict));
}
