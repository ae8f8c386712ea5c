/**
 * Reads the first response to a batch with a request key, or to the lines of a stream.
 * Indexes used: batches_request_key, batch_items_pkey and jobs_batch.
 */

import { and, eq, gte, sql } from 'drizzle-orm';
import { commitNothing } from '../../../db/check-writable.ts';
import type { Database } from '../../../db/database.ts';
import { hex, orm } from '../../../db/orm.ts';
import { batches, batchItems, storedItems } from '../../../db/schema.ts';
import type { BatchVerdict, ItemVerdict, RequestKey } from '../../../engine/decisions/items/submission.ts';
import { ProblemError } from '../../../system/errors.ts';
import { withExactNumbers } from './earlier-keys.ts';
import { markExpiredKeys } from './expired-keys.ts';
import { markUnretryable } from './mark-unretryable.ts';

/** null: the tenant has no batch with this key. Throws a ProblemError if the key belongs to another request. */
export async function readReplay(
  database: Database,
  tenant: string,
  requestKey: RequestKey,
): Promise<BatchVerdict | null> {
  const { id, createdAt, correlationId, elsewhere } = batches;
  const [batch] = await orm(database, 'read-replay')
    .select({ id, createdAt, correlationId, elsewhere, fingerprint: hex(batches.requestFingerprint) })
    .from(batches)
    .where(and(eq(batches.tenant, tenant), eq(batches.requestKey, requestKey.key)));
  if (batch === undefined) return null;
  const isRounded =
    batch.fingerprint !== requestKey.fingerprint && batch.fingerprint !== requestKey.labelledFingerprint;
  if (isRounded && batch.fingerprint !== requestKey.roundedFingerprint) throw reusedRequestKey(batch.id);
  const items = await readVerdicts(database, batch.id, { from: 0, max: null });
  if (isRounded && (await withExactNumbers(database, tenant, items)).size > 0) throw reusedRequestKey(batch.id);
  // A batch can be visible before the standby has it: after a restart of the server, or if a person cancelled the wait.
  await commitNothing(database);
  return {
    batchId: batch.id,
    createdAt: batch.createdAt,
    correlationId: batch.correlationId,
    elsewhere: batch.elsewhere,
    items: await markExpiredKeys(database, tenant, items),
  };
}

export function reusedRequestKey(batchId: string): ProblemError {
  const detail = `the Idempotency-Key was used for batch ${batchId}, whose request was different; use a new Idempotency-Key header, and keep the keys of the items`;
  return new ProblemError('idempotency_key_reused', detail);
}

/**
 * At most `max` verdicts of a batch as they were first returned, in order, from the index `from` on. null: all.
 * `line` is the SHA-256 of the item's line in a stream; null: the item came in a JSON batch.
 */
export async function readVerdicts(
  database: Database,
  batchId: string,
  { from, max }: { readonly from: number; readonly max: number | null },
) {
  const { index, idempotencyKey: key, keySource, verdict, jobId, jobState } = batchItems;
  const issues = sql<ItemVerdict['issues']>`coalesce(${batchItems.errors}::json, '[]')`;
  const ignored = sql<ItemVerdict['ignored']>`case when ${verdict} = 'duplicate' then (
    select x.ignored from ${storedItems} x where x.batch_id = ${batchId} and x.index = batch_items.index) end`;
  const verdicts = await orm(database, 'read-verdicts')
    .select({ index, key, keySource, verdict, jobId, jobState, ignored, issues, line: hex(batchItems.line) })
    .from(batchItems)
    .where(and(eq(batchItems.batchId, batchId), gte(index, from)))
    .orderBy(index)
    .limit(sql.placeholder('max'))
    .execute({ max });
  return markUnretryable(database, verdicts);
}
