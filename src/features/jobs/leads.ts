/**
 * Where a walk finds its candidates: in an index that returns ids in order. The first available filter leads:
 * 1. ids, key, pack or ordering key
 * 2. batch or correlation id
 * 3. HTTP status from 300 on (`attempts_status`)
 * 4. doubt, or state, if an index has its jobs (`done_jobs_unsuccessful`, `parked_jobs`, `running_jobs`)
 * 5. queue and upstream (`jobs_newest`, with a number for tenant, queue and upstream, so that small ones are found quickly)
 *
 * Partition keys, paths and metadata have no index, because it would slow down the intake. Ready jobs have no index by age,
 * because every claim would have to update it. If they are not among the next jobs, each page reads their whole lanes.
 */
import { fn } from '../../db/functions.ts';
import { jobsOfGroup, orderingKind } from '../../db/jobs-kind.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { type JobFilter, jobsOfPack, type Values } from './job-filter.ts';

export type Order = 'asc' | 'desc';
export type Lead = keyof typeof leads;

export function leadOf(filter: JobFilter): Lead {
  const only = (...some: JobState[]) => filter.states?.every((state) => some.includes(state)) === true;
  const failures = only('failed', 'cancelled', 'expired', 'held') ? 'failures' : null;
  const rare = filter.inDoubt && !only('held') ? 'doubts' : failures;
  if (filter.jobIds != null) return 'ids';
  if (filter.key != null) return 'key';
  if (filter.packId != null) return 'pack';
  if (filter.orderingKey != null) return 'ordering';
  if (filter.batchId != null) return rare ?? 'batch';
  if (filter.correlationId != null) return 'correlation';
  if ((filter.lastCallStatus ?? 0) >= 300) return 'status';
  if (rare !== null) return rare;
  if (only('running')) return 'running';
  return only('scheduled', 'held') ? 'parked' : 'newest';
}

/** How many candidates are the tenant's. */
export function ownCandidates(lead: Lead): string {
  if (['ids', 'key', 'ordering', 'unfinished', 'newest'].includes(lead)) return 'count(*)::int';
  return '(select count(*)::int from candidate c where (select j.tenant from sluice.jobs j where j.id = c.id) = $1)';
}

/** A query of the next $3 ids behind $2, for the tenant $1. */
export function candidatesOf(lead: Lead, filter: JobFilter, values: Values, order: Order): string {
  // The subquery hides the limit. A planner without statistics would expect fewer rows than that, and sort them all.
  const next: Next = (ids, by = 'id') =>
    `(select ${lead === 'status' || lead === 'doubts' ? 'distinct' : ''} x.id from (${ids}) x where x.id ${order === 'asc' ? '>' : '<'} $2
       order by x.${by} ${order} limit (select $3::bigint))`;
  return next(leads[lead](filter, values, next, order));
}

type Next = (ids: string, by?: string) => string;

/** The state is in the text, and no parameter, so that the partial indexes are seen to apply. */
function inState(table: string, state: JobState): string {
  return `select s.job_id as id from sluice.${table} s where s.state = '${state}' and s.state <> 'succeeded'`;
}

/**
 * The condition of the indexes `*_jobs_called`. The cast hides the statistics, in which most ended jobs have calls. With them,
 * the planner would expect a match soon, and read all jobs by the primary key.
 */
const wasCalled = '(s.calls > 0 or s.outcome_unknown)::int = 1';

/** These two have each job for which `inDoubtOfRows` can be true. */
const mayHaveOwnDoubt: Record<JobState, string[]> = {
  scheduled: [`${inState('parked_jobs', 'scheduled')} and ${wasCalled}`],
  ready: [
    `select s.job_id as id from sluice.ready_jobs s where ${wasCalled}`,
    `${inState('parked_jobs', 'ready')} and ${wasCalled}`,
  ],
  running: [`select s.job_id as id from sluice.running_jobs s where ${wasCalled}`],
  held: [inState('parked_jobs', 'held')],
  succeeded: [],
  failed: [`${inState('done_jobs', 'failed')} and ${fn}.is_plain_refusal(s)::int = 0`],
  cancelled: [`${inState('done_jobs', 'cancelled')} and ${wasCalled}`],
  expired: [`${inState('done_jobs', 'expired')} and ${wasCalled}`],
};
const inheritsDoubt = 'select j.id from sluice.jobs j where j.inherited_doubt_at is not null';

const leads = {
  ids: ({ jobIds }, values) => `select distinct unnest(${values.add(jobIds)}::uuid[]) as id`,
  // Few jobs have had the same key: its present owner, and jobs whose use of the key has expired.
  key: ({ key }, values) => {
    const byKey = `k.tenant = $1 and k.key = ${values.add(key)}`;
    return `select k.job_id as id from sluice.idempotency_keys k where ${byKey}
            union select k.job_id from sluice.former_keys k where ${byKey}`;
  },
  pack: ({ packId }, values) => jobsOfPack(values.add(packId)),
  ordering: ({ orderingKey }, values) => `
    select j.id from sluice.jobs j
     where ${orderingKind('j.tenant', 'j.ordering_key')} = ${orderingKind('$1', values.add(orderingKey))}
       and j.ordering_key is not null`,
  status: ({ lastCallStatus }, values) => `
    select a.job_id as id from sluice.attempts a where a.status = ${values.add(lastCallStatus)}`,
  // `jobs_batch` orders the jobs of a stream by id, and the jobs of a JSON batch by their items, with which the ids ascend.
  batch: ({ batchId }, values, next) => {
    const ofBatch = `select j.id, j.item_index from sluice.jobs j where j.batch_id = ${values.add(batchId)}`;
    return `${next(`${ofBatch} and j.item_index = -1`)} union all ${next(`${ofBatch} and j.item_index >= 0`, 'item_index')}`;
  },
  correlation: ({ correlationId }, values) =>
    `select j.id from sluice.jobs j where j.correlation_id = ${values.add(correlationId)}`,
  running: () => 'select r.job_id as id from sluice.running_jobs r',
  parked: () => 'select p.job_id as id from sluice.parked_jobs p',
  failures: (filter, values, next) =>
    unite(
      filter.states!.map((state) => inState(state === 'held' ? 'parked_jobs' : 'done_jobs', state)),
      filter,
      values,
      next,
    ),
  doubts: (filter, values, next) => {
    const own = filter.states?.map((state) => mayHaveOwnDoubt[state]) ?? Object.values(mayHaveOwnDoubt);
    return unite([...own.flat(), inheritsDoubt], filter, values, next);
  },
  unfinished: (filter, values) => `
    select r.job_id as id
      from (select job_id, lane_id, 'ready' as state from sluice.ready_jobs
            union all select job_id, lane_id, state from sluice.parked_jobs
            union all select job_id, lane_id, 'running' from sluice.running_jobs) r
      join sluice.lanes l on l.id = r.lane_id and l.tenant = $1 ${andEqual('l.partition_key', filter.partitionKey, values)}
      join sluice.lane_groups g on g.id = l.group_id ${inGroup(filter, values)}
     where r.state = any (${values.add(filter.states)}::text[])`,
  // Filter only by the indexed hash. With conditions on the texts, the planner would expect few rows and sort them all.
  newest: (filter, values, _next, order) => `
    select newest.id from sluice.lane_groups g
     cross join lateral (${jobsOfGroup('$1', '$2', order)} limit (select $3::bigint)) newest
     where true ${inGroup(filter, values)}`,
} satisfies Record<string, (filter: JobFilter, values: Values, next: Next, order: Order) => string>;

/** The next ids of several queries. With a batch, each reads only from its first job to its last. */
function unite(queries: readonly string[], { batchId, withDuplicates }: JobFilter, values: Values, next: Next): string {
  const batch = batchId == null ? null : `${values.add(batchId)}::uuid`;
  const end = (name: string) => `(select ${name} from ${fn}.ends_of_batch(${batch}))`;
  const parts = queries.map((ids) =>
    batch === null ? ids : `select y.id from (${ids}) y where y.id between ${end('first_id')} and ${end('last_id')}`,
  );
  if (withDuplicates) parts.push(`select f.job_id as id from ${fn}.duplicate_failures(${batch}) f`);
  return parts.map((part) => next(part)).join(' union ');
}

function inGroup({ queue, upstream }: JobFilter, values: Values): string {
  return `${andEqual('g.queue', queue, values)} ${andEqual('g.upstream', upstream, values)}`;
}

function andEqual(column: string, value: string | null | undefined, values: Values): string {
  return value == null ? '' : `and ${column} = ${values.add(value)}`;
}
