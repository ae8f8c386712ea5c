/**
 * Marks the verdicts whose job needs no retry, because it is superseded, replaced, erased or overtaken. A retry would be refused.
 * Also marks jobs that are in doubt or dismissed, because a program should not retry those unasked.
 * Reads the database only if a verdict has a job that ended without success.
 */
import type { Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import type { ItemVerdict } from '../../../engine/decisions/items/submission.ts';
import { needsRetry } from '../../../engine/decisions/items/verdicts.ts';
import { inDoubtOfRows, jobRows } from '../../../engine/io/jobs/job-state.ts';
import type { BatchRow } from './batch-rows.ts';

type Marks = Pick<ItemVerdict, 'isUnretryable' | 'isInDoubt' | 'isDismissed'>;

/** Whether `markUnretryable` will read the database for this row. */
export function hasFailedJob({ verdict, behind }: BatchRow): boolean {
  return behind?.kind === 'stored' && needsRetry(verdict, behind.state);
}

export async function markUnretryable<T extends ItemVerdict>(client: Queryable, verdicts: T[]): Promise<T[]> {
  const ended = verdicts.filter(({ verdict, jobState }) => needsRetry(verdict, jobState)).map(({ jobId }) => jobId);
  if (ended.length === 0) return verdicts;
  const rows = await client.query<Marks & { id: string | null }>(
    `select u.id, ${inDoubtOfRows} as "isInDoubt", done.dismissed_at is not null as "isDismissed",
            (done.replaced_by is not null
             or done.job_id is null and (select r.reason = 'superseded' from sluice.receipts r where r.job_id = u.id)
             or u.id in (select unnest(${fn}.erased_among($1::uuid[])))
             or u.id in (select o.job_id from ${fn}.overtaken($1::uuid[]) o)) is true as "isUnretryable"
       from unnest($1::uuid[]) u (id) ${jobRows('u.id')}`,
    [ended],
  );
  const marksByJob = new Map(rows.map(({ id, ...marks }) => [id, marks]));
  return verdicts.map((verdict) => ({ ...verdict, ...marksByJob.get(verdict.jobId) }));
}
