/**
 * Finds out whether a person's retry of a job could make the API act twice.
 *
 * For example, a POST has timed out. Its retry is safe if it carries the same idempotency key, and the API still
 * remembers that key. This file reads such facts about each job's earlier calls, and `repeat-proof.ts` judges them. A
 * `Proof` is the reason why a retry is safe. The last two functions find such jobs within ordering keys, and the later
 * jobs behind them.
 */
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import {
  allowsRepeat,
  type EarlierCalls,
  type Proof,
  proveRepeat,
} from '../../decisions/outcome/doubts/repeat-proof.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { readDefinitions } from '../definitions/stored-definitions.ts';
import { hasUnknownOutcomeOfRows, inDoubtOfRows, inheritsDoubtOfRows, jobRows, retryPollsOfRows } from './job-state.ts';
import { findLostOperations } from './operation-addresses.ts';

/** For each job whose retry is safe, the reason, by the job's id. The other jobs are left out. */
export async function proveRepeats(database: Database, jobIds: readonly string[]): Promise<Map<string, Proof>> {
  const proofs = new Map<string, Proof>();
  for (const { job, upstream } of await readEarlierCalls(database, jobIds, unrefusedText)) {
    const proof = proveRepeat(job, upstream);
    if (proof !== null) proofs.set(job.jobId, proof);
  }
  return proofs;
}

/**
 * The jobs in doubt whose retry could make the API act twice.
 * @param freshKey the retry sends new idempotency keys
 */
export async function findUnsafeRepeats(
  database: Database,
  jobIds: readonly string[],
  freshKey: boolean,
): Promise<string[]> {
  return (await readEarlierCalls(database, jobIds, undecidedText))
    .filter(({ job, upstream }) => upstream !== undefined && !job.retryPolls && !allowsRepeat(job, upstream, freshKey))
    .map(({ job }) => job.jobId);
}

type Row = EarlierCalls & { readonly jobId: string; readonly upstream: string };

async function readEarlierCalls(
  database: Database,
  jobIds: readonly string[],
  { text, name }: Statement,
): Promise<Array<{ job: Row; upstream: Upstream | undefined }>> {
  const rows = jobIds.length === 0 ? [] : await database.query<Row>(text, [jobIds], name);
  const upstreams = await readDefinitions(database, 'upstreams', [...new Set(rows.map(({ upstream }) => upstream))]);
  const doubts = rows.flatMap(({ jobId, isInDoubt }) => (isInDoubt ? jobId : []));
  // If the API has accepted a job's call and the current rules find its status URL, the retry only polls that URL.
  const polling = doubts.length === 0 ? new Map() : await findLostOperations(database, doubts);
  return rows.map((row) => ({
    job: { ...row, retryPolls: row.retryPolls || polling.has(row.jobId) },
    upstream: upstreams.get(row.upstream),
  }));
}

interface Statement {
  readonly text: string;
  readonly name: string;
}

/**
 * A special case of `hasOtherKey`. A person's retry with `look_only` asks only for a search for the record, but can
 * also give the job a new idempotency key. This recognises it: the key is new (`fresh_keys`), the first call is older
 * than the retry, and `key_age_from`, which all other retries set, is missing.
 */
const tookKeyBeforeLookup = '(job.fresh_keys > 0 and job.key_age_from is null and call.first_at < job.retried_at)';

/** Reads all calls except those that the API has surely refused or never got. */
const unrefusedText = selectEarlierCalls('unrefused_calls', 'job.id is not null');
/** Reads only jobs in doubt, and only their calls without a clear outcome, such as a timeout or a 502. */
const undecidedText = selectEarlierCalls('undecided_calls', 'own.is_in_doubt');

/**
 * Builds the query for one row of facts per job. `EarlierCalls` explains each column. In the query, `own` says whether
 * the job is in doubt or replaces a job in doubt, and `call` sums up its attempts. A sealed job can only be repeated in
 * its own pack.
 * @param calls the SQL function that picks the attempts
 */
function selectEarlierCalls(calls: string, condition: string): Statement {
  const text = `
    select job.id as "jobId", job.upstream, job.method, job.supersede,
           job.path, case when job.method = 'PUT' then job.body end as body, job.body_is_text as "bodyIsText",
           own.is_in_doubt as "isInDoubt", call.count > 0 as "hasCalls", ${retryPollsOfRows} as "retryPolls",
           call.first_at as "firstSentAt", ${fn}.age_ms(call.first_at, ${fn}.at_us(${fn}.clock_us())) as "firstSentAgeMs",
           case when parked.state = 'held' then coalesce(parked.reason, '') end as "heldFor",
           call.is_held is true as "wasHeldByRule", job.operation is not null or call.is_accepted is true as "wasAccepted",
           own.replaces or (own.is_in_doubt and ${fn}.has_moved(job.upstream, job.lane_id, call.first_at))
             or ${tookKeyBeforeLookup} as "hasOtherKey",
           case when call.is_repeatable then ${fn}.has_repeatable_entry(job.id) end as "isEntryRepeatable",
           call.count > 0 and not own.replaces and (job.fresh_keys = 0 or call.first_at >= job.retried_at)
             and ${fn}.has_same_target(job.id, call.first_at) as "isUnchanged",
           call.is_repeatable as "isPackRepeatable", coalesce(call.unexplained, '{}') as unexplained,
           case when call.is_sealed then job.sealed_pack end as "sealedPack",
           case when not own.replaces and not ${hasUnknownOutcomeOfRows} then coalesce(call.statuses, '{}') end as statuses
      from unnest((select $1::uuid[])) asked (id) ${jobRows('asked.id')}
     cross join lateral (select ${inheritsDoubtOfRows} as replaces, ${inDoubtOfRows} as is_in_doubt offset 0) own
     cross join lateral (
       select count(*), coalesce(min(a.started_at), done.first_sent_at, parked.first_sent_at) as first_at,
              array_agg(a.status) filter (where ${fn}.is_server_failure(a.status) and a.rule is null) as statuses,
              array_agg(a.status) filter (where a.status < 400 and not ${fn}.leaves_doubt(a)) as unexplained,
              bool_or(a.outcome = 'unknown' and a.rule is not null) as is_held,
              bool_or(a.code = 'accepted') as is_accepted, bool_and((a.pack_id = job.sealed_pack) is true) as is_sealed,
              bool_and((select p.is_repeatable from sluice.packs p where p.id = a.pack_id)) as is_repeatable
         from ${fn}.${calls}(job.id) a where ${condition}) call
     where ${condition}`;
  return { text, name: `read-${calls}` };
}

/**
 * For each ordering key of these jobs, finds the last job that may have had an effect, and the first unfinished job.
 * Only these two can be in doubt without a later job having had an effect.
 */
export async function findLastDoubts(database: Database, jobIds: readonly string[]): Promise<string[]> {
  return selectValue(database, `${fn}.last_doubts_of(${fn}.orders_of($1))`, [jobIds]);
}

/** Picks the jobs that come after one of `earlier` in their ordering key. */
export async function findJobsAfter(
  database: Database,
  jobIds: readonly string[],
  earlier: readonly string[],
): Promise<string[]> {
  if (earlier.length === 0) return [];
  const rows = await database.query<{ id: string }>(
    `with doubt as materialized (
       select o.order_id, min(o.position) as position
         from unnest($2::uuid[]) u (id) cross join lateral ${fn}.ordered_job(u.id) o group by 1)
     select u.id from unnest($1::uuid[]) u (id) cross join lateral ${fn}.ordered_job(u.id) o
       join doubt d on d.order_id = o.order_id and d.position < o.position`,
    [jobIds, earlier],
  );
  return rows.map(({ id }) => id);
}
