/**
 * Lets `sluice submit --key K` repeat its upload after other writes. Suppose that the batch K has set a price to 10, and
 * another file has set it to 8 since. A new plan gives the row a new key, so that the 10 is sent again. But the service
 * replays K only for the lines that it has stored. So each stored row keeps the key that it has in that batch.
 *
 * The service still compares each line, so it refuses another table under the same `--key`.
 */
import { plannedEntry } from '../../../system/text-file/not-sent.ts';
import type { BatchItem } from '../../library/index.ts';
import { withoutOrder } from '../calls/record-order.ts';
import { hashOf } from '../submission/hash-index.ts';
import { type KeyedItem, withKey, withoutSuffixes } from '../submission/item-keys.ts';
import type { FilePlan } from '../submission/plan-submission.ts';
import type { OwnKeys, Submission } from '../submission/submission.ts';

type Upload = Pick<FilePlan, 'lines' | 'objections'>;

/** undefined: the service has no batch with this key. */
export async function replayPlan(
  { client, calls, signal }: Submission,
  own: OwnKeys,
  plan: FilePlan,
  idempotencyKey: string,
): Promise<Upload | undefined> {
  const batchId = await client.submitLines([], { idempotencyKey }).findBatch({ signal });
  if (batchId === undefined) return undefined;
  const { counts } = await client.getBatch(batchId, { signal });
  async function* lines(): AsyncGenerator<string> {
    const storedItems = client.batchItems(batchId!, {}, { signal });
    for await (const item of own.items()) {
      const stored = item.index < counts.total ? (await storedItems.next()).value : undefined;
      yield stored === undefined ? plan.lineOf(item) : storedLine(item, stored, plan);
    }
  }
  // If the batch has all rows, nothing is sent, so the user has nothing to confirm.
  return { lines, objections: counts.total < calls.total ? plan.objections : [] };
}

/** The line from which the service has made the stored item. */
function storedLine(item: KeyedItem, stored: BatchItem, plan: FilePlan): string {
  const planned = plan.lineOf(item);
  const line = needsRebuild(stored, planned) ? rebuildLine(item, stored, plan) : planned;
  const isUnordered = stored.job_id !== null && plan.known.unorderedJobs.get(hashOf(stored.job_id)) !== undefined;
  return isUnordered ? withoutOrder(line) : line;
}

/**
 * An item that was not accepted does not show whether its line has named an earlier job. So the planned line stays if it
 * has the same key.
 */
function needsRebuild({ idempotency_key: key, verdict }: BatchItem, planned: string): boolean {
  return key !== null && (verdict === 'accepted' || JSON.parse(planned).idempotency_key !== key);
}

/** The row under its stored key, with the reference that such a key had in the plan (`lineOf` in plan-submission.ts). */
function rebuildLine(row: KeyedItem, stored: BatchItem, { known }: FilePlan): string {
  const key = stored.idempotency_key!;
  const replaces = stored.verdict === 'accepted' ? known.replacedKeys.get(stored.job_id!) : undefined;
  if (replaces !== undefined) return withKey(row.text, key, { replaces });
  if (key === row.key) return row.text;
  const wasKeptBack = plannedEntry(key) !== undefined;
  const isKeyOfOtherRequest = withoutSuffixes(key) !== row.key;
  const earlierJob = isKeyOfOtherRequest && stored.job_id !== null ? { duplicate_of: stored.job_id } : {};
  return withKey(row.text, key, wasKeptBack ? { replaces: key } : earlierJob);
}
