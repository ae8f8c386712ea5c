/** The items of a batch with the states of their jobs, as one page or as an export. */

import { type BatchDependencies, requireBatch } from '../get-batch.ts';
import { type BatchItem, findUnsuccessfulJobs, type ItemFilter, readBatchItems } from './read-items.ts';

/**
 * A page of items. `next` is the index where the next page continues, or null at the end. Throws a ProblemError
 * `not_found`, also for a batch of another tenant.
 */
export async function listBatchItems(
  { database }: BatchDependencies,
  tenant: string,
  batchId: string,
  filter: ItemFilter,
): Promise<{ readonly items: BatchItem[]; readonly next: number | null }> {
  const { counts } = await requireBatch(database, tenant, batchId);
  const jobIds =
    counts.total > filter.limit ? await findUnsuccessfulJobs(database, batchId, counts.total, filter) : null;
  const hasRefused = filter.state === null && counts.rejected + counts.conflict > 0;
  if ((jobIds?.length === 0 && !hasRefused) || (filter.verdict !== null && counts[filter.verdict] === 0)) {
    return { items: [], next: null };
  }
  // One extra item shows whether there is a next page.
  const items = await readBatchItems(database, batchId, { ...filter, jobIds, limit: filter.limit + 1 });
  const more = items.length > filter.limit;
  if (more) items.pop();
  return { items, next: more ? items.at(-1)!.index : null };
}

/** Items that one statement of an export reads. */
const exportItems = 1_000;

/**
 * All items that pass the filter, in order, page by page. Pages may be empty. It holds no transaction and no connection
 * between pages. Throws a ProblemError `not_found`, also for a batch of another tenant.
 */
export async function exportBatchItems(
  { database }: BatchDependencies,
  tenant: string,
  batchId: string,
  filter: Pick<ItemFilter, 'verdict' | 'state' | 'likeItem' | 'failed'>,
): Promise<AsyncIterable<readonly BatchItem[]>> {
  const { counts } = await requireBatch(database, tenant, batchId);
  return (async function* () {
    for (let after = -1; after < counts.total - 1; after += exportItems) {
      const until = after + exportItems;
      yield await readBatchItems(database, batchId, { ...filter, after, until, limit: exportItems });
    }
  })();
}
