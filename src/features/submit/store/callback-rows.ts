/** The rows that say which batches report what. The SQL is in sql/jobs/batch-ends.sql and needed-actions.sql. */

import { and, eq, sql } from 'drizzle-orm';
import type { Database, Queryable } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import { orm } from '../../../db/orm.ts';
import { actionCallbacks, batchEnds } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import type { Callback } from '../../../engine/model/jobs/callback.ts';
import type { Reported, Wait } from '../needed-actions.ts';
import type { BatchPart } from './item-rows.ts';

export interface PendingCallback extends Pick<Callback, 'upstream' | 'path'> {
  readonly batchId: string;
  readonly tenant: string;
  readonly correlationId: string | null;
}

export interface ActionCheck extends PendingCallback {
  /** The number of its `needs_action` callbacks so far. */
  readonly sent: number;
  readonly reported: Reported;
}

export interface BatchEnd extends PendingCallback, Pick<Callback, 'events'> {
  /** How often the batch has ended before. */
  readonly ends: number;
  readonly lastEnd: string | null;
  readonly version: number;
}

export function insertCallback(
  client: TransactionClient,
  batchId: string,
  { upstream, path, events }: Callback,
): Promise<unknown> {
  return client.query(`select ${fn}.watch_batch($1, $2, $3, $4)`, [batchId, upstream, path, events], 'watch-batch');
}

/** Sends one statement for each batch that has a callback, and does not wait for the results. */
export function insertCallbacks(client: TransactionClient, batches: readonly BatchPart[]): Promise<unknown>[] {
  return batches.flatMap(({ batchId, callback }) => (callback ? [insertCallback(client, batchId, callback)] : []));
}

/** Checks the batches that have changed. Returns whether more are left. */
export async function checkBatchEnds(database: Queryable, maxBatches: number, maxItems: number): Promise<boolean> {
  return selectValue(database, `${fn}.check_batch_ends($1, $2)`, [maxBatches, maxItems], 'check-batch-ends');
}

/** Batches in which a check has found nothing to wait for, by id. Other workers do not get them for some seconds. */
export function takeBatchEnds(database: Database, maxBatches: number, maxItems: number): Promise<BatchEnd[]> {
  const text = `select * from ${fn}.take_batch_ends($1, $2)`;
  return database.query<BatchEnd>(text, [maxBatches, maxItems], 'take-batch-ends');
}

/** Stores the `lastEnd` of each. Repeating it changes nothing. */
export async function noteBatchEnds(client: Queryable, ends: readonly BatchEnd[]): Promise<void> {
  if (ends.length === 0) return;
  await client.query(
    `select count(${fn}.note_batch_end(e."batchId", e.ends, e.version, e."lastEnd"))
       from json_to_recordset($1) e ("batchId" uuid, ends int, version int, "lastEnd" text)`,
    [JSON.stringify(ends, ['batchId', 'ends', 'version', 'lastEnd'])],
    'note-batch-ends',
  );
}

/** For a batch that has an unfinished job again. The next check reads all its items. */
export async function checkAgain(database: Database, batchId: string): Promise<void> {
  await orm(database)
    .update(batchEnds)
    .set({ state: 'due', below: null })
    .where(and(eq(batchEnds.batchId, batchId), eq(batchEnds.state, 'ended')));
}

/** The batches that are next to be checked for `needs_action`. Other workers do not get them for a second or longer. */
export function takeActionChecks(database: Database, maxBatches: number, maxItems: number): Promise<ActionCheck[]> {
  const text = `select * from ${fn}.take_action_checks($1, $2)`;
  return database.query<ActionCheck>(text, [maxBatches, maxItems], 'take-action-checks');
}

/** By batch. */
export async function readWaits(database: Database, batchIds: readonly string[]): Promise<Map<string, Wait[]>> {
  const rows = await database.query<{ id: string; waits: Wait[] }>(
    `select b.id, to_json(array(select w from ${fn}.batch_waits(b.id) w)) as waits from unnest($1::uuid[]) b (id)`,
    [batchIds],
    'read-batch-waits',
  );
  return new Map(rows.map(({ id, waits }) => [id, waits]));
}

/** Runs in the transaction that stores the job of the callback. */
export async function noteReport(
  client: TransactionClient,
  batchId: string,
  report: { readonly sent: number; readonly lastKey: string; readonly reported: Reported },
): Promise<void> {
  const checkAt = sql.raw(`${fn}.at_us(${fn}.clock_us()) + interval '1 minute'`);
  await orm(client)
    .update(actionCallbacks)
    .set({ ...report, checkAt })
    .where(eq(actionCallbacks.batchId, batchId));
}
