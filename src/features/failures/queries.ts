/** Unsuccessful jobs: grouped by cause, or one by one for bulk actions. The SQL is in sql/reports/failures.sql. */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import type { AttemptCode } from '../../engine/decisions/outcome/settlement.ts';
import type { Suspect } from '../../engine/decisions/outcome/suspects/suspect.ts';
import type { PlainRefusal } from '../../engine/decisions/reports/stated-limit.ts';
import type { DescribedGroup, Group } from '../advice/advise.ts';
import { maxGroups } from './max-groups.ts';
import type { RetryableState } from './retry-jobs.ts';

/** Failures with the same cause. */
export interface FailureGroup extends Group, Pick<DescribedGroup, 'cause'> {
  readonly upstream: string;
  readonly state: RetryableState;
  readonly reason: string | null;
  readonly status: number | null;
  /** The upstream's own message for the job `jobId`, or else the error of its last call; null: there was no call. */
  readonly message: string | null;
  readonly jobs: number;
  readonly firstAt: Date | null;
  readonly lastAt: Date | null;
  readonly jobId: string;
  /** No rule has decided the last call, and other calls to the upstream have succeeded about the same time. */
  readonly amidSuccesses: boolean;
  /** The last response to `jobId`. */
  readonly response?: PlainRefusal | null;
  /** `jobId` and its newest job have the same ordering key. */
  readonly isOneRecord: boolean;
  /** Of the last call of `jobId`. */
  readonly code: AttemptCode | null;
  /** Later jobs of their ordering keys have overtaken all its jobs. Otherwise none of them is overtaken. */
  readonly isOvertaken: boolean;
  /** They are held because no poll has decided. Jobs without an address have another cause. */
  readonly retryPolls?: boolean | null;
  /** A poll has decided the last call of `jobId`. */
  readonly operationEnded?: boolean;
  /** See `cancelled-doubts.ts`. */
  readonly isCancelledInDoubt?: boolean;
}

/** Suspect successes that one rule would decide. Field names match the API response. */
export interface SuspectGroup extends Suspect {
  readonly upstream: string;
  readonly status: number;
  readonly jobs: number;
  readonly first_at: Date;
  readonly last_at: Date;
  readonly job_id: string;
  readonly batchId: string;
  readonly rules_at: string | null;
  readonly hasRule: boolean;
  readonly label: string | null;
}

/** The largest groups first. @param batchId null: all dead letters of the tenant, or its held ones and `onlyFailed` */
export async function readFailureGroups(
  database: Database,
  tenant: string,
  batchId: string | null,
  onlyHeld = false,
): Promise<FailureGroup[]> {
  const rows = await database.query<Omit<FailureGroup, keyof Group> & { facts: Group }>(
    `select g.*, e.*, ${fn}.plain_refusal(g."jobId") as response
       from ${fn}.largest_failure_groups($1, $2, $3,
              case when $4 then array(select job_id from ${fn}.failures() where state = 'held') end) g,
            ${fn}.failure_example(g."jobId", g."newestId") e
      order by g.jobs desc, g."lastAt" desc`,
    [tenant, batchId, maxGroups, onlyHeld],
  );
  return rows.map(({ facts, ...group }) => ({ ...group, ...facts }));
}

/** The largest groups first, without those that were declared harmless. @param batchId null: of all batches of the tenant */
export function readSuspectGroups(database: Database, tenant: string, batchId: string | null): Promise<SuspectGroup[]> {
  return database.query<SuspectGroup>(
    `select upstream, status, pointer, message, jobs, first_at, last_at, job_id, rule, rules_at, decided is not null as "hasRule",
            (select j.batch_id from sluice.jobs j where j.id = job_id) as "batchId",
            ${fn}.label_in($2::uuid, job_id) as label
       from ${fn}.suspect_groups($1, $2, '-infinity', $3) where decided is distinct from 'success'`,
    [tenant, batchId, maxGroups],
  );
}

/** The given jobs that are in one of these states, and not dismissed. */
export async function findFailures(
  database: Database,
  tenant: string,
  jobIds: readonly string[],
  states: readonly RetryableState[],
): Promise<string[]> {
  const rows = await database.query<{ id: string }>(
    `select f.job_id as id from ${fn}.failures() f
      where f.job_id = any ($2::uuid[]) and f.state = any ($3::text[])
        and (select j.tenant from sluice.jobs j where j.id = f.job_id) = $1`,
    [tenant, jobIds, states],
    'find-failures',
  );
  return rows.map(({ id }) => id);
}

/** The held jobs that are sealed in these packs. It leaves out packs of one job, and those that are safe to repeat. */
export function readHeldInPacks(
  database: Database,
  packIds: readonly string[],
): Promise<{ packId: string; jobIds: string[] }[]> {
  return database.query(
    `select p.id as "packId", array_agg(m.id) as "jobIds" from sluice.packs p, unnest(p.job_ids) m (id)
      where p.id = any ($1::uuid[]) and cardinality(p.job_ids) > 1 and not p.is_repeatable
        and (select j.sealed_pack from sluice.jobs j where j.id = m.id) = p.id
        and (select x.state from sluice.parked_jobs x where x.job_id = m.id) = 'held'
      group by p.id`,
    [packIds],
  );
}
