/**
 * Lists jobs of a tenant by filters, newest first (ids ascend with acceptance). One filter selects candidates through an index
 * that returns ids in order. The other filters check these candidates. Each page reads some thousands of candidates at most, may
 * be shorter than asked, and the next page continues there.
 *
 * The first available filter selects the candidates:
 * 1. key, pack, ordering key, batch or correlation id
 * 2. HTTP status from 300 on (`attempts_status`)
 * 3. state, if an index has its jobs (`done_jobs_unsuccessful`, `parked_jobs`, `running_jobs`)
 * 4. queue and upstream (`jobs_newest`, with a number for tenant, queue and upstream, so that small ones are found quickly)
 *
 * Times narrow the range of ids (id-range.ts). Partition keys and paths have no index, because it would slow down the intake.
 * Ready jobs have no index by age, because every claim would have to update it. If they are not among the newest jobs, each page
 * reads the whole of `ready_jobs`.
 * All joins use primary keys. Statements have no names, so that PostgreSQL plans them for the given values.
 */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { jobsKind, orderingKind } from '../../db/jobs-kind.ts';
import { jobsOfBatch } from '../../engine/io/jobs/batch-jobs.ts';
import { stateOfRows } from '../../engine/io/jobs/job-state.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { findIdRange, type Period } from './id-range.ts';
import { type JobSummary, lastAttempt, summaryColumns, summaryJoins } from './job-summary.ts';
import type { StoredAttempt } from './read-jobs.ts';

export interface JobFilter extends Period {
  /** null: any. */
  readonly states: readonly JobState[] | null;
  readonly reason: string | null;
  readonly queue: string | null;
  readonly upstream: string | null;
  readonly batchId: string | null;
  readonly key: string | null;
  readonly correlationId: string | null;
  /** The last 8 digits of the id, in lower case. */
  readonly shortId?: string | undefined;
  readonly partitionKey?: string | undefined;
  readonly pathContains?: string | undefined;
  readonly orderingKey?: string | undefined;
  readonly packId?: string | undefined;
  readonly lastCallStatus?: number | undefined;
  /** The HTTP status by which failures are grouped. */
  readonly status?: number | undefined;
  /** Without dismissed jobs. */
  readonly notDismissed?: boolean;
}

export interface JobWalk {
  readonly tenant: string;
  readonly filter: JobFilter;
  /** Jobs older than this one; null: from the newest. */
  readonly before: string | null;
  readonly limit: number;
}

export interface JobPage<T> {
  /** May be fewer than asked for, even none, though there is a next page. */
  readonly items: T[];
  /** Pass as `before` for the rest; null: there is none. */
  readonly next: string | null;
}

export interface ListedJob extends JobSummary {
  /** From the attempt whose response ended the job; null: none did. */
  readonly response: Pick<StoredAttempt, 'truncated' | 'sha256'> | null;
}

/** What one page may cost. */
export interface WalkBounds {
  /** The most candidates per page. The last statement may exceed it. */
  readonly maxLookedAt: number;
  /** Candidates of one statement, at most: bounds its memory. */
  readonly largestLook: number;
  /** How many of the newest jobs are looked at for ready ones before all ready ones are read. */
  readonly looksForReady: number;
  /** How many jobs of other tenants are looked at before the search continues among the tenant's own. */
  readonly maxForeign: number;
}

/** Some tens of milliseconds; some hundreds where all of a million ready jobs have to be read. */
const usualBounds: WalkBounds = {
  maxLookedAt: 20_000,
  largestLook: 5_000,
  looksForReady: 2_000,
  maxForeign: 10_000,
};

/** A short id has no index, but it is compared before a candidate is looked up. */
const shortIdBounds: WalkBounds = { ...usualBounds, maxLookedAt: 200_000, largestLook: 50_000 };

/** A person who searches tries many filters that match little. */
const searchBounds: WalkBounds = { ...usualBounds, maxLookedAt: 5_000, largestLook: 2_000 };

function chooseBounds(filter: JobFilter): WalkBounds {
  const { shortId, lastCallStatus, partitionKey, pathContains, orderingKey, since, until } = filter;
  if (shortId !== undefined) return shortIdBounds;
  const searched = lastCallStatus ?? partitionKey ?? pathContains ?? orderingKey ?? since ?? until;
  return searched === undefined ? usualBounds : searchBounds;
}

/** The columns of a listed job. `joins` includes the joins of `jobRows`, over `candidate.id`. */
const listedView = {
  columns: `job.id, ${summaryColumns}, attempt.truncated, encode(attempt.sha256, 'hex') as sha256`,
  joins: `${summaryJoins('candidate.id')}
    left join lateral (
      select * from ${fn}.deciding_response(done.job_id, done.status, done.calls, done.evidence) x
       where not x.lacks_answer offset 0) attempt on true`,
};

/** One page of jobs. */
export async function listJobs(
  database: Database,
  walk: JobWalk,
  bounds = chooseBounds(walk.filter),
): Promise<JobPage<ListedJob>> {
  const { items, next } = await walkJobs(database, walk, bounds);
  return { items: items.map(toListedJob), next };
}

/** Of any tenant. Deleted jobs are left out. */
export async function readListedJobs(database: Database, jobIds: readonly string[]): Promise<ListedJob[]> {
  const rows = await database.query<ListedRow>(
    `select ${listedView.columns} from unnest($1::uuid[]) candidate (id) ${listedView.joins}
      where job.id is not null and ${stateOfRows} is not null`,
    [jobIds],
  );
  return rows.map(toListedJob);
}

type ListedRow = JobSummary &
  Pick<StoredAttempt, 'sha256'> & { readonly id: string; readonly truncated: boolean | null };

function toListedJob({ id, truncated, sha256, ...job }: ListedRow): ListedJob {
  return { ...job, response: truncated === null ? null : { truncated, sha256 } };
}

async function walkJobs(
  database: Database,
  { tenant, filter, before, limit }: JobWalk,
  { maxLookedAt, largestLook, looksForReady, maxForeign }: WalkBounds,
): Promise<JobPage<ListedRow>> {
  const found: ListedRow[] = [];
  let lead = leadOf(filter);
  const { above, below } = await findIdRange(database, filter);
  let from = before !== null && before < below ? before : below;
  let looked = 0;
  let foreign = 0;
  // One extra row shows whether there is a next page.
  for (let look = limit + 1; ; look = Math.min(largestLook, look * 4)) {
    const values = new Values([tenant, from, look, limit + 1 - found.length, above]);
    const text = lookText(lead, filter, values);
    const rows = await database.query<ListedRow & { candidates: number; own: number; last: string | null }>(
      text,
      values.all,
    );
    const { candidates, own, last } = rows[0]!;
    for (const { candidates: _, own: __, last: ___, ...job } of rows) if (job.id !== null) found.push(job);
    if (found.length > limit) {
      found.length = limit;
      return { items: found, next: found.at(-1)!.id };
    }
    if (candidates < look) return { items: found, next: null };
    from = last!;
    // Only the tenant's own jobs make a page short. Otherwise its length would reveal how many jobs other tenants have.
    looked += own;
    foreign += candidates - own;
    if (looked >= maxLookedAt) return { items: found, next: from };
    if (foreign >= maxForeign) lead = 'newest';
    if (lead === 'newest' && looked >= looksForReady && isReadyOnly(filter)) lead = 'ready';
  }
}

/** The parameters of a statement, numbered as they are named in its text. */
class Values {
  readonly all: unknown[];
  constructor(first: readonly unknown[]) {
    this.all = [...first];
  }
  add(value: unknown): string {
    this.all.push(value);
    return `$${this.all.length}`;
  }
}

const statusOfLastCall = `(select a.status from ${lastAttempt})`;
/** As `fn.failure_causes`: a held job has its status only in its last call. */
const lastStatus = `coalesce(done.status, ${statusOfLastCall})`;

/** $1 tenant, $2 the id to come before, $3 how many candidates, $4 how many are wanted of them, $5 the id at which the walk ends. */
function lookText(lead: Lead, filter: JobFilter, values: Values): string {
  const { columns, joins } = listedView;
  const { states, reason, queue, upstream, batchId, key, correlationId, shortId, status, notDismissed } = filter;
  const conditions = ['job.tenant = $1', `${stateOfRows} is not null`];
  const equal = (column: string, value: string | number | null = null) => {
    if (value !== null) conditions.push(`${column} = ${values.add(value)}`);
  };
  if (states !== null) conditions.push(`${stateOfRows} = any (${values.add(states)}::text[])`);
  if (notDismissed) conditions.push('coalesce(done.dismissed_at, parked.dismissed_at) is null');
  if (filter.packId) conditions.push(`job.id in (${jobsOfPack(values.add(filter.packId))})`);
  if (filter.pathContains) conditions.push(`strpos(job.path, ${values.add(filter.pathContains)}) > 0`);
  if (filter.since) conditions.push(`job.created_at >= ${values.add(filter.since)}`);
  if (filter.until) conditions.push(`job.created_at < ${values.add(filter.until)}`);
  equal('coalesce(done.reason, parked.reason)', reason);
  equal('right(candidate.id::text, 8)', shortId);
  equal(lastStatus, status);
  equal(statusOfLastCall, filter.lastCallStatus);
  equal('job.partition_key', filter.partitionKey);
  equal('job.ordering_key', filter.orderingKey);
  equal('job.queue', queue);
  equal('job.upstream', upstream);
  equal('job.batch_id', batchId);
  equal('job.idempotency_key', key);
  equal('job.correlation_id', correlationId);
  return `
    with candidate as materialized (select lead.id from (${leads[lead](filter, values)}) lead where lead.id > $5),
    matched as (
      select ${columns} from candidate ${joins}
       where ${conditions.join(' and ')} order by candidate.id desc limit $4)
    select look.candidates, look.own, look.last, matched.*
      from (select count(*)::int as candidates, ${ownCandidates(lead)} as own,
                   (select c.id from candidate c order by c.id limit 1) as last
              from candidate) look
      left join matched on true
     order by matched.id desc`;
}

type Lead =
  | 'key'
  | 'pack'
  | 'ordering'
  | 'status'
  | 'batch'
  | 'correlation'
  | 'running'
  | 'parked'
  | 'held'
  | 'unsuccessful'
  | 'dead'
  | 'ready'
  | 'newest';

/** How many candidates are the tenant's. */
function ownCandidates(lead: Lead): string {
  if (lead === 'key' || lead === 'ordering' || lead === 'ready' || lead === 'newest') return 'count(*)::int';
  return '(select count(*)::int from candidate c where (select j.tenant from sluice.jobs j where j.id = c.id) = $1)';
}

function leadOf({ states, batchId, key, packId, correlationId, orderingKey, lastCallStatus = 0 }: JobFilter): Lead {
  if (key !== null) return 'key';
  if (packId !== undefined) return 'pack';
  if (orderingKey !== undefined) return 'ordering';
  if (batchId !== null) return 'batch';
  if (correlationId !== null) return 'correlation';
  if (lastCallStatus >= 300) return 'status';
  if (states === null) return 'newest';
  const only = (...some: JobState[]) => states.every((state) => some.includes(state));
  if (only('running')) return 'running';
  if (only('held')) return 'held';
  if (only('scheduled', 'held')) return 'parked';
  if (only('failed') || only('cancelled') || only('expired')) return 'unsuccessful';
  if (only('failed', 'held')) return 'dead';
  return 'newest';
}

function isReadyOnly({ states }: JobFilter): boolean {
  return states?.length === 1 && states[0] === 'ready';
}

/** The subquery hides the limit. A planner without statistics would expect fewer rows than that, and sort them all. */
const page = 'id < $2 order by id desc limit (select $3::bigint)';

/** Ids in descending order, below $2, at most $3. */
const leads: Readonly<Record<Lead, (filter: JobFilter, values: Values) => string>> = {
  // Few jobs have had the same key: its present owner, and jobs whose use of the key has expired.
  key: ({ key }, values) => {
    const byKey = `x.tenant = $1 and x.key = ${values.add(key)}`;
    return `
    select same.id from (select x.job_id as id from sluice.idempotency_keys x where ${byKey}
                         union select x.job_id from sluice.former_keys x where ${byKey}) same where ${page}`;
  },
  pack: ({ packId }, values) => `select member.id from (${jobsOfPack(values.add(packId))}) member where ${page}`,
  ordering: ({ orderingKey }, values) => `
    select j.id from sluice.jobs j
     where ${orderingKind('j.tenant', 'j.ordering_key')} = ${orderingKind('$1', values.add(orderingKey))}
       and j.ordering_key is not null and ${page}`,
  status: ({ lastCallStatus }, values) => `
    select distinct a.job_id as id from sluice.attempts a
     where a.status = ${values.add(lastCallStatus)} and a.job_id < $2 order by id desc limit (select $3::bigint)`,
  batch: ({ batchId }, values) =>
    jobsOfBatch(values.add(batchId), { and: 'and j.id < $2', order: 'desc', limit: '$3' }),
  correlation: ({ correlationId }, values) => `
    select j.id from sluice.jobs j where j.correlation_id = ${values.add(correlationId)} and ${page}`,
  running: () => `select r.job_id as id from sluice.running_jobs r where r.job_id < $2 order by r.job_id desc limit $3`,
  parked: () => `select p.job_id as id from sluice.parked_jobs p where p.job_id < $2 order by p.job_id desc limit $3`,
  held: () => held,
  unsuccessful: ({ states }) => ended(states![0]!),
  dead: () => `select dead.id from ((${ended('failed')}) union all (${held})) dead order by dead.id desc limit $3`,
  ready: ({ queue, upstream }, values) => `
    select r.job_id as id
      from (select job_id, lane_id from sluice.ready_jobs
            union all select job_id, lane_id from sluice.parked_jobs where state = 'ready') r
      join sluice.lanes l on l.id = r.lane_id and l.tenant = $1
      join sluice.lane_groups g on g.id = l.group_id ${inGroup(queue, upstream, values)}
     where r.job_id < $2 order by r.job_id desc limit $3`,
  // Filter only by the indexed hash. With conditions on the texts, the planner would expect few rows and sort them all.
  newest: ({ queue, upstream }, values) => `
    select newest.id from sluice.lane_groups g
     cross join lateral (
       select j.id from sluice.jobs j
        where ${jobsKind('j.tenant', 'j.queue', 'j.upstream')} = ${jobsKind('$1', 'g.queue', 'g.upstream')} and ${page}) newest
     where true ${inGroup(queue, upstream, values)}
     order by newest.id desc limit $3`,
};

function jobsOfPack(packId: string): string {
  return `select unnest(p.job_ids) as id from sluice.packs p where p.id = ${packId}`;
}

const held = `
  select p.job_id as id from sluice.parked_jobs p where p.state = 'held' and p.job_id < $2 order by p.job_id desc limit $3`;

/** The state in the text, not as a parameter, so that the partial index is seen to apply. */
function ended(state: JobState): string {
  return `
    select d.job_id as id from sluice.done_jobs d
     where d.state = '${state}' and d.state <> 'succeeded' and d.job_id < $2 order by d.job_id desc limit $3`;
}

function inGroup(queue: string | null, upstream: string | null, values: Values): string {
  const byQueue = queue === null ? '' : `and g.queue = ${values.add(queue)}`;
  return upstream === null ? byQueue : `${byQueue} and g.upstream = ${values.add(upstream)}`;
}
