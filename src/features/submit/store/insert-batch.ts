/** Stores new batches of one tenant in one transaction. Index used: batches_request_key. */
import pg from 'pg';
import type { Database, Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { RepeatTransactionError, type TransactionClient } from '../../../db/transaction.ts';
import type { BatchVerdict, RequestKey, Submission } from '../../../engine/decisions/items/submission.ts';
import { ascendingIds } from './ascending-ids.ts';
import { type Intake, type IntakeOptions, inIntake, RequestKeysStored } from './begin-intake.ts';
import { examineAhead } from './examine-ahead.ts';
import { storeItems } from './store-items.ts';

/** Its items are not yet checked against the definitions. */
export interface BatchToInsert extends Submission {
  readonly tenant: string;
  /** The API key of the request. Absent: Sluice itself submits the batch. */
  readonly apiKeyId?: string | null;
  readonly requestKey: RequestKey | null;
  /** The trace context of the request. undefined: it had none. */
  readonly traceparent?: string | undefined;
}

/**
 * Writes what must be committed together with the batches. It is committed only if all batches that it gets are new.
 */
type Alongside<T> = (client: TransactionClient, batches: readonly T[]) => Promise<unknown>;

/** `insertBatches` for one batch of any size. */
export async function insertBatch(
  database: Database,
  batch: BatchToInsert,
  alongside?: Alongside<BatchToInsert>,
): Promise<BatchVerdict | null> {
  // Examining long bodies can take seconds, which a replay does not need.
  if (await isReplay(database, batch)) return null;
  const items = await examineAhead(database, batch.tenant, batch.items);
  return (await insertBatches(database, [{ ...batch, items }], alongside))[0]!;
}

/**
 * The batches are durable when this returns. The result is in their order. null: another request has the request key,
 * and nothing of this batch was stored. All batches must have the same tenant.
 */
export async function insertBatches<T extends BatchToInsert>(
  database: Database,
  batches: readonly T[],
  alongside?: Alongside<T>,
  options?: IntakeOptions,
): Promise<Array<BatchVerdict | null>> {
  const stored = new Set<string>();
  for (;;) {
    const fresh = withoutReplays(batches, stored);
    if (fresh.length === 0) return batches.map(() => null);
    try {
      const verdicts = await inIntake(database, (intake) => insertNew(intake, fresh, alongside), options);
      return batches.map((batch) => verdicts[fresh.indexOf(batch)] ?? null);
    } catch (error) {
      if (!(error instanceof RequestKeysStored)) throw error;
      for (const key of error.keys) stored.add(key);
    }
  }
}

async function isReplay(client: Queryable, { tenant, requestKey }: BatchToInsert): Promise<boolean> {
  if (requestKey === null) return false;
  const text = `select from unnest(${fn}.stored_request_keys($1, $2))`;
  return (await client.query(text, [tenant, [requestKey.key]], 'read-request-keys')).length > 0;
}

/** Leaves out each batch whose request key is stored, or belongs to an earlier one of these batches. */
function withoutReplays<T extends BatchToInsert>(batches: readonly T[], stored: ReadonlySet<string>): readonly T[] {
  const free = new Set(batches.flatMap(({ requestKey }) => requestKey?.key ?? []).filter((key) => !stored.has(key)));
  return batches.filter(({ requestKey }) => requestKey === null || free.delete(requestKey.key));
}

async function insertNew<T extends BatchToInsert>(
  intake: Intake,
  fresh: readonly T[],
  alongside: Alongside<T> | undefined,
): Promise<BatchVerdict[]> {
  if (alongside !== undefined) {
    await intake.client.confirm();
    await alongside(intake.client, fresh);
  }
  const batches = ascendingIds(fresh.length).map((batchId, nth) => ({ ...fresh[nth]!, batchId, first: 0 }));
  try {
    const { verdicts, createdAt } = await storeItems(intake, { tenant: fresh[0]!.tenant, batches, lines: null });
    return batches.map(({ batchId, correlationId }, nth) => ({
      batchId,
      createdAt,
      correlationId,
      items: verdicts[nth]!,
    }));
  } catch (error) {
    // The insert has waited for the commit of the other request, so the next try sees it.
    const isRace = error instanceof pg.DatabaseError && error.constraint === 'batches_request_key';
    throw isRace ? new RepeatTransactionError('another request has taken a request key meanwhile') : error;
  }
}
