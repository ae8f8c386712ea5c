/** A duplicate or a conflict can name a job that was erased. Such an item must not bring the erased data back. */

import type { TransactionClient } from '../../../db/transaction.ts';
import { eraseLateItems } from '../../../engine/io/jobs/after-erasure.ts';
import type { BatchRow } from './batch-rows.ts';
import type { RowsPosition } from './insert-batch-rows.ts';

/**
 * Erases the labels of such items, and the file of their batch. Call it after the rows are sent.
 * Its statement is sent before it returns. A batch of new items needs none.
 */
export async function eraseLateTexts(
  client: TransactionClient,
  { tenant, lines }: RowsPosition,
  rows: readonly BatchRow[],
): Promise<void> {
  // Only a stream can have a file before it has all its items.
  const mayHaveFile = lines !== null;
  const erasable = rows.filter(({ behind, label }) => behind?.kind === 'stored' && (label !== null || mayHaveFile));
  const jobIds = erasable.map(({ jobId }) => jobId!);
  if (jobIds.length > 0) await eraseLateItems(client, tenant, jobIds);
}
