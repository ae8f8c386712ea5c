/**
 * Retries jobs at a person's request: failed, cancelled, expired and held jobs become ready, or scheduled before their
 * `run_at`. They get new budgets and keep their position in the order. The numbers of calls and the epoch continue.
 *
 * Invariants:
 * - A job leaves `done_jobs` or `parked_jobs` only under its row's lock, which excludes retention and other retries.
 * - An unfinished job owns its key. If the key was forgotten, the job takes it again, or stays where it is.
 * - The job's lane exists and is open. If it was removed, it is created again.
 * - The age of the key counts from now on, unless the job has ended in doubt (`fn.keeps_key_age`). The
 *   claim then holds a job whose key the upstream may have forgotten, and a person decides.
 * - A job in doubt makes its lookup first. If that proves nothing, the job goes on as it would have without that lookup.
 *   With `lookOnly`, it is held instead, because no mark says that a person has asked for its call (`fn.last_call`).
 * - A job whose call was accepted polls again, unless its `base_url` is another, or the rules find no address for it.
 * - The job keeps the seal of its pack. The claim decides whether that can still be repeated (sql/claim/7-take/sealed-packs.sql).
 */

import { and, eq, isNull, sql } from 'drizzle-orm';
import { alias } from 'drizzle-orm/pg-core';
import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';
import { anyOf, orm } from '../../db/orm.ts';
import { doneJobs, jobs as jobsTable, idempotencyKeys as keys, parkedJobs } from '../../db/schema.ts';
import type { TransactionClient } from '../../db/transaction.ts';
import { fingerprint } from '../../engine/decisions/items/idempotency.ts';
import { ensureLaneGroups } from '../../engine/io/definitions/lane-groups.ts';
import { lockOrMakeLanes } from '../../engine/io/definitions/lanes.ts';
import { readDefinitions } from '../../engine/io/definitions/stored-definitions.ts';
import { findSearchable } from '../../engine/io/jobs/look-only.ts';
import { findLostOperations } from '../../engine/io/jobs/operation-addresses.ts';
import { findOvertaken, lockOrdersOf } from '../../engine/io/jobs/ordering-keys.ts';
import { inDecision } from '../../engine/io/jobs/person-decision.ts';
import { whyExcluded } from '../../engine/model/definitions/tenants.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { holdsBeforeCall } from '../../system/job-values.ts';
import { JsonReader } from '../../system/json/json-reader.ts';

/** The states from which a job can be retried. */
export type RetryableState = Extract<JobState, 'failed' | 'cancelled' | 'expired' | 'held'>;

export type RetryOutcome =
  | { readonly kind: 'retried'; readonly from: RetryableState }
  /** It is in none of the states asked for, or not the tenant's. */
  | { readonly kind: 'elsewhere' }
  /** A new key was asked for, but what a call under the old one did is not known. */
  | { readonly kind: 'outcome_unknown' }
  /** `lookOnly` was asked for, but no lookup can decide it. */
  | { readonly kind: 'no_lookup' }
  /** Its queue or its upstream is not defined any more. */
  | { readonly kind: 'undefined'; readonly queue: string; readonly upstream: string }
  /** Its upstream excludes the tenant. The job would only be held, after taking a turn from other tenants. */
  | { readonly kind: 'excluded'; readonly why: string }
  /** Its key was forgotten, and is another job's now. */
  | { readonly kind: 'key_taken' }
  /** Another job with its key and request may have done its work since (sql/jobs/reused-keys.sql). */
  | { readonly kind: 'repeated'; readonly by: string }
  /** A later job of its ordering key is claimed or may have had its effect. */
  | { readonly kind: 'overtaken' }
  /** Its request is gone. */
  | { readonly kind: 'erased' }
  /** Another job was submitted in its place. */
  | { readonly kind: 'replaced'; readonly by: string };

export interface RetryRequest {
  readonly tenant: string;
  readonly jobIds: readonly string[];
  readonly from: readonly RetryableState[];
  readonly freshKey: boolean;
  /** Sends a call only after a lookup has proven that its record is absent. */
  readonly lookOnly?: boolean | undefined;
  /** The retry is proven safe, so it is no decision to risk a double. A held pack then goes again as it was, or is held again. */
  readonly isProven?: boolean | undefined;
  /** A stored error allows the fresh key despite an unknown outcome, because a person has decided about this one job. */
  readonly escapesStoredError?: boolean;
  /** Whether jobs that a person has dismissed are sent again too. */
  readonly dismissed: boolean;
  readonly skipsRepeated?: boolean;
  /** Only finds the outcomes. */
  readonly dryRun?: boolean;
}

/** Retries the jobs and returns their outcomes in order. Pass at most a few hundred. */
export async function retryJobs(database: Database, request: RetryRequest): Promise<RetryOutcome[]> {
  return inDecision(database, async (client) => {
    const isOrdered = await lockOrdersOf(client, request.jobIds);
    const jobs = await lockJobs(client, request);
    const overtaken = isOrdered
      ? await findOvertaken(
          client,
          jobs.map(({ id }) => id),
        )
      : null;
    const outcomes = new Map<string, RetryOutcome>();
    // An erased job is dismissed. This reads after the lock, for which an erasure may have made the retry wait.
    const erased = request.dismissed ? await findErased(client, request.jobIds) : [];
    const repeated = await findRepeated(client, request.skipsRepeated ? jobs : []);
    const { freshKey, lookOnly = false, isProven = false } = request;
    const searchable = await findSearchable(client, lookOnly ? jobs.map(({ id }) => id) : []);
    const exclusions = await findExclusions(client, request.tenant, jobs);
    const clear = jobs.filter(({ id, upstream, reason, isUnknown, hasStoredError, replacedBy }) => {
      const needsOwnKey =
        (isUnknown || reason === 'outcome_unknown') && !(request.escapesStoredError && hasStoredError);
      if (exclusions.has(upstream)) outcomes.set(id, { kind: 'excluded', why: exclusions.get(upstream)! });
      if (freshKey && needsOwnKey) outcomes.set(id, { kind: 'outcome_unknown' });
      if (lookOnly && !searchable.has(id)) outcomes.set(id, { kind: 'no_lookup' });
      if (repeated.has(id)) outcomes.set(id, { kind: 'repeated', by: repeated.get(id)! });
      if (overtaken?.has(id)) outcomes.set(id, { kind: 'overtaken' });
      if (replacedBy !== null) outcomes.set(id, { kind: 'replaced', by: replacedBy });
      if (erased.includes(id)) outcomes.set(id, { kind: 'erased' });
      return !outcomes.has(id);
    });
    if (request.dryRun) await client.query('savepoint dry_run');
    const lanes = await lanesToReturnTo(client, request.tenant, clear, outcomes);
    if (request.dryRun) await client.query('rollback to savepoint dry_run');
    else if (lanes.size > 0) {
      const lost = Object.fromEntries(await findLostOperations(client, [...lanes.keys()]));
      if (Object.keys(lost).length > 0) await client.query(`select ${fn}.adopt_operations($1)`, [JSON.stringify(lost)]);
      const values = [[...lanes.keys()], [...lanes.values()], freshKey, lookOnly, isProven, holdsBeforeCall];
      await client.query(moveText, values, 'retry-jobs');
      if (isOrdered) await client.query(`select ${fn}.return_to_order($1::uuid[])`, [[...lanes.keys()]]);
    }
    for (const { id, state } of clear) if (lanes.has(id)) outcomes.set(id, { kind: 'retried', from: state });
    return request.jobIds.map((id): RetryOutcome => outcomes.get(id) ?? { kind: 'elsewhere' });
  });
}

export type ReturningJob = Pick<typeof jobsTable.$inferSelect, 'id' | 'queue' | 'upstream' | 'partitionKey'>;
type JobInGroup = ReturningJob & { readonly groupId: number };

/**
 * Gives locked jobs what an unfinished job needs: its key and its lane. Returns the lane of each job that has both.
 * @param outcomes gets the reason for each other job
 */
export async function lanesToReturnTo(
  client: TransactionClient,
  tenant: string,
  jobs: readonly ReturningJob[],
  outcomes: Map<string, RetryOutcome>,
): Promise<Map<string, number>> {
  const defined = await inDefinedGroups(client, jobs, outcomes);
  const going = defined.length === 0 ? [] : await withTheirKeys(client, tenant, defined, outcomes);
  const laneIds = await lockOrMakeLanes(client, tenant, going);
  return new Map(going.map(({ id }, at) => [id, laneIds[at]!]));
}

async function lockJobs(client: TransactionClient, { tenant, jobIds, from, dismissed, dryRun }: RetryRequest) {
  const lock = async (table: typeof doneJobs | typeof parkedJobs) => {
    // PostgreSQL refuses a name with a schema after `for update of`.
    const s = alias(table, 's');
    const { queue, upstream, partitionKey } = jobsTable;
    const replacedBy = sql<string | null>`${'replacedBy' in s ? s.replacedBy : sql`null`}`;
    const { jobId: id, reason } = s;
    const found = orm(client)
      .select({
        id,
        state: sql<RetryableState>`${s.state}`,
        reason,
        isUnknown: sql<boolean>`${sql.raw(fn)}.has_unknown_outcome(${id}, ${s.outcomeUnknown})`,
        hasStoredError: sql<boolean>`${sql.raw(fn)}.has_stored_error(${id})`,
        queue,
        upstream,
        partitionKey,
        replacedBy,
      })
      .from(s)
      .innerJoin(jobsTable, and(eq(jobsTable.id, s.jobId), eq(jobsTable.tenant, tenant)))
      .where(and(anyOf(s.jobId, jobIds), anyOf(s.state, from), dismissed ? undefined : isNull(s.dismissedAt)))
      .orderBy(s.jobId);
    return dryRun ? found : found.for('update', { of: s });
  };
  return [...(await lock(doneJobs)), ...(await lock(parkedJobs))];
}

/** Maps each job whose work another job may have done since to that job. */
async function findRepeated(
  client: TransactionClient,
  jobs: readonly { readonly id: string }[],
): Promise<Map<string, string>> {
  if (jobs.length === 0) return new Map();
  const rows = await client.query<{ id: string; other: string }>(
    `select id, other from unnest($1::uuid[]) id, ${fn}.repeated_by(id) other where other is not null`,
    [jobs.map(({ id }) => id)],
  );
  return new Map(rows.map(({ id, other }) => [id, other]));
}

/** Maps each upstream of these jobs that excludes the tenant to the reason. */
async function findExclusions(
  client: TransactionClient,
  tenant: string,
  jobs: readonly { readonly upstream: string }[],
): Promise<Map<string, string>> {
  const exclusions = new Map<string, string>();
  const names = [...new Set(jobs.map(({ upstream }) => upstream))];
  for (const [name, { tenants }] of await readDefinitions(client, 'upstreams', names)) {
    const why = whyExcluded(tenant, { name, tenants });
    if (why !== null) exclusions.set(name, why);
  }
  return exclusions;
}

async function findErased(client: TransactionClient, jobIds: readonly string[]): Promise<string[]> {
  return (await selectValue<string[] | null>(client, `${fn}.erased_among($1)`, [jobIds])) ?? [];
}

async function inDefinedGroups(
  client: TransactionClient,
  jobs: readonly ReturningJob[],
  outcomes: Map<string, RetryOutcome>,
): Promise<JobInGroup[]> {
  if (jobs.length === 0) return [];
  const pairs = new Map(jobs.map(({ queue, upstream }) => [`${queue}/${upstream}`, { queue, upstream }]));
  const ids = await ensureLaneGroups(client, [...pairs.values()]);
  const groups = new Map([...pairs.keys()].map((name, index) => [name, ids[index] ?? null]));
  return jobs.flatMap((job) => {
    const { queue, upstream } = job;
    const groupId = groups.get(`${queue}/${upstream}`) ?? null;
    if (groupId !== null) return [{ ...job, groupId }];
    outcomes.set(job.id, { kind: 'undefined', queue, upstream });
    return [];
  });
}

/** Returns the jobs that still own their key or could take it again. */
async function withTheirKeys(
  client: TransactionClient,
  tenant: string,
  jobs: readonly JobInGroup[],
  outcomes: Map<string, RetryOutcome>,
): Promise<JobInGroup[]> {
  const { id, idempotencyKey } = jobsTable;
  // A subquery of one value, because NOT EXISTS becomes a join, which can read all keys of the tenant.
  const jobOfKey = orm(client)
    .select({ jobId: keys.jobId })
    .from(keys)
    .where(and(eq(keys.tenant, tenant), eq(keys.key, idempotencyKey)));
  const ids = jobs.map((job) => job.id);
  const forgotten = await orm(client, 'find-forgotten-keys')
    .select()
    .from(jobsTable)
    .where(and(anyOf(id, ids), sql`${jobOfKey} is distinct from ${id}`))
    .orderBy(idempotencyKey);
  if (forgotten.length === 0) return [...jobs];
  const wanted = forgotten.map((row) => ({
    id: row.id,
    key: row.idempotencyKey,
    batch: row.batchId,
    ...fingerprintOf(row),
  }));
  const refused = await client.query<{ id: string }>(
    `with wanted as (select * from json_to_recordset($2) w (id uuid, key text, batch uuid, print text, exact boolean)),
     taken as (
       insert into sluice.idempotency_keys (tenant, key, fingerprint, job_id, exact_numbers)
       select $1, key, decode(print, 'hex'), id, exact from wanted on conflict (tenant, key) do nothing returning job_id),
     marked as (
       update sluice.batches b set keys_gone = false
        where b.id = any (array(select batch from wanted where id in (table taken))) returning b.id)
     select id from wanted where id not in (table taken) or batch not in (table marked)`,
    [tenant, JSON.stringify(wanted)],
  );
  for (const row of refused) outcomes.set(row.id, { kind: 'key_taken' });
  return jobs.filter(({ id }) => !outcomes.has(id));
}

/**
 * `exact`: a number of the body loses digits as a double. Without one, the job may be from a release that rounded its numbers,
 * so its key must also match the rounded fingerprint (`earlier-keys.ts`).
 */
function fingerprintOf(row: typeof jobsTable.$inferSelect): { readonly print: string; readonly exact: boolean } {
  const { upstream, method, path, body } = row;
  const value: unknown = body === null ? null : JSON.parse(body);
  const ofText = row.bodyIsBase64 ? { base64: value as string } : { text: value as string };
  const exact = body !== null && new JsonReader(body).written(value).rounding !== 'none';
  const print = fingerprint({
    upstream,
    method,
    path,
    headers: row.headers === null ? null : (JSON.parse(row.headers) as Record<string, string>),
    body: body === null ? null : row.bodyIsText ? ofText : { json: value },
    exactBody: exact ? body : undefined,
  });
  return { print, exact };
}

/**
 * A retry removes an `expires_at` that has passed. `sent_at`: the job makes a lookup first, for a call of this time.
 * `resumes`: it was waiting for that lookup when it ended. No person has then decided about its call.
 * `is_noted`: such a job keeps its `outcome_unknown` as it was, because one search can end the doubt about a 503.
 * `is_unknown` is about the key that the job goes on with, so a fresh key ($3) has no such call.
 * `look_only` ($4) also takes a job out of its sealed pack, and removes the marks of an earlier retry.
 * `was_held`: it was held for a decision about its call. The retry of a job with one of the reasons $6 is no such decision.
 * `repeats_pack`: a proven retry ($5) of a held pack needs no lookup, and leaves no mark of a decision.
 */
const moveText = `
  with clock as materialized (select ${fn}.at_us(${fn}.clock_us()) as now),
  asked as materialized (select * from unnest($1::uuid[], $2::bigint[]) u (job_id, lane_id)),
  ended as (
    delete from sluice.done_jobs d using asked a where d.job_id = a.job_id
    returning d.job_id, a.lane_id, d.epoch, d.calls, d.first_sent_at, d.outcome_unknown, d.reason, false as was_held),
  held as (
    delete from sluice.parked_jobs p using asked a where p.job_id = a.job_id
    returning p.job_id, a.lane_id, p.epoch, p.calls, p.first_sent_at, p.outcome_unknown, p.reason,
              p.reason = any ($6::text[]) is not true as was_held),
  gone as materialized (
    select x.job_id, x.lane_id, x.epoch, x.calls, x.first_sent_at, known.polls, lookup.sent_at,
           plan.is_unknown, plan.resumes, x.was_held or not (plan.is_unknown or plan.resumes) as renewed,
           not known.repeats_pack and (x.was_held or not (plan.keeps_key_age or plan.resumes)) as restarts_key_age,
           x.outcome_unknown and not $3 or plan.is_unknown and not plan.resumes as is_noted
      from (select * from ended union all select * from held) x
     cross join lateral (
       select j as job, ${fn}.own_doubt(j.id, x.outcome_unknown) as doubt, j.inherited_doubt_at as inherited_at,
              ${fn}.retry_polls(j, x.reason) as polls,
              $5 and not $4 and x.was_held and j.sealed_pack is not null as repeats_pack,
              j.asks_first and x.first_sent_at is not null as was_asking
         from sluice.jobs j where j.id = x.job_id offset 0) known
      left join lateral (
       select s.sent_at
         from (select coalesce(x.first_sent_at, ${fn}.last_doubt_at(x.job_id), known.inherited_at) as sent_at
                where not known.polls and not known.repeats_pack
                  and (known.was_asking or known.doubt is not null or known.inherited_at is not null)
               offset 0) s
        where $4 or ${fn}.may_look_up(known.job, s.sent_at)) lookup on true
     cross join lateral (
       select not $3 and known.doubt is not null and ${fn}.has_unknown_outcome(x.job_id, x.outcome_unknown) as is_unknown,
              not $3 and known.doubt is not null
                and ${fn}.keeps_key_age(known.job, x.outcome_unknown, x.first_sent_at, (select now from clock)) as keeps_key_age,
              known.was_asking and lookup.sent_at is not null as resumes offset 0) plan),
  job as (
    update sluice.jobs j
       set lane_id = g.lane_id, retried_at = c.now,
           key_age_from = case when $4 then null when g.restarts_key_age then c.now else j.key_age_from end,
           fresh_keys = j.fresh_keys + case when $3 then 1 else 0 end,
           pack_cap = case when g.renewed and g.is_unknown then j.pack_cap end,
           operation = case when g.polls then j.operation end,
           asks_first = g.polls or g.sent_at is not null, last_lookup_since = null,
           call_asked_at = case when $4 then null
                                when g.sent_at is not null and not g.resumes and ${fn}.seal_without_pack(j.id, g.calls) is null
                                then c.now else j.call_asked_at end,
           sealed_pack = case when not $3 and not g.polls and g.sent_at is null then coalesce(
             j.sealed_pack, case when not g.renewed then ${fn}.seal_without_pack(j.id, g.calls) end) end,
           expires_at = case when j.expires_at > c.now then j.expires_at end
      from gone g cross join clock c
     where j.id = g.job_id
    returning j.id, j.lane_id, j.run_at > c.now as later,
              ${fn}.new_waiting_job(job_id => j.id, lane_id => j.lane_id, rank => j.rank, seq => j.seq, cost => j.cost,
                expires_at => case when not g.polls then j.expires_at end,
                eligible_at => greatest(j.run_at, c.now), epoch => g.epoch, calls => g.calls,
                first_sent_at => coalesce(g.sent_at, case when not $3 then g.first_sent_at end),
                outcome_unknown => g.is_noted) as waiting)
  select ${fn}.make_ready(array_agg(j.waiting) filter (where j.later is not true)),
         ${fn}.park(array_agg(j.waiting) filter (where j.later)), ${fn}.wake_lanes(array_agg(distinct j.lane_id)),
         ${fn}.note_change('jobs_retried', array_agg(j.id))
    from job j`;
