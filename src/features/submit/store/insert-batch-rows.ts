/**
 * Inserts the rows of batches with one statement: jobs, their state rows, and items with their verdicts. An accepted item
 * of a JSON batch needs no row, because its job has all its data (the view `batch_items`). Jobs with a `run_at` in the
 * future are parked; the database's clock decides. Jobs with an ordering key are parked as blocked (order-jobs.ts).
 * The others are ready; `opensLanes` opens their lanes. `job_seq` numbers the
 * accepted items in their order. The caller holds the lanes FOR KEY SHARE.
 */

import { textArray, uuidArray } from '../../../db/binary-array.ts';
import { type ColumnValue, column, shortColumn } from '../../../db/column.ts';
import { fn } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import type { IgnoredField } from '../../../engine/items/placement.ts';
import type { RequestedJob } from '../../../engine/items/submission.ts';
import type { KeySource, Verdict } from '../../../engine/jobs/job.ts';
import type { StoredState } from '../../../engine/jobs/job-state.ts';
import type { Issue } from '../../../system/errors.ts';

/** The job of an item. */
export type ItemJob =
  /** The job was stored before this batch. `state` null: its rows are deleted. */
  | { readonly kind: 'stored'; readonly state: StoredState }
  /** This batch creates the job, for this item or for an earlier one with the same key. */
  | { readonly kind: 'new'; readonly job: RequestedJob };

/** An item with its verdict. */
export interface BatchRow {
  /** The position of its batch in `RowsPosition.batches`. */
  readonly batch: number;
  /** In its batch. */
  readonly index: number;
  readonly key: string | null;
  readonly keySource: KeySource | null;
  readonly label: string | null;
  readonly verdict: Verdict;
  readonly jobId: string | null;
  readonly behind: ItemJob | null;
  /** The lane of the new job; null: the item is not accepted. */
  readonly laneId: number | null;
  readonly issues: readonly Issue[];
  /** The fields in which a duplicate differs from its job. */
  readonly ignored?: readonly IgnoredField[] | undefined;
}

/** The batches of the rows. They have the same creation time. */
export interface RowsPosition {
  readonly tenant: string;
  readonly batches: ReadonlyArray<{ readonly batchId: string; readonly correlationId: string | null }>;
  /** For a stream: the hex SHA-256 of each line. null: a JSON batch. */
  readonly lines: readonly string[] | null;
}

/** Inserts them in this order. Returns the ids of new jobs that are scheduled. */
export async function insertBatchRows(
  client: TransactionClient,
  position: RowsPosition,
  rows: readonly BatchRow[],
  { opensLanes }: { readonly opensLanes: boolean },
): Promise<ReadonlySet<string>> {
  const jobs = rows.map(({ verdict, behind }) =>
    verdict === 'accepted' && behind?.kind === 'new' ? behind.job : null,
  );
  const insert = { position, rows, jobs, opensLanes };
  const values = parameters.map((value) => value(insert));
  const [result] = await client.query<{ readonly parked: string[] | null }>(insertText, values, 'insert-batch-rows');
  return new Set(result!.parked);
}

/** What the values of the statement are read from. */
interface Insert {
  readonly position: RowsPosition;
  readonly rows: readonly BatchRow[];
  /** For each row, the job that it creates; null: none. */
  readonly jobs: ReadonlyArray<RequestedJob | null>;
  readonly opensLanes: boolean;
}

/** How the values of a column travel. */
const forms = {
  plain: column,
  /** Only one value is sent if all are equal. No job may have null. */
  usuallyEqual: shortColumn,
  /** Texts that may be long. */
  long: (values: readonly ColumnValue[]) => textArray(values as ReadonlyArray<string | null>),
};

type JobColumn = readonly [
  sqlType: string,
  value: (job: RequestedJob, row: BatchRow) => ColumnValue,
  form?: keyof typeof forms,
];

/** The columns of `sluice.jobs` that come from the job of an item. The statement and its values are made from this table. */
const jobColumns: Readonly<Record<string, JobColumn>> = {
  lane_id: ['bigint', (_, row) => row.laneId, 'usuallyEqual'],
  rank: ['int', (job) => -job.priority, 'usuallyEqual'],
  queue: ['text', (job) => job.queue, 'usuallyEqual'],
  upstream: ['text', (job) => job.upstream, 'usuallyEqual'],
  partition_key: ['text', (job) => job.partitionKey ?? '', 'usuallyEqual'],
  ordering_key: ['text', (job) => job.orderingKey ?? null],
  supersede: ['boolean', (job) => job.supersede ?? false, 'usuallyEqual'],
  method: ['text', (job) => job.method, 'usuallyEqual'],
  path: ['text', (job) => job.path, 'usuallyEqual'],
  headers: ['text', (job) => (job.headers ? JSON.stringify(job.headers) : null), 'long'],
  body: ['text', (job) => job.body, 'long'],
  metadata: ['text', (job) => job.metadata ?? null, 'long'],
  body_is_text: ['boolean', (job) => job.bodyIsText, 'usuallyEqual'],
  body_is_base64: ['boolean', (job) => job.bodyIsBase64 ?? false, 'usuallyEqual'],
  cost: ['int', (job) => job.cost, 'usuallyEqual'],
  costs: ['jsonb', (job) => (job.costs ? JSON.stringify(job.costs) : null), 'long'],
  max_attempts: ['int', (job) => job.maxAttempts],
  payload_version: ['text', (job) => job.payloadVersion],
  expires_at: ['timestamptz', (job) => job.expiresAt],
  timeout_ms: ['int', (job) => job.timeoutMs],
};

/** Represents the state of a job whose rows are deleted, because null represents a new job. */
const gone = 'gone';

/** In the order of their numbers. Complete when the module has loaded. */
const parameters: Array<(insert: Insert) => unknown> = [];

/** Adds a parameter to the statement, and returns the SQL that reads it. */
function parameter(sqlType: string, value: (insert: Insert) => unknown): string {
  return `($${parameters.push(value)}::${sqlType})`;
}

function ofRows(sqlType: string, value: (row: BatchRow) => ColumnValue, form: keyof typeof forms = 'plain'): string {
  return parameter(`${sqlType}[]`, ({ rows }) => forms[form](rows.map(value)));
}

const tenant = parameter('text', ({ position }) => position.tenant);
const batchIds = parameter('uuid[]', ({ position }) => uuidArray(position.batches.map((batch) => batch.batchId)));
const correlationIds = parameter('text[]', ({ position }) =>
  column(position.batches.map((batch) => batch.correlationId)),
);
const ofBatch = '[coalesce(i.batch, 0) + 1]';
const isStream = parameter('boolean', ({ position }) => position.lines !== null);
const opensLanes = parameter('boolean', (insert) => insert.opensLanes);
/** Here, in `batch` and in `derived`, null stands for the usual value, because a column of nulls is not sent. */
const verdict = ofRows('text', (row) => (row.verdict === 'accepted' ? null : row.verdict));

/** Arrays with an element for each row, by the name of their column. These are read for jobs and for stored items. */
const rowArrays = {
  batch: ofRows('int', (row) => row.batch || null),
  index: ofRows('int', (row) => row.index),
  key: ofRows('text', (row) => row.key),
  derived: ofRows('boolean', (row) => row.keySource === 'derived' || null),
  label: ofRows('text', (row) => row.label),
  verdict,
  job_id: parameter('uuid[]', ({ rows }) => uuidArray(rows.map((row) => row.jobId))),
  run_at: ofRows('timestamptz', ({ behind }) => (behind?.kind === 'new' ? behind.job.runAt : null)),
};

const keySource = `case when i.derived then 'derived' when i.key is not null then 'given' end`;

const itemArrays = {
  job_state: ofRows('text', ({ behind }) => (behind?.kind === 'stored' ? (behind.state ?? gone) : null)),
  errors: ofRows('text', ({ issues }) => (issues.length === 0 ? null : JSON.stringify(issues)), 'long'),
  ignored: ofRows('text', ({ ignored }) => ignored?.join() ?? null),
  line: parameter('text[]', ({ position }) => position.lines ?? []),
};

const ofJobs = Object.entries(jobColumns).map(([name, [sqlType, value, form = 'plain']]) => {
  const array = parameter(form === 'long' ? 'text[]' : `${sqlType}[]`, ({ jobs, rows }) =>
    forms[form](jobs.map((job, position) => job && value(job, rows[position]!))),
  );
  return { name, array, read: form === 'usuallyEqual' ? `coalesce(i.${name}, ${array}[1])` : `i.${name}::${sqlType}` };
});

/** The table `i`, with a column for each array. In FROM, `unnest` would first copy each array into a table. */
function unnest(arrays: Readonly<Record<string, string>>): string {
  const columns = Object.entries(arrays).map(([name, array]) => `unnest(${array}) as ${name}`);
  return `(select ${columns.join(', ')}) i`;
}

/**
 * All rows of a JSON batch have the creation time of the batch. `unnest` returns rows in the order of the arrays, so
 * `job_seq` follows the order of the items.
 */
const insertText = `
  with batch as materialized (
    select case when ${isStream} then clock_timestamp() else b.created_at end as now
      from sluice.batches b where b.id = ${batchIds}[1]),
  job as (
    insert into sluice.jobs (id, tenant, batch_id, correlation_id, seq, idempotency_key, key_source, run_at, created_at,
                             item_index, label, ${ofJobs.map(({ name }) => name).join(', ')})
    select i.job_id, ${tenant}, ${batchIds}${ofBatch}, ${correlationIds}${ofBatch}, nextval('sluice.job_seq'),
           i.key, ${keySource}, i.run_at, b.now,
           case when ${isStream} then -1 else i.index end, i.label, ${ofJobs.map(({ read }) => read).join(', ')}
      from batch b
     cross join ${unnest({ ...rowArrays, ...Object.fromEntries(ofJobs.map(({ name, array }) => [name, array])) })}
     where i.verdict is null
    returning id, run_at > created_at as later, run_at > created_at or ordering_key is not null as parks,
              ${fn}.new_waiting_job(job_id => id, lane_id => lane_id, rank => rank, seq => seq, cost => cost,
                                    is_blocked => ordering_key is not null,
                                    expires_at => expires_at, eligible_at => greatest(run_at, created_at)) as waiting),
  stored_item as (
    insert into sluice.stored_items (batch_id, index, idempotency_key, key_source, verdict, job_id, job_state, errors, line, label,
                                     ignored)
    select ${batchIds}${ofBatch}, i.index, i.key, ${keySource}, coalesce(i.verdict, 'accepted'), i.job_id,
           case when i.job_id is null or i.verdict = 'conflict' then null
                else nullif(coalesce(i.job_state, case when i.run_at > b.now then 'scheduled' else 'ready' end),
                            '${gone}') end,
           i.errors, decode(i.line, 'hex'), i.label, string_to_array(i.ignored, ',')
      from batch b cross join ${unnest({ ...rowArrays, ...itemArrays })}
     -- With the first condition, PostgreSQL reads no item of a JSON batch that was accepted completely.
     where (select ${isStream} or ${verdict} <> '{}') and (${isStream} or i.verdict is not null)),
  written as materialized (
    select ${fn}.make_ready(array_agg(j.waiting) filter (where j.parks is not true)) as lanes,
           ${fn}.park(array_agg(j.waiting) filter (where j.parks)), array_agg(j.id) filter (where j.later) as parked
      from job j)
  select w.parked,
         case when ${opensLanes} and w.lanes is not null then ${fn}.wake_lanes(w.lanes) end,
         case when ${opensLanes} and w.lanes is not null then ${fn}.invite_probes(w.lanes) end
    from written w`;
