/** Callbacks of unfinished batches: one row for each event that a batch has asked for. The rows are deleted when the batch ends. */

import { eq, sql } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { orm } from '../../../db/orm.ts';
import { actionCallbacks, batchCallbacks } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import type { Callback, CallbackEvent } from '../../../engine/jobs/callback.ts';
import type { Reported, Wait } from '../needed-actions.ts';

export interface PendingCallback extends Pick<Callback, 'upstream' | 'path'> {
  readonly batchId: string;
  readonly tenant: string;
  readonly correlationId: string | null;
  readonly cancelled: boolean;
}

export interface ActionCheck extends PendingCallback {
  readonly mayHaveEnded: boolean;
  /** The number of its `needs_action` callbacks so far. */
  readonly sent: number;
  readonly reported: Reported;
}

const tables = { ended: batchCallbacks, needs_action: actionCallbacks } as const;

export async function insertCallback(
  client: TransactionClient,
  batchId: string,
  { upstream, path, events }: Callback,
): Promise<void> {
  for (const event of new Set(events)) await orm(client).insert(tables[event]).values({ batchId, upstream, path });
}

/** The callbacks `ended` of batches that may have ended. */
export function findCallbacks(database: Database, max: number): Promise<PendingCallback[]> {
  return database.query<PendingCallback>(`select * from ${fn}.find_callbacks($1)`, [max], 'find-callbacks');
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

/** The batch is not checked for its end before this job has ended. */
export async function postponeCallback(
  database: Database,
  event: CallbackEvent,
  batchId: string,
  jobId: string,
): Promise<void> {
  await orm(database).update(tables[event]).set({ waitsFor: jobId }).where(eq(tables[event].batchId, batchId));
}

export async function deleteCallback(database: Database, event: CallbackEvent, batchId: string): Promise<void> {
  await orm(database).delete(tables[event]).where(eq(tables[event].batchId, batchId));
}
