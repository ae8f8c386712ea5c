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
      const line = stored ? storedLine(item, stored, plan.lineOf(item)) : plan.lineOf(item);
      yield stored?.job_id && plan.unorderedJobs.get(hashOf(stored.job_id)) !== undefined ? withoutOrder(line) : line;
    }
  }
  // If the batch has all rows, nothing is sent, so the user has nothing to confirm.
  return { lines, objections: counts.total < calls.total ? plan.objections : [] };
}

/** Rebuilds the line from which the service has made the stored item. */
function storedLine({ text, key }: KeyedItem, stored: BatchItem, planned: string): string {
  const { idempotency_key: storedKey, job_id, verdict } = stored;
  if (key === null || storedKey === null) return planned;
  if (plannedEntry(storedKey)) return withKey(text, storedKey, { replaces: storedKey });
  // A row that names its earlier job has a member that the stored item does not show.
  if (verdict !== 'accepted' && JSON.parse(planned).idempotency_key === storedKey) return planned;
  if (storedKey === key) return text;
  const namesJob = job_id !== null && withoutSuffixes(storedKey) !== key;
  return withKey(text, storedKey, namesJob ? { duplicate_of: job_id } : {});
}
