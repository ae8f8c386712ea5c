/**
 * Dismisses jobs that a person does not need any more. They keep their state, but are no longer dead letters. It locks
 * the same rows as a retry (retry-jobs.ts), so a job is either retried or dismissed. A held job frees its ordering key.
 */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { lockOrdersOf } from '../../engine/io/jobs/ordering-keys.ts';
import { inDecision } from '../../engine/io/jobs/person-decision.ts';
import type { RetryableState } from './retry-jobs.ts';

/** Dismisses these jobs if they are in one of these states. Returns the newly dismissed ones. */
export async function dismissJobs(
  database: Database,
  tenant: string,
  jobIds: readonly string[],
  from: readonly RetryableState[],
): Promise<string[]> {
  const dismiss = (table: string) => `
    update sluice.${table} s set dismissed_at = clock_timestamp()
     where s.job_id in (select o.job_id from sluice.${table} o
                         where o.job_id = any ($1::uuid[]) and o.state = any ($3::text[]) and o.dismissed_at is null
                           and (select j.tenant from sluice.jobs j where j.id = o.job_id) = $2
                         order by o.job_id for update of o)
    returning s.job_id`;
  return inDecision(database, async (client) => {
    await lockOrdersOf(client, jobIds);
    const [row] = await client.query<{ ids: string[] }>(
      `with ended as (${dismiss('done_jobs')}), held as (${dismiss('parked_jobs')})
     select array(select job_id from ended union all select job_id from held) as ids,
            ${fn}.leave_order((select array_agg(job_id) from held))`,
      [jobIds, tenant, from],
      'dismiss-jobs',
    );
    return row!.ids;
  });
}
