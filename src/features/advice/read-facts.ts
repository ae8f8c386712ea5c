/** Reads the facts from which `next-step.ts` chooses. The SQL functions are in sql/reports/advice.sql. */
import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';
import type { Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { longestWorkMs } from '../../engine/decisions/outcome/lookups/found-record.ts';
import { findLookup } from '../../engine/decisions/outcome/lookups/lookup.ts';
import { readDefinitions } from '../../engine/io/definitions/stored-definitions.ts';
import {
  hasUnknownOutcomeOfRows,
  inDoubtOfRows,
  inheritsDoubtOfRows,
  jobRows,
  reasonOfRows,
  stateOfRows,
} from '../../engine/io/jobs/job-state.ts';
import { findSearchable } from '../../engine/io/jobs/look-only.ts';
import type { Upstream } from '../../engine/model/definitions/definitions.ts';
import type { Rule } from '../../engine/model/definitions/rule.ts';
import type { JobRequest } from '../../engine/model/jobs/job.ts';
import { findChangedByJudgement } from '../judgement/judge-responses.ts';
import type { JobFacts } from './job-facts.ts';
import type { Example } from './titles.ts';

/** Failures with one cause (`fn.largest_failure_groups`). */
export interface Group {
  /** Its oldest job, or an earlier one of that job's order. A step for a later one could overtake it. */
  readonly firstId: string;
  readonly jobs: number;
  readonly inDoubt: number;
  /** The oldest job of each kind that may have had an effect, the oldest first. If their repeats are safe, all repeats are. */
  readonly doubts: readonly string[];
  /** The failures that may be in doubt, and that a job of the group would overtake. */
  readonly earlier: readonly string[];
  /** The first failure of an order in which a retry of this group would overtake a job of another group. */
  readonly head: string | null;
  /** Even a retry of all the groups would overtake a failure, such as one of another batch. */
  readonly followsOutsider?: boolean;
  /** The first failure of an order in which a job of this group is passed. */
  readonly passed: string | null;
  readonly hasFifo?: boolean;
  /** null: all its jobs are of one kind. */
  readonly kinds?: readonly Kind[] | null;
}

/** The jobs of a group whose calls went alike (`fn.kind_of_doubt`). */
export interface Kind {
  /** The oldest. If its repeat is safe, all repeats are. */
  readonly id: string;
  readonly jobs: number;
  readonly hadNoEffect: boolean;
  /** The jobs with an ordering key or a FIFO queue. null: none. */
  readonly ordered: readonly string[] | null;
}

const factsText = `
  select asked.id as "jobId", job.batch_id as "batchId", job.idempotency_key as key, ${stateOfRows} as state,
         ${reasonOfRows} as reason, coalesce(done.status, call.status) as status,
         coalesce(done.message, call.message, call.error) as message,
         (select e.message from ${fn}.failure_example(job.id, job.id) e) as "groupMessage",
         (select q.error from sluice.reconciliations q
           where q.job_id = job.id and q.epoch > call.epoch order by q.epoch desc limit 1) as "questionError",
         case when done.reason = 'rejected_by_upstream' or call.rule is not null then ${fn}.plain_refusal(job.id) end as refusal,
         case when job.erased_at is not null then 'erased'
              when coalesce(done.dismissed_at, parked.dismissed_at) is not null then 'dismissed'
              when asked.id in (select o.job_id from ${fn}.overtaken($1) o) then 'overtaken'
              when mark.is_cancelled_alone then 'cancelled' end as closed,
         (select json_build_object('jobId', l.job_id, 'batchId', l.batch_id, 'result', l.result)
            from ${fn}.last_replacement(asked.id) l) as last,
         (select k.job_id from sluice.idempotency_keys k
           where k.tenant = job.tenant and k.key = job.idempotency_key) as "keyOwner",
         mark.repeated_by as "repeatedBy", ${inDoubtOfRows} as "isInDoubt",
         (${hasUnknownOutcomeOfRows} or parked.reason = 'outcome_unknown') is true as "hasUnknownOutcome",
         ${fn}.has_stored_error(job.id) as "hasStoredError",
         ((call.ended_at >= job.retried_at or job.operation is not null)
           and call.status = (select a.status from sluice.attempts a
                               where a.job_id = job.id and a.ended_at <= job.retried_at
                               order by a.number desc limit 1)) is true as "hasFailedAgain",
         (call.ended_at >= job.retried_at and ${stateOfRows} in ('failed', 'held')) is true as "hasFailedRetry",
         (select ${fn}.risky_status(x, call.status) from sluice.jobs x
           where x.id = job.id and call.number > 1) as "repeatedStatus", job.method,
         case when done.reason = 'throttled_too_long' then ${fn}.throttled_alone_since(job.id) end
           is not null as "isThrottledAlone",
         ${fn}.unreached_detail(job.id) ? 'is_unreached' as "isUnreached",
         job.fresh_keys > 0 as "hadFreshKey", job.retried_at is not null as "wasRetried", job.tenant, job.upstream,
         api.name is not null and queue.name is not null as "isDefined",
         api.definition ->> 'idempotency_header' as "idempotencyHeader",
         api.definition ? 'lookups' and not ${fn}.is_left_undecided(job.id, api.lookups_changed_at) as "mayLookUp",
         exists (select from sluice.reconciliations q
                  where q.job_id = job.id and q.verdict = 'absent' and q.at > job.retried_at) as "hasFailedAfterAbsence",
         exists (select from sluice.reconciliations q
                  where q.job_id = job.id and q.verdict = 'unclear' and job.retried_at is not null
                    and q.started_at > greatest(job.retried_at, api.lookups_changed_at)) as "hasFailedAfterUnclear",
         call.status is not null and api.updated_at > call.started_at as "hasNewDefinition",
         job.sealed_pack is not null and ${fn}.is_pack_held_whole(job.id) as "isPackWhole",
         job.method = 'POST' and not api.definition ? 'lookups' as "lacksLookups",
         queue.definition ->> 'ordering' = 'fifo' as "isFifo",
         ${inheritsDoubtOfRows} and not ${fn}.has_unrefused_call(job.id) as "isUnappliedCorrection",
         ${fn}.named_call(job.id, $3) as call, ${fn}.replaced_calls(job.id) as "replacedCalls",
         -- A deleted queue may have been a FIFO queue.
         queue.name is null and job.ordering_key is null or asked.id in (select ${fn}.passed_jobs($2)) as "isPassed"
    from unnest((select $1::uuid[])) asked (id) ${jobRows('asked.id')}
    left join sluice.upstreams api on api.name = job.upstream
    left join sluice.queues queue on queue.name = job.queue
    left join lateral ${fn}.failure_marks(job.id, job.batch_id, job.retried_at, done.state, done.ended_at) mark on true
    left join lateral (select * from sluice.attempts a where a.job_id = job.id order by a.number desc limit 1) call on true`;

interface Row extends Omit<JobFacts, 'proof' | 'isSearchable' | 'succeedsIfJudged'> {
  readonly mayLookUp: boolean | null;
  readonly hasNewDefinition: boolean | null;
  readonly isPackWhole: boolean;
}

type CalledJob = JobRequest & { readonly jobId: string; readonly upstream: string; readonly calledAt: Date };

/** As long as a job waits at a 409 for its earlier call. */
const defaultAbsentAfterSeconds = 600;

const callsText = `
  select job.id as "jobId", job.upstream, job.method, job.path, job.body_is_text as "bodyIsText",
         case when api.definition ? 'lookups' then job.body end as body,
         coalesce(${fn}.last_possible_effect_at(job.id), job.created_at) as "calledAt"
    from unnest($1::uuid[]) asked (id)
   cross join lateral (select * from sluice.jobs x where x.id = asked.id offset 0) job
    left join sluice.upstreams api on api.name = job.upstream`;

/**
 * By id, for jobs of one tenant. A deleted job has only `jobId` and `last`.
 * @param batchId the batch whose labels the reader knows
 * @param heads only these jobs get `isPassed`. For the others, their groups say it
 */
export async function readFacts(
  database: Database,
  batchId: string | null,
  jobIds: readonly string[],
  heads: readonly string[],
  proofs: ReadonlyMap<string, Proof>,
): Promise<Map<string, JobFacts>> {
  const rows = await database.query<Row>(
    factsText,
    [[...new Set(jobIds)], heads.length === 0 ? null : heads, batchId],
    'read-advice-facts',
  );
  const searchable = await findSearchable(database, idsOf(rows.filter((row) => row.isInDoubt && row.mayLookUp)));
  const judgements = await tryJudgements(
    database,
    rows.filter(({ state }) => state === 'failed' || state === 'held'),
  );
  const mayHaveRecord = rows.filter(({ jobId, isInDoubt }) => isInDoubt || proofs.get(jobId)?.is !== 'no_effect');
  const searchTimes = await readSearchTimes(database, idsOf(mayHaveRecord));
  const facts = new Map<string, JobFacts>();
  for (const row of rows) {
    const proof = proofs.get(row.jobId) ?? null;
    facts.set(row.jobId, {
      ...row,
      proof: proof?.is === 'same_pack' && !row.isPackWhole ? null : proof,
      isSearchable: searchable.has(row.jobId),
      searchAfter: searchTimes.get(row.jobId),
      succeedsIfJudged: judgements.get(row.jobId) ?? null,
    });
  }
  return facts;
}

/** Asks the code of the judgement itself, so that no judgement is advised that would change nothing. */
async function tryJudgements(
  database: Database,
  rows: readonly Row[],
): Promise<Map<string, JobFacts['succeedsIfJudged']>> {
  const found = new Map<string, JobFacts['succeedsIfJudged']>();
  const tenant = rows[0]?.tenant ?? '';
  const omitted = idsOf(rows.filter(({ state, status }) => state === 'failed' && status !== null && status < 300));
  for (const id of await findChangedByJudgement(database, tenant, omitted, () => ({ success_statuses: null })))
    found.set(id, 'once_listed');
  const redefined = idsOf(rows.filter(({ hasNewDefinition }) => hasNewDefinition));
  for (const id of await findChangedByJudgement(database, tenant, redefined)) found.set(id, 'now');
  return found;
}

export function idsOf(rows: readonly Pick<Row, 'jobId'>[]): string[] {
  return rows.map(({ jobId }) => jobId);
}

/** `jobId` is its example, which the other fields describe. */
export interface DescribedGroup extends Example, Pick<Group, 'jobs'> {
  /** Opaque, and the same in each poll (`fn.cause_text`). */
  readonly cause: string;
  readonly jobId: string;
  readonly upstream: string;
  /** Its jobs that may have an ordering key or a FIFO queue. */
  readonly orderedIds: readonly string[] | null;
}

/** A poll advises on no more causes than these, so that its cost is bounded. */
export const maxCauses = 20;

/** The groups of these jobs of one tenant, in the order of their acceptance. At most one more than `maxCauses`. */
export async function readGroupsOf(database: Database, jobIds: readonly string[]): Promise<(Group & DescribedGroup)[]> {
  const rows = await database.query<DescribedGroup & { facts: Group }>(
    `select g.*, e.* from ${fn}.largest_failure_groups(
       (select j.tenant from sluice.jobs j where j.id = ($1::uuid[])[1]) collate "default", null, $2, $1) g,
       ${fn}.failure_example(g."jobId", g."newestId") e
      order by (g.facts ->> 'firstId')::uuid`,
    [jobIds, maxCauses + 1],
  );
  return rows.map(({ facts, ...group }) => ({ ...group, ...facts }));
}

/** @param states those in which the batch has jobs */
export function sampleFailures(
  database: Database,
  batchId: string,
  states: readonly string[],
): Promise<DescribedGroup[]> {
  return database.query(
    `select g.*, e.* from unnest($2::text[]) s (state), ${fn}.sampled_failures($1, s.state) g,
            ${fn}.failure_example(g."jobId", g."jobId") e`,
    [batchId, states],
  );
}

export async function findFailuresOfBatch(database: Database, batchId: string, max: number): Promise<string[]> {
  return selectValue(database, `${fn}.first_failures($1, $2)`, [batchId, max]);
}

export async function findFreeInOrder(database: Database, jobIds: readonly string[]): Promise<string[]> {
  if (jobIds.length === 0) return [];
  return selectValue(database, `${fn}.free_in_order($1)`, [jobIds]);
}

/** A row of `fn.closed_jobs`. */
export interface ClosedJobs {
  readonly kind: 'held' | 'replaced' | 'dismissed' | 'not_sent' | 'deleted';
  readonly ids: readonly string[];
}

/** @param maxRead how many jobs it may examine. null: all */
export function findClosedJobs(database: Database, batchId: string, max: number, maxRead: number | null) {
  return database.query<ClosedJobs>(`select * from ${fn}.closed_jobs($1, $2, $3)`, [batchId, max, maxRead]);
}

export async function findSuspectExamples(database: Database, batchId: string, max: number): Promise<string[]> {
  return selectValue(database, `${fn}.suspect_examples($1, $2)`, [batchId, max]);
}

/** Items in conflict, by the present state of the job that has their key, or of its last replacement. */
export type FirstJobs = Readonly<Record<'items' | 'succeeded' | 'inDoubt', number>>;

const mayHaveActed = `${inDoubtOfRows} or done.state <> 'succeeded' and ${fn}.has_unrefused_call(job.id)`;

export async function countFirstJobs(database: Database, batchId: string, conflicts: number): Promise<FirstJobs> {
  const [row] = await database.query<FirstJobs>(
    `select count(*)::int as items, count(*) filter (where ${mayHaveActed})::int as "inDoubt",
            count(*) filter (where coalesce(done.state, (select r.state from sluice.receipts r where r.job_id = last.job_id))
                                   = 'succeeded')::int as succeeded
       from (select x.job_id from sluice.stored_items x where x.batch_id = $1 and x.verdict = 'conflict'
              order by x.index limit $2) i
       cross join lateral ${fn}.last_replacement(i.job_id) last
       ${jobRows('last.job_id')}`,
    [batchId, conflicts],
  );
  return row!;
}

/** A row of `fn.refused_groups`. */
export interface RefusedRow {
  readonly verdict: 'rejected' | 'conflict';
  readonly items: number;
  readonly index: number;
  readonly idempotency_key: string | null;
  readonly label: string | null;
  readonly errors: string | null;
  /** How many of its rejected items have been accepted since, under their keys. */
  readonly resubmitted: number;
  /** The first errors of all its items have the same message. */
  readonly has_one_message: boolean;
}

export function groupRefused(database: Database, batchId: string, items: number, max: number): Promise<RefusedRow[]> {
  return database.query(`select * from ${fn}.refused_groups($1, $2, $3)`, [batchId, items, max]);
}

/** A row of `fn.suspect_groups`. */
export interface Suspects {
  readonly upstream: string;
  readonly job_id: string;
  /** Of `job_id`. */
  readonly batchId: string;
  readonly rule: Rule;
  readonly rules_at: string | null;
  /** The definition has such a rule by now. */
  readonly hasRule: boolean;
}

/** The groups of the batch's first suspects, the largest first. */
export function sampleSuspects(database: Database, batchId: string, max: number) {
  return database.query<Suspects & { jobs: number; status: number; message: string | null }>(
    `select g.*, $1 as "batchId", g.decided is not null as "hasRule"
       from ${fn}.suspect_groups(null, $1::uuid, '-infinity', $2, $2) g`,
    [batchId, max],
  );
}

/**
 * From when a search by hand proves that a record is absent. An API can still store it after its call has timed out.
 * Returns ISO times, by the job's id.
 */
async function readSearchTimes(database: Database, jobIds: readonly string[]): Promise<Map<string, string>> {
  if (jobIds.length === 0) return new Map();
  const jobs = await database.query<CalledJob>(callsText, [jobIds]);
  const upstreams = await readDefinitions(database, 'upstreams', [...new Set(jobs.map(({ upstream }) => upstream))]);
  return new Map(jobs.map((job) => [job.jobId, searchAfter(job, upstreams.get(job.upstream))]));
}

/** @param upstream undefined: it is deleted */
function searchAfter(job: CalledJob, upstream: Upstream | undefined): string {
  const seconds = findLookup(job, upstream ?? {})?.entry.absent_after_s ?? defaultAbsentAfterSeconds;
  const waitMs = Math.max(seconds * 1000, upstream === undefined ? 0 : longestWorkMs(upstream));
  return new Date(job.calledAt.getTime() + waitMs).toISOString();
}
