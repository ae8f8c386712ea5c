/**
 * Stores items in one transaction, with the same number of statements however many there are. The order of the steps is
 * the lock order of all intakes: queues and upstreams, accounts, ordering keys, jobs that are replaced, keys, lanes,
 * the row of the batch, jobs that are superseded. A usual intake has two round trips: up to the lanes, and from the
 * batch to the commit.
 *
 * Invariants:
 * - A key is taken in the same commit that stores its job.
 * - If several batches have the same key at once, exactly one accepts it. The others wait for its commit and find the
 *   key known.
 * - Keys are inserted in sorted order, so that two batches never wait for each other.
 * - `job_seq` numbers the accepted items in their order.
 */

import type { ItemVerdict, RequestedJob, SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import { needsRetry, wentElsewhere } from '../../../engine/decisions/items/verdicts.ts';
import type { LaneGroup } from '../../../engine/io/definitions/lane-groups.ts';
import type { LaneKey } from '../../../engine/io/definitions/lanes.ts';
import { eraseLateItems } from '../../../engine/io/jobs/after-erasure.ts';
import type { Callback } from '../../../engine/model/jobs/callback.ts';
import type { BatchHead, BatchRow, PartSummary } from './batch-rows.ts';
import type { Intake } from './begin-intake.ts';
import { insertCallback } from './callback-rows.ts';
import { checkItems, groupKeysOf } from './check-items.ts';
import { findConflictsInDoubt, reusedKey } from './conflicts.ts';
import { withEarlierKeys } from './earlier-keys.ts';
import { sampleAccepted, withExpiredKeys } from './expired-keys.ts';
import { findIgnored, type IgnoredByItem } from './find-ignored.ts';
import { insertBatchRows, type RowsPosition } from './insert-batch-rows.ts';
import { markUnretryable } from './mark-unretryable.ts';
import { withNamedJobs } from './named-jobs.ts';
import { joinOrders, lockOrders } from './order-jobs.ts';
import { lockReplaced, markRejectedDoubts, replaceJobs } from './replace-jobs.ts';
import { type TakenKeys, takeKeys } from './take-keys.ts';

/** The items that one batch gains. */
export interface BatchPart extends BatchHead {
  /** The index of its first item. */
  readonly first: number;
  readonly items: readonly SubmittedItem[];
  readonly callback?: Callback | null;
}

export interface StoredItems {
  /** Of each batch. */
  readonly verdicts: ItemVerdict[][];
  /** Of the new rows. */
  readonly createdAt: Date;
}

/**
 * Checks the items, takes their keys, makes their jobs and stores their rows: everything that is the same for a new
 * batch and for one that grows. It is the last work of its `inIntake`, because it may commit.
 * Several batches get the verdicts that they would get one after the other.
 * @param growStream adds the summary to the row of a stream's batch. It must send that statement before its first
 * `await`, because the rows of the items are sent behind it
 */
export async function storeItems(
  { client, begin }: Intake,
  position: Omit<RowsPosition, 'batches'> & { readonly batches: readonly BatchPart[] },
  growStream?: (summary: PartSummary) => Promise<void>,
): Promise<StoredItems> {
  const { tenant, batches } = position;
  const submitted = ([] as SubmittedItem[]).concat(...batches.map((part) => part.items));
  const places: Place[] = [];
  batches.forEach(({ first, items }, batch) => {
    for (const nth of items.keys()) places.push({ at: places.length, batch, index: first + nth });
  });
  const indexes = places.map(({ index }) => index);
  const requestKeys = batches.flatMap(({ requestKey }) => requestKey?.key ?? []);
  const found = await begin({ tenant, groups: groupKeysOf(submitted), requestKeys });
  const { items: checked, groups } = await checkItems(
    client,
    tenant,
    await withEarlierKeys(client, tenant, submitted),
    indexes,
    found,
  );
  const orders = await lockOrders(client, tenant, checked);
  const replacing = await lockReplaced(client, tenant, checked, indexes);
  const { items, replaces } = replacing;
  const lanes = items.map(({ job, issues }, at) =>
    job === null || issues.length > 0 ? null : laneOf(job, groups[at]!),
  );
  const keys = await takeKeys(client, tenant, items, lanes);
  await client.confirm();
  const decided = await withNamedJobs(client, tenant, items, keys.verdicts);
  const inDoubt = await findConflictsInDoubt(client, decided);
  const taken = { ...keys, verdicts: decided, inDoubt, ignored: await findIgnored(client, items, decided) };
  const rows = items.map((item, at) => toRow(item, places[at]!, items, taken));
  const summaries = summarize(batches, items, rows);
  if (growStream !== undefined) client.assume(growStream(summaries[0]!));
  const opensLanes = !replaces && orders === null;
  const sample = splitByBatch(batches, rows).flatMap(sampleAccepted);
  const inserting = insertBatchRows(client, { ...position, summaries, rows, opensLanes, sample });
  const sent = batches.map(({ batchId, callback }) => callback && insertCallback(client, batchId, callback));
  const held = replaces ? await replaceJobs(client, replacing, rows) : none;
  if (orders !== null) sent.push(joinOrders(client, tenant, orders, rows));
  // Only a stream can have a file before it has all its items.
  const erasable = rows.filter(
    ({ behind, label }) => behind?.kind === 'stored' && (label !== null || position.lines !== null),
  );
  if (erasable.length > 0)
    sent.push(
      eraseLateItems(
        client,
        tenant,
        erasable.map(({ jobId }) => jobId!),
      ),
    );
  // Otherwise, `markUnretryable` may have to read.
  if (!replaces && !rows.some(hasFailedJob)) client.commitAhead();
  const [[inserted]] = await Promise.all([inserting, ...sent]);
  const { createdAt, expiredKeys } = inserted!;
  const scheduled = new Set(inserted!.scheduled);
  const unmarked = rows.map((row) => toVerdict(row, { scheduled, held }));
  const verdicts = await markUnretryable(client, replaces ? await markRejectedDoubts(client, unmarked) : unmarked);
  return { verdicts: splitByBatch(batches, withExpiredKeys(verdicts, expiredKeys)), createdAt };
}

function splitByBatch<T>(parts: readonly BatchPart[], all: readonly T[]): T[][] {
  const rest = [...all];
  return parts.map((part) => rest.splice(0, part.items.length));
}

function hasFailedJob({ verdict, behind }: BatchRow): boolean {
  return behind?.kind === 'stored' && needsRetry(verdict, behind.state);
}

/** `at` counts the items of all batches. */
type Place = Pick<BatchRow, 'batch' | 'index'> & { readonly at: number };

const none: ReadonlySet<string> = new Set();

function summarize(
  parts: readonly BatchPart[],
  items: readonly SubmittedItem[],
  rows: readonly BatchRow[],
): PartSummary[] {
  const summaries = parts.map((part) => ({
    total: part.items.length,
    accepted: 0,
    duplicate: 0,
    conflict: 0,
    rejected: 0,
    elsewhere: 0,
    upstreams: new Set<string>(),
  }));
  rows.forEach(({ batch, verdict, wentElsewhere }, at) => {
    const summary = summaries[batch]!;
    summary[verdict] += 1;
    if (wentElsewhere) summary.elsewhere += 1;
    if (verdict === 'accepted' || verdict === 'duplicate') summary.upstreams.add(items[at]!.job!.upstream);
  });
  return summaries.map((summary) => ({ ...summary, upstreams: [...summary.upstreams] }));
}

function laneOf(job: RequestedJob, group: LaneGroup): LaneKey {
  return { groupId: group.id!, partitionKey: job.partitionKey ?? '' };
}

interface DecidedItems extends TakenKeys {
  readonly ignored: IgnoredByItem;
  readonly inDoubt: ReadonlySet<string>;
}

function toRow(
  { key, keySource, label = null, issues }: SubmittedItem,
  { at, batch, index }: Place,
  items: readonly SubmittedItem[],
  { verdicts, jobIds, laneIds, ignored, inDoubt }: DecidedItems,
): BatchRow {
  const decided = verdicts[at]!;
  const { verdict } = decided;
  if (verdict === 'accepted') {
    return {
      batch,
      index,
      key,
      keySource,
      label,
      verdict,
      laneId: laneIds[at]!,
      jobId: jobIds[at]!,
      behind: { kind: 'new', job: items[at]!.job! },
      issues,
    };
  }
  const base = { batch, index, key, keySource, label, verdict, laneId: null, jobId: null, behind: null, issues };
  if (verdict === 'rejected') return base;
  const found = {
    ...base,
    issues: verdict === 'conflict' ? [reusedKey(index, decided, inDoubt)] : [],
    ignored: ignored.get(at),
  };
  if ('known' in decided) {
    const { jobId, jobState } = decided.known;
    return { ...found, jobId, behind: { kind: 'stored', state: jobState }, wentElsewhere: wentElsewhere(decided) };
  }
  return { ...found, jobId: jobIds[decided.first]!, behind: { kind: 'new', job: items[decided.first]!.job! } };
}

function toVerdict(
  row: BatchRow,
  { scheduled, held }: Readonly<Record<'scheduled' | 'held', ReadonlySet<string>>>,
): ItemVerdict {
  const { index, key, keySource, verdict, jobId, behind, issues, ignored = null } = row;
  let jobState: ItemVerdict['jobState'] = null;
  if (jobId !== null && held.has(jobId)) jobState = 'held';
  else if (behind?.kind === 'stored') jobState = behind.state;
  else if (behind !== null) jobState = scheduled.has(jobId!) ? 'scheduled' : 'ready';
  if (verdict === 'conflict') jobState = null;
  const item = { index, key, keySource, verdict, jobId, jobState, ignored, issues };
  return row.wentElsewhere ? { ...item, wentElsewhere: true } : item;
}
