/**
 * Lists what a table is compared with before it is sent: the calls whose keys have a prefix, or the other calls since a time. Neither
 * list reads the older jobs of other programs, however many there are. Indexes used: the primary keys of `idempotency_keys` and
 * `former_keys`, or `jobs_newest`; and then only primary keys.
 */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { jobsOfGroup } from '../../db/jobs-kind.ts';
import { keyRow } from '../../db/key-row.ts';
import { selectPlan } from '../../db/plans.ts';
import { inTransaction } from '../../db/transaction.ts';
import {
  holdsReplacementOfRows,
  jobRows,
  reasonOfRows,
  renewedAtOfRows,
  retryPollsOfRows,
  stateOfRows,
  waitsAtConflictOfRows,
} from '../../engine/io/jobs/job-state.ts';
import type { CallFilter, ListedCall, Position } from './schemas.ts';

export interface CallDependencies {
  readonly database: Database;
  readonly keyRetentionDays: number;
}

export interface CallPage {
  readonly items: ListedCall[];
  readonly next: Position | null;
}

/** Candidates of one statement, and of one page. */
const [largestLook, maxLookedAt] = [5_000, 20_000];
/** A page ends with the body that exceeds this. */
const maxBodyBytes = 4 * 1_048_576;
/** An id has the time of the replica that made it. */
const clockSkewMs = 60_000;

/** The order is that of the keys, or with `others_since` that of the ids. */
export async function listCalls(
  deps: CallDependencies,
  tenant: string,
  filter: CallFilter,
  after: Position = firstPosition(filter),
): Promise<CallPage> {
  let page: CallPage = { items: [], next: after };
  for (let [look, looked] = [filter.limit, 0]; page.items.length === 0 && page.next !== null && looked < maxLookedAt;) {
    page = await lookAt(deps, tenant, filter, page.next, look);
    looked += look;
    look = Math.min(largestLook, 4 * look);
  }
  return page;
}

function firstPosition({ key_prefix, others_since }: CallFilter): Position {
  const ms = others_since === undefined ? 0 : Math.max(0, Date.parse(others_since) - clockSkewMs);
  const time = ms.toString(16).padStart(12, '0');
  return [others_since === undefined ? key_prefix : '', `${time.slice(0, 8)}-${time.slice(8)}-0000-0000-000000000000`];
}

type Row = Omit<ListedCall, 'started_at' | 'submitted_at' | 'called_at' | 'ordered_at'> & {
  readonly ordered_at: Date | null;
  readonly submitted_at: Date | null;
  readonly started_at: Date;
  readonly called_at: Date | null;
  readonly sort_key: string;
  readonly matches: number;
  readonly fits: boolean;
  readonly candidates: number;
  readonly last: Position;
};

async function lookAt(
  { database, keyRetentionDays }: CallDependencies,
  tenant: string,
  filter: CallFilter,
  [key, id]: Position,
  look: number,
): Promise<CallPage> {
  const { upstream, partition_key = '', key_prefix, path_prefix = '', method = null, batch_name = null } = filter;
  const rows = await inTransaction(database, async (client) => {
    // Without statistics, the planner would read and sort all remaining keys for each page.
    await client.query(selectPlan('indexes', 'no_bitmaps'));
    return client.query<Row>(lookText(filter.others_since !== undefined), [
      ...[tenant, key, id, look, key_prefix],
      ...[upstream, partition_key, path_prefix, method, batch_name, keyRetentionDays, filter.limit],
    ]);
  });
  const found = rows.filter(({ job_id }) => job_id !== null);
  const { candidates, last, matches } = rows[0]!;
  const end = found.at(-1);
  return {
    items: found.map(
      ({
        sort_key,
        matches,
        fits,
        candidates,
        last,
        started_at,
        submitted_at,
        called_at,
        retry_polls,
        waits_at_conflict,
        replaced_by,
        ordering_key,
        ordered_at,
        overtaken,
        ...call
      }) => ({
        ...call,
        ...(retry_polls && { retry_polls }),
        ...(waits_at_conflict && { waits_at_conflict }),
        ...(replaced_by && { replaced_by }),
        ...(ordering_key && { ordering_key, ordered_at: ordered_at!.toISOString() }),
        ...(overtaken && { overtaken }),
        started_at: started_at.toISOString(),
        submitted_at: (submitted_at ?? started_at).toISOString(),
        called_at: called_at?.toISOString() ?? null,
      }),
    ),
    next: end !== undefined && found.length < matches ? [end.sort_key, end.job_id] : candidates < look ? null : last,
  };
}

/** The subquery hides the limit. A planner without statistics would expect fewer rows than that, and sort them all. */
const look = 'limit (select $4::bigint)';

const withPrefix = (table: string) => `
  (select x.key as sort_key, x.job_id from sluice.${table} x
    where x.tenant = $1 and x.key >= $2 and x.key < $5 || chr(127) and (x.key > $2 or x.job_id > $3::uuid)
    order by x.key${table === 'former_keys' ? ', x.job_id' : ''} ${look})`;

const sinceId = `
  select $2::text as sort_key, newer.id as job_id from sluice.lane_groups g
   cross join lateral (${jobsOfGroup('$1', '$3', 'asc')} ${look}) newer
   where g.upstream = $6`;

/** $1 tenant, $2 and $3 the position, $4 how many candidates; `lookAt` has the others. */
function lookText(isOthers: boolean): string {
  const candidates = isOthers ? sinceId : `${withPrefix('idempotency_keys')} union ${withPrefix('former_keys')}`;
  const calls = 'coalesce(done.calls, running.calls, parked.calls, ready.calls, receipt.attempts)';
  const expiringBefore = 'now() - make_interval(days => $11::int - 1)';
  return `
    with candidate as materialized (select * from (${candidates}) c order by c.sort_key, c.job_id ${look}),
    wanted as materialized (
      select c.* from candidate c left join lateral (select * from sluice.jobs x where x.id = c.job_id offset 0) job on true
       where ${isOthers ? "not starts_with(job.idempotency_key, $5) and job.method <> 'GET' and" : 'job.id is null or'}
             (job.tenant = $1 and job.upstream = $6 and job.partition_key = $7 and job.method = coalesce($9, job.method)
              and case when job.erased_at is null then starts_with(job.path, $8) else ${!isOthers} end)),
    matched as (
      select c.sort_key, c.job_id, coalesce(job.idempotency_key, c.sort_key) as idempotency_key, job.batch_id,
             -- The request of an erased job is as unknown as that of a deleted one.
             case when job.erased_at is null then job.method end as method, case when job.erased_at is null then job.path end as path,
             case when k.job_id is distinct from c.job_id then 'forgotten'
                  when coalesce(done.ended_at, receipt.ended_at) < ${expiringBefore}
                       and (${renewedAtOfRows} >= ${expiringBefore}) is not true then 'expiring'
                  else 'kept' end as key_state,
             $10::text is null
               or coalesce((select b.name = $10 from sluice.batches b where b.id = job.batch_id), true)
               or coalesce((select true from sluice.stored_items i
                             where i.job_id = job.id and i.verdict = 'duplicate'
                               and (select b.name from sluice.batches b where b.id = i.batch_id) = $10 limit 1), false) as in_named_batch,
             case when (job.method in ('POST', 'PATCH') or job.method = 'PUT' and done.state is distinct from 'succeeded')
                       and not job.body_is_text then job.body end as body_json,
             job.ordering_key, case when job.ordering_key is not null then job.created_at end as ordered_at,
             case when job.ordering_key is not null and (done.state <> 'succeeded' or parked.dismissed_at is not null)
                  then exists (select from ${fn}.overtaken(array[job.id])) end as overtaken,
             job.headers is not null as has_headers, coalesce(${stateOfRows}, receipt.state) as state,
             coalesce(${reasonOfRows}, receipt.reason) as reason, ${calls} as attempts, ${retryPollsOfRows} as retry_polls,
             ${holdsReplacementOfRows} as outcome_unknown, ${waitsAtConflictOfRows} as waits_at_conflict,
             coalesce(done.dismissed_at, parked.dismissed_at) is not null as dismissed, done.replaced_by is not null as replaced,
             done.replaced_by,
             coalesce(job.retried_at, job.created_at, k.created_at, receipt.ended_at) as started_at,
             greatest(coalesce(job.created_at, k.created_at), ${renewedAtOfRows}) as submitted_at,
             coalesce(running.admitted_at, attempt.ended_at) as called_at,
             case when running.job_id is null then attempt.pack_id else running.pack_id end as pack_id
        from wanted c ${jobRows('c.job_id')}
        left join lateral ${keyRow('$1', 'coalesce(job.idempotency_key, c.sort_key)')} k on true
        left join lateral (select * from sluice.receipts x where job.id is null and x.job_id = c.job_id offset 0) receipt on true
        left join lateral (select a.ended_at, a.pack_id from sluice.attempts a
                            where a.job_id = job.id and a.number = ${calls} offset 0) attempt on true
       where coalesce(${stateOfRows}, receipt.state) is not null),
    measured as (
      select m.*, count(*) over ()::int as matches,
             coalesce(sum(octet_length(m.body_json)) over (order by m.sort_key, m.job_id rows between unbounded preceding and 1 preceding), 0)
               < ${maxBodyBytes} as fits
        from matched m)
    select seen.candidates, seen.last, page.*
      from (select count(*)::int as candidates,
                   (select json_build_array(c.sort_key, c.job_id) from candidate c order by c.sort_key desc, c.job_id desc limit 1) as last
              from candidate) seen
      left join (select * from measured m where m.fits order by m.sort_key, m.job_id limit $12) page on true
     order by page.sort_key, page.job_id`;
}
