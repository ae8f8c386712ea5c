/** Marks the verdicts whose cancelled job was superseded, because such a job needs no retry. Uses only primary keys. */
import type { Queryable } from '../../../db/database.ts';
import type { ItemVerdict } from '../../../engine/items/submission.ts';

export async function markSuperseded<T extends ItemVerdict>(client: Queryable, verdicts: T[]): Promise<T[]> {
  const cancelled = verdicts.filter(({ jobState }) => jobState === 'cancelled').map(({ jobId }) => jobId);
  if (cancelled.length === 0) return verdicts;
  const rows = await client.query<{ id: string | null }>(
    `select u.id from unnest($1::uuid[]) u (id)
      where coalesce((select d.reason from sluice.done_jobs d where d.job_id = u.id),
                     (select r.reason from sluice.receipts r where r.job_id = u.id)) = 'superseded'`,
    [cancelled],
  );
  const superseded = new Set(rows.map(({ id }) => id));
  return verdicts.map((verdict) => (superseded.has(verdict.jobId) ? { ...verdict, isSuperseded: true } : verdict));
}
