/**
 * Decides which stream may add to which batch, and until when. This is a row with an expiry time. A lock would need a
 * connection for as long as the client takes. A stream that is too slow loses the row and finds out at its next chunk
 * (append-to-batch.ts).
 *
 * Invariant: a batch is incomplete exactly while it has a row in batch_streams. Lock order: batches, batch_streams.
 */

import { and, eq, lte, sql } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { clockTime, hex, inSeconds, orm } from '../../../db/orm.ts';
import { batches, batchStreams as streams } from '../../../db/schema.ts';
import { inTransaction, RepeatTransactionError, type TransactionClient } from '../../../db/transaction.ts';
import { newId } from './ascending-ids.ts';
import type { BatchToInsert } from './insert-batch.ts';

export interface StreamToBegin extends Omit<BatchToInsert, 'items' | 'callback'> {
  /** A UUID that identifies this stream. */
  readonly holder: string;
  readonly holdSeconds: number;
  /** Runs in the transaction that creates the batch, and may throw. It does not run when a stream resumes. */
  readonly onCreated?: (client: TransactionClient, batchId: string) => Promise<void>;
}

export type BegunStream =
  /** This stream may add lines. `stored`: the number of stored lines. */
  | { readonly kind: 'held'; readonly batchId: string; readonly stored: number }
  /** The batch has ended with `stored` lines. They can be answered again, but no more can be added. */
  | { readonly kind: 'ended'; readonly batchId: string; readonly stored: number }
  /** Another stream holds the batch. If it has died, the hold ends after `leftSeconds`. */
  | { readonly kind: 'busy'; readonly batchId: string; readonly leftSeconds: number }
  /** The request key belongs to another request. */
  | { readonly kind: 'reused'; readonly batchId: string };

/** Creates the batch of a stream, or takes over the batch with its request key. */
export function beginStream(database: Database, stream: StreamToBegin): Promise<BegunStream> {
  const { tenant, name, correlationId, requestKey, traceparent, holder, holdSeconds } = stream;
  return inTransaction(database, async (client): Promise<BegunStream> => {
    const [made] = await client.query<{ id: string }>(
      `with made as (
         insert into sluice.batches (id, tenant, api_key_id, correlation_id, request_key, request_fingerprint,
                                     total, accepted, duplicate, conflict, rejected, traceparent, name, upstreams)
         values ($1, $2, $10, $3, $4, decode($5, 'hex'), 0, 0, 0, 0, 0, $8, $9, '{}')
             on conflict (tenant, request_key) where request_key is not null do nothing
         returning id)
       insert into sluice.batch_streams (batch_id, holder, held_until)
       select m.id, $6, clock_timestamp() + make_interval(secs => $7::float8) from made m
       returning batch_id as id`,
      [
        newId(),
        tenant,
        correlationId,
        requestKey?.key ?? null,
        requestKey?.fingerprint ?? null,
        holder,
        holdSeconds,
        traceparent ?? null,
        name ?? null,
        stream.apiKeyId ?? null,
      ],
      'begin-stream',
    );
    if (made !== undefined) {
      await stream.onCreated?.(client, made.id);
      return { kind: 'held', batchId: made.id, stored: 0 };
    }
    const [known] = await orm(client, 'find-stream')
      .select({ id: batches.id, fingerprint: hex(batches.requestFingerprint) })
      .from(batches)
      .where(and(eq(batches.tenant, tenant), eq(batches.requestKey, requestKey!.key)));
    if (known === undefined) throw new RepeatTransactionError('retention has deleted the batch');
    const batchId = known.id;
    if (known.fingerprint !== requestKey!.fingerprint) return { kind: 'reused', batchId };
    const taken = await orm(client, 'take-stream')
      .update(streams)
      .set({ holder, heldUntil: inSeconds(holdSeconds) })
      .where(and(eq(streams.batchId, batchId), lte(streams.heldUntil, clockTime)))
      .returning();
    // Count only now, because the previous holder may just have stored a chunk.
    const left = sql<number | null>`extract(epoch from ${streams.heldUntil} - ${clockTime})::float8`;
    const [batch] = await orm(client, 'count-stored-lines')
      .select({ total: batches.total, left })
      .from(batches)
      .leftJoin(streams, eq(streams.batchId, batches.id))
      .where(eq(batches.id, batchId));
    if (batch === undefined) throw new RepeatTransactionError('retention has deleted the batch');
    if (taken.length === 1) return { kind: 'held', batchId, stored: batch.total };
    if (batch.left === null) return { kind: 'ended', batchId, stored: batch.total };
    return { kind: 'busy', batchId, leftSeconds: batch.left };
  });
}

/** Keeps the hold while no chunk comes. false: another stream holds the batch, or it has ended. */
export async function renewStream(
  database: Database,
  { batchId, holder, holdSeconds }: { batchId: string; holder: string; holdSeconds: number },
): Promise<boolean> {
  const rows = await orm(database, 'renew-stream')
    .update(streams)
    .set({ heldUntil: inSeconds(holdSeconds) })
    .where(heldBy(batchId, holder))
    .returning();
  return rows.length === 1;
}

/** Gives up the batch, so that a client can resume it at once. */
export async function releaseStream(database: Database, batchId: string, holder: string): Promise<void> {
  // A renewal may still be on its way. It finds another holder, and changes nothing.
  await orm(database, 'release-stream')
    .update(streams)
    .set({ holder: newId(), heldUntil: clockTime })
    .where(heldBy(batchId, holder));
}

/** Returned by each statement that ends a stream, so that the batch gets its callback. */
const noteClosedText = `${fn}.note_change('batch_closed', array[batch_id])`;
const noteClosed = { noted: sql.raw(noteClosedText) };

/** Ends the batch after its last line. false: this stream did not hold the batch. */
export async function endStream(database: Database, batchId: string, holder: string): Promise<boolean> {
  const rows = await orm(database, 'end-stream').delete(streams).where(heldBy(batchId, holder)).returning(noteClosed);
  return rows.length === 1;
}

/** Ends a batch in its current state. A stream that still sends lines finds it ended. The caller checks the tenant. */
export async function closeStream(database: Database, batchId: string): Promise<void> {
  await orm(database).delete(streams).where(eq(streams.batchId, batchId)).returning(noteClosed);
}

/** Ends at most `max` streams that were silent for this time, and marks their batches as abandoned. Returns how many. */
export async function closeSilentStreams(
  database: Database,
  { silentSeconds, max }: { silentSeconds: number; max: number },
): Promise<number> {
  const closed = await database.query(
    `with silent as (
       select b.id from sluice.batch_streams s join sluice.batches b on b.id = s.batch_id
        where s.held_until < clock_timestamp() - make_interval(secs => $1::float8)
        order by s.held_until limit $2
          for no key update of b skip locked for update of s skip locked),
     marked as (update sluice.batches b set is_abandoned = true where b.id = any (array(select id from silent)))
     delete from sluice.batch_streams s where s.batch_id in (select id from silent)
     returning ${noteClosedText}`,
    [silentSeconds, max],
  );
  return closed.length;
}

function heldBy(batchId: string, holder: string) {
  return and(eq(streams.batchId, batchId), eq(streams.holder, holder));
}
