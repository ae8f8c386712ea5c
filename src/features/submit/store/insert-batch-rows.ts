/**
 * Stores batches with one statement. Each accepted item becomes a job, which is ready in its lane. A job is parked instead if its
 * `run_at` is in the future, or if it shares an ordering key (order-jobs.ts). The caller has locked the lanes FOR KEY SHARE.
 *
 * An accepted item of a JSON batch needs no row of its own, because its job has all its data (the view `batch_items`).
 */

import { column } from '../../../db/column.ts';
import { fn } from '../../../db/functions.ts';
import type { SentRows } from '../../../db/row-source.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import {
  type BatchHead,
  type BatchRow,
  batchColumns,
  batchSource,
  gone,
  itemSource,
  jobColumns,
  laneSource,
  type PartSummary,
} from './batch-rows.ts';
import { type SampledItem, toSampleValues } from './expired-keys.ts';

/** The batches of the rows. They have the same creation time. */
export interface RowsPosition {
  readonly tenant: string;
  readonly batches: readonly BatchHead[];
  /** For a stream, whose batch exists: the hex SHA-256 of each line. null: new JSON batches. */
  readonly lines: readonly string[] | null;
}

/** The rows of an intake, and the parameters in which they travel. */
export interface EncodedRows {
  readonly rows: readonly BatchRow[];
  /** Of each batch. */
  readonly summaries: readonly PartSummary[];
  readonly items: SentRows;
  /** null: a stream, whose batch exists. */
  readonly heads: SentRows | null;
}

export interface RowsToInsert extends EncodedRows {
  readonly tenant: string;
  /** Of each row. null: its item is not accepted. */
  readonly laneIds: ReadonlyArray<number | null>;
  readonly opensLanes: boolean;
  /** The jobs that have their ordering keys to themselves. */
  readonly aloneJobs: ReadonlySet<string>;
  /** The items to check for an expired key. */
  readonly sample: readonly SampledItem[];
}

export interface InsertedRows {
  readonly createdAt: Date;
  /** The ids of new jobs that are scheduled; null: none is. */
  readonly scheduled: readonly string[] | null;
  /** The keys of the sample that a kept job had; null: the sample is empty. */
  readonly expiredKeys: readonly string[] | null;
}

export function encodeRows(
  { batches, lines }: RowsPosition,
  rows: readonly BatchRow[],
  summaries: readonly PartSummary[],
): EncodedRows {
  const items = itemSource.send(rows.map((row, at) => ({ row, head: batches[row.batch]!, line: lines?.[at] ?? null })));
  const heads =
    lines === null ? batchSource.send(batches.map((head, nth) => ({ head, summary: summaries[nth]! }))) : null;
  return { rows, summaries, items, heads };
}

/** Inserts the rows in their order, and returns one row. The statement is sent when this returns; otherwise it throws. */
export function insertBatchRows(client: TransactionClient, insert: RowsToInsert): Promise<InsertedRows[]> {
  const { tenant, rows, items, heads, laneIds, opensLanes, aloneJobs, sample } = insert;
  const lanes = laneSource.send(laneIds);
  const { text, name } = statementFor({
    varyingInItems: [...lanes.varying, ...items.varying],
    varyingInBatches: heads?.varying ?? null,
    storesItems: heads === null || rows.some(({ verdict }) => verdict !== 'accepted'),
  });
  return client.query<InsertedRows>(
    text,
    [
      tenant,
      opensLanes,
      ...toSampleValues(sample),
      column([...aloneJobs]),
      ...lanes.values,
      ...items.values,
      ...(heads?.values ?? []),
    ],
    name,
  );
}

/** What the text of the statement depends on. */
interface Shape {
  readonly varyingInItems: readonly string[];
  /** null: a stream, whose batch exists. */
  readonly varyingInBatches: readonly string[] | null;
  readonly storesItems: boolean;
}

const laneParameter = 6;
const firstItemParameter = 7;

/** `unnest` returns rows in the order of the arrays, so `job_seq` follows the order of the items. */
function insertText({ varyingInItems, varyingInBatches, storesItems }: Shape): string {
  const isStream = varyingInBatches === null;
  const batch = isStream
    ? 'batch as materialized (select clock_timestamp() as now)'
    : insertBatchesText(varyingInBatches);
  const item = `batch b cross join (select ${laneSource.selectList(varyingInItems, laneParameter)},
                                            ${itemSource.selectList(varyingInItems, firstItemParameter)}) i`;
  const columns = [...laneSource.names, ...Object.keys(jobColumns)];
  const isBlocked = 'ordering_key is not null and id not in (select unnest($5::uuid[]))';
  return `
  with ${batch},
  job as (
    insert into sluice.jobs (id, tenant, seq, created_at, item_index, costs, ${columns.join(', ')})
    select i.job_id, $1::text, nextval('sluice.job_seq'), b.now, ${isStream ? '-1' : 'i.index'}, i.costs::jsonb,
           ${columns.map((name) => `i.${name}`).join(', ')}
      from ${item} where i.verdict = 'accepted'
    returning id, run_at > created_at as later, run_at > created_at or ${isBlocked} as parks,
              ${fn}.new_waiting_job(job_id => id, lane_id => lane_id, rank => rank, seq => seq, cost => cost,
                                    is_blocked => ${isBlocked},
                                    expires_at => expires_at, eligible_at => greatest(run_at, created_at)) as waiting),
  ${storesItems ? `stored_item as (${insertItemsText(item)}),` : ''}
  written as (
    select ${fn}.make_ready(array_agg(j.waiting) filter (where j.parks is not true)) as lanes,
           ${fn}.park(array_agg(j.waiting) filter (where j.parks)), array_agg(j.id) filter (where j.later) as scheduled
      from job j)
  select b.now as "createdAt", w.scheduled, case when $2::boolean then ${fn}.open_lanes(w.lanes) end,
         ${fn}.keys_of_kept_jobs($1::text, $3::text[], $4::uuid[]) as "expiredKeys"
    from written w cross join batch b`;
}

/** All rows have the time of their batches. Request keys are inserted in sorted order, so that two intakes never wait for each other. */
function insertBatchesText(varying: readonly string[]): string {
  const rows = `(select ${batchSource.selectList(varying, firstItemParameter + itemSource.names.length)})`;
  const hasOneBatch = varying.length === 0;
  const columns = Object.keys(batchColumns).join(', ');
  return `new_batch as (
    insert into sluice.batches (tenant, created_at, upstreams, ${columns})
    select $1::text, (select clock_timestamp()), upstreams::text[], ${columns}
      from ${rows} h ${hasOneBatch ? '' : 'order by request_key'}
    returning created_at),
  batch as materialized (select max(created_at) as now from new_batch)`;
}

function insertItemsText(item: string): string {
  return `
    insert into sluice.stored_items (batch_id, index, idempotency_key, key_source, verdict, job_id, job_state, errors,
                                     line, label, ignored)
    select i.batch_id, i.index, i.idempotency_key, i.key_source, i.verdict, i.job_id,
           case when i.job_id is null or i.verdict = 'conflict' then null
                else nullif(coalesce(i.job_state, case when i.run_at > b.now then 'scheduled' else 'ready' end),
                            '${gone}') end,
           i.errors, decode(i.line, 'hex'), i.label, string_to_array(i.ignored, ',')
      from ${item} where i.line is not null or i.verdict <> 'accepted'`;
}

/** Each connection keeps the plans of these statements. */
const prepared = new Map<string, { readonly text: string; readonly name: string }>();
/** A plan takes a few hundred kB of the session's memory. A further shape is planned each time, unless it has only one item. */
const maxPrepared = 24;

function statementFor(shape: Shape): { readonly text: string; readonly name?: string } {
  const key = JSON.stringify(shape);
  const hasOneItem = shape.varyingInItems.length === 0;
  if (!prepared.has(key) && (prepared.size < maxPrepared || hasOneItem)) {
    prepared.set(key, { text: insertText(shape), name: `insert-batch-rows-${prepared.size}` });
  }
  return prepared.get(key) ?? { text: insertText(shape) };
}
