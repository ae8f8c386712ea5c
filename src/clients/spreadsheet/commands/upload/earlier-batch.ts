/**
 * The key of a file can lead to a batch that has other lines: a proxy has dropped some, or the batch was closed before it had all.
 * That batch never takes the missing lines. A new batch does, and the lines that were stored are duplicates in it.
 */
import type { SluiceClient } from '../../../library/index.ts';
import { unlessUnreadable } from '../../expected-errors.ts';
import { receiptsOf } from '../../submission/receipts.ts';
import { type Gap, nextKey } from './gap-words.ts';

/** Why a person must decide about a new batch. */
export type Obstacle = 'cancelled' | 'forgotten' | 'ordered' | 'unreadable';

export async function obstacleOf(
  client: SluiceClient,
  { batchId, isOrdered }: Gap & { readonly batchId: string },
  idempotencyKey: string,
  signal: AbortSignal,
): Promise<Obstacle | undefined> {
  const hasForgotten = await hasForgottenKeys(client, batchId, signal).catch(unlessUnreadable);
  const batch = await client.getBatch(batchId, { signal }).catch(unlessUnreadable);
  if (hasForgotten === undefined || batch === undefined) return 'unreadable';
  const obstacle = hasForgotten ? 'forgotten' : batch.status === 'cancelled' ? 'cancelled' : isOrdered && 'ordered';
  if (!obstacle) return undefined;
  // If the next batch exists, the person has decided already.
  const next = await client.submitLines([], { idempotencyKey: nextKey(idempotencyKey) }).findBatch({ signal });
  return next === undefined ? obstacle : undefined;
}

/** The service forgets the oldest key first. The job of a duplicate can be much older than the batch. */
async function hasForgottenKeys(client: SluiceClient, batchId: string, signal: AbortSignal): Promise<boolean> {
  const keys: string[] = [];
  for (const verdict of ['accepted', 'duplicate'] as const) {
    const { value: oldest } = await client.batchItems(batchId, { verdict }, { signal }).next();
    if (oldest !== undefined) keys.push(oldest.idempotency_key!);
  }
  return (await receiptsOf(client, keys, signal)).includes(undefined);
}
