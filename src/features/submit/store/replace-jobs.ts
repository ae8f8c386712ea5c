/**
 * Items with `replaces`. Each takes the place of an earlier job of the tenant, which is never sent again (sql/actions/replace.sql).
 *
 * The earlier job is locked before the item gets its verdict, and ends in the same transaction that accepts the item. So
 * exactly one of the two is sent. Jobs are locked before keys and lanes, like in a retry.
 */

import type { Queryable } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import type { SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import { inDoubtOfRows, jobRows, stateOfRows } from '../../../engine/io/jobs/job-state.ts';
import type { JobState } from '../../../engine/model/jobs/job.ts';
import { askForEffect } from '../../../system/effect-question.ts';
import type { Issue } from '../../../system/errors.ts';
import type { BatchRow } from './batch-rows.ts';

interface ReplacedJob {
  readonly key: string;
  readonly jobId: string;
  /** null: its rows are deleted. */
  readonly state: JobState | null;
  /** The job that has replaced it, or null. */
  readonly replacedBy: string | null;
  /** A later job of its ordering key is claimed or may have had its effect. */
  readonly isOvertaken: boolean;
}

/** The latest kept job of a key that has expired. */
interface FormerJob extends ReplacedJob {
  readonly isInDoubt: boolean;
}

export interface Replacements {
  /** Whether any item has `replaces`. */
  readonly replaces: boolean;
  /** With an error for each item that cannot replace its job. */
  readonly items: readonly SubmittedItem[];
  /** The jobs to replace that were stored before this batch, by key. */
  readonly stored: ReadonlyMap<string, ReplacedJob>;
}

/** Locks the jobs to replace. @param indexes of the items in their batches, for pointers */
export async function lockReplaced(
  client: TransactionClient,
  tenant: string,
  items: readonly SubmittedItem[],
  indexes: readonly number[],
): Promise<Replacements> {
  const keys = new Set(items.map(({ job }) => job?.replaces).filter((key) => key != null));
  if (keys.size === 0) return { replaces: false, items, stored: new Map() };
  const jobs = await client.query<ReplacedJob>(
    `select * from ${fn}.lock_replaced($1, $2::text[])`,
    [tenant, [...keys]],
    'lock-replaced',
  );
  const stored = new Map(jobs.map((job) => [job.key, job]));
  const unknownKeys = [...keys].filter((key) => !stored.has(key));
  const former = await readFormerJobs(client, tenant, unknownKeys);
  // The keys of the items so far, and for each replaced key, the key of the item that replaces it.
  const earlier = new Set<string>();
  const replacedBy = new Map<string, string>();
  const refusalOf = (key: string, newKey: string): string | null => {
    if ((replacedBy.get(key) ?? newKey) !== newKey) return `another item of this batch replaces ${key} already`;
    if (stored.has(key)) return whyNot(stored.get(key)!);
    if (earlier.has(key)) return null;
    if (former.has(key))
      return `the key ${key} has expired (SLUICE_KEY_RETENTION_DAYS); ${adviseOnFormer(former.get(key)!)}`;
    return `no job with the key ${key} is known. If that key has expired, check at the API whether its call has taken effect, and leave out "replaces" only if it has not`;
  };
  return {
    replaces: true,
    stored,
    items: items.map((item, at) => {
      const { job, issues } = item;
      if (job === null || issues.length > 0) return item;
      const key = job.replaces;
      const message = key === null ? null : refusalOf(key, job.key);
      if (message !== null) return { ...item, issues: [cannotReplace(indexes[at]!, message)] };
      earlier.add(job.key);
      if (key !== null) replacedBy.set(key, job.key);
      return item;
    }),
  };
}

/** Index used: former_keys_pkey. */
async function readFormerJobs(client: Queryable, tenant: string, keys: string[]): Promise<Map<string, FormerJob>> {
  if (keys.length === 0) return new Map();
  const jobs = await client.query<FormerJob>(
    `select u.key, f.job_id as "jobId", ${stateOfRows} as state, done.replaced_by as "replacedBy",
            exists (select from ${fn}.overtaken(array[f.job_id])) as "isOvertaken", ${inDoubtOfRows} as "isInDoubt"
       from unnest($2::text[]) u (key)
      cross join lateral (select x.job_id from sluice.former_keys x where x.tenant = $1 and x.key = u.key
                           order by x.job_id desc limit 1) f
      ${jobRows('f.job_id')}`,
    [tenant, keys],
  );
  return new Map(jobs.map((job) => [job.key, job]));
}

/** The dismissal keeps a later redrive from sending the old request too. */
function adviseOnFormer(job: FormerJob): string {
  if (job.state === 'succeeded') return `the job ${job.jobId} has succeeded, so a new item would be a second call`;
  const finding = job.isInDoubt
    ? `its job is in doubt. ${askForEffect()} If the call had no effect,`
    : 'its job has not succeeded, so';
  const dismissal = `Dismiss the old job: POST /v1/jobs/${job.jobId}/dismiss`;
  return whyNot(job) ?? `${finding} submit the item without "replaces", then poll and test the new batch. ${dismissal}`;
}

/** null: the job can be replaced. */
function whyNot(job: ReplacedJob): string | null {
  const { jobId, state, replacedBy } = job;
  if (replacedBy !== null) return `the job ${jobId} was replaced by the job ${replacedBy} already; replace that one`;
  if (state === 'running') return `the job ${jobId} is running; try again when it has ended`;
  if (state === 'succeeded') return `the job ${jobId} has succeeded`;
  if (job.isOvertaken)
    return `the job ${jobId} is overtaken by a later job of its ordering key; submit the current value without "replaces"`;
  return state === null ? `the job ${jobId} has been deleted after its retention` : null;
}

function cannotReplace(index: number, message: string): Issue {
  return { pointer: `/items/${index}/replaces`, code: 'cannot_replace', message };
}

/**
 * Replaces the jobs after the items were stored, and opens the lanes of the items. A duplicate replaces too, because its job
 * is the corrected one. Returns the ids of new jobs that are held, because the earlier call may have had its effect.
 */
export async function replaceJobs(
  client: TransactionClient,
  { items, stored }: Replacements,
  verdicts: readonly BatchRow[],
  laneIds: ReadonlyArray<number | null>,
): Promise<ReadonlySet<string>> {
  const jobOf = new Map<string | null, string>();
  const pairs: Array<readonly [earlier: string, by: string]> = [];
  items.forEach(({ key, job, issues }, at) => {
    const { verdict, jobId } = verdicts[at]!;
    if (jobId === null || (verdict !== 'accepted' && verdict !== 'duplicate')) return;
    const replaces = job?.replaces ?? null;
    if (replaces !== null && issues.length === 0)
      pairs.push([stored.get(replaces)?.jobId ?? jobOf.get(replaces)!, jobId]);
    jobOf.set(key, jobId);
  });
  const lanes = new Set(laneIds.filter((id) => id !== null));
  const held = await selectValue<string[]>(
    client,
    `${fn}.replace_jobs($1::uuid[], $2::uuid[], $3::bigint[])`,
    [pairs.map(([earlier]) => earlier), pairs.map(([, by]) => by), [...lanes]],
    'replace-jobs',
  );
  return new Set(held);
}
