/**
 * Stores items in one transaction, with the same number of statements however many there are. The order of the steps is the
 * lock order of all intakes: queues and upstreams, accounts, ordering keys, jobs that are replaced, keys, lanes, the row of the
 * batch, jobs that are superseded.
 *
 * Invariants:
 * - A key is taken in the same commit that stores its job.
 * - If several batches have the same key at once, exactly one accepts it. The others wait for its commit and find the key
 *   known.
 * - Keys are inserted in sorted order, so that two batches never wait for each other.
 * - `job_seq` numbers the accepted items in their order.
 */

import type { Database } from '../../../db/database.ts';
import { selectPlan } from '../../../db/plans.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { type LaneGroup, withLaneGroups } from '../../../engine/definitions/lane-groups.ts';
import { holdLanes, type LaneKey } from '../../../engine/definitions/lanes.ts';
import type { ItemVerdict, RequestedJob, SubmittedItem } from '../../../engine/items/submission.ts';
import type { Verdict } from '../../../engine/jobs/job.ts';
import type { Issue } from '../../../system/errors.ts';
import { checkItems } from './check-items.ts';
import { withEarlierKeys } from './earlier-keys.ts';
import { findIgnored, type IgnoredByItem } from './find-ignored.ts';
import { type BatchRow, insertBatchRows, type RowsPosition } from './insert-batch-rows.ts';
import { markUnretryable } from './mark-unretryable.ts';
import { withNamedJobs } from './named-jobs.ts';
import { joinOrders, lockOrders } from './order-jobs.ts';
import { lockReplaced, replaceJobs } from './replace-jobs.ts';
import { type TakenKeys, takeKeys } from './take-keys.ts';

/** For a small batch, a generic plan saves a third of the time. */
const planSettings = selectPlan('lookups', 'generic', 'no_bitmaps');

/** Runs `work` with `storeItems` in a transaction. */
export function inIntake<T>(database: Database, work: (client: TransactionClient) => Promise<T>): Promise<T> {
  const settled = async (client: TransactionClient) => {
    const [, result] = await Promise.all([client.query(planSettings, [], 'set-plans'), work(client)]);
    return result;
  };
  return withLaneGroups(database, settled, { before: 'intake.before_commit', after: 'intake.after_commit' });
}

/** The items that one batch gains. */
export interface BatchPart {
  readonly batchId: string;
  readonly correlationId: string | null;
  /** The index of its first item. */
  readonly first: number;
  readonly items: readonly SubmittedItem[];
}

/** What the row of a batch records of these items. */
export interface PartSummary extends Record<Verdict | 'total', number> {
  /** Of the items that have a job, in the order of their first use. */
  readonly upstreams: string[];
}

/**
 * Checks the items, takes their keys, makes their jobs and stores their rows: everything that is the same for a new batch
 * and for one that grows. Runs under `inIntake`.
 * Several batches get the verdicts that they would get one after the other. The result has the verdicts of each batch.
 * @param writeBatchRows creates the rows of the batches, or adds the summaries to them. It must send that
 * statement before its first `await`, because the statement that needs the rows is sent behind it
 */
export async function storeItems(
  client: TransactionClient,
  position: Omit<RowsPosition, 'batches'> & { readonly batches: readonly BatchPart[] },
  writeBatchRows: (summaries: readonly PartSummary[]) => Promise<void>,
): Promise<ItemVerdict[][]> {
  const { tenant, batches } = position;
  const submitted = ([] as SubmittedItem[]).concat(...batches.map((part) => part.items));
  const places: Place[] = [];
  batches.forEach(({ first, items }, batch) => {
    for (const nth of items.keys()) places.push({ at: places.length, batch, index: first + nth });
  });
  const indexes = places.map(({ index }) => index);
  const { items: checked, groups } = await checkItems(
    client,
    tenant,
    await withEarlierKeys(client, tenant, submitted),
    indexes,
  );
  const orders = await lockOrders(client, tenant, checked);
  const replacing = await lockReplaced(client, tenant, checked, indexes);
  const { items, replaces } = replacing;
  const lanes = items.map(({ job, issues }, at) =>
    job === null || issues.length > 0 ? null : laneOf(job, groups[at]!),
  );
  const [keys, laneIds] = await Promise.all([takeKeys(client, tenant, items), holdLanes(client, tenant, lanes)]);
  const decided = await withNamedJobs(client, tenant, items, keys.verdicts);
  const taken = { ...keys, verdicts: decided, ignored: await findIgnored(client, items, decided) };
  const rows = items.map((item, at) => toRow(item, places[at]!, items, taken, laneIds[at]!));
  // If both fail, the error of the first statement arrives first.
  const [, scheduled] = await Promise.all([
    writeBatchRows(summarize(batches, items, rows)),
    insertBatchRows(client, position, rows, { opensLanes: !replaces && orders === null }),
  ]);
  const held = replaces ? await replaceJobs(client, replacing, rows) : none;
  if (orders !== null) await joinOrders(client, tenant, orders, rows);
  const verdicts = await markUnretryable(
    client,
    rows.map((row) => toVerdict(row, { scheduled, held })),
  );
  return batches.map((part) => verdicts.splice(0, part.items.length));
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
    upstreams: new Set<string>(),
  }));
  rows.forEach(({ batch, verdict }, at) => {
    const summary = summaries[batch]!;
    summary[verdict] += 1;
    if (verdict === 'accepted' || verdict === 'duplicate') summary.upstreams.add(items[at]!.job!.upstream);
  });
  return summaries.map((summary) => ({ ...summary, upstreams: [...summary.upstreams] }));
}

function laneOf(job: RequestedJob, group: LaneGroup): LaneKey {
  return { groupId: group.id!, partitionKey: job.partitionKey ?? '' };
}

function toRow(
  { key, keySource, label = null, issues }: SubmittedItem,
  { at, batch, index }: Place,
  items: readonly SubmittedItem[],
  { verdicts, jobIds, ignored }: TakenKeys & { readonly ignored: IgnoredByItem },
  laneId: number | null,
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
      laneId,
      jobId: jobIds[at]!,
      behind: { kind: 'new', job: items[at]!.job! },
      issues,
    };
  }
  const base = { batch, index, key, keySource, label, verdict, laneId: null, jobId: null, behind: null, issues };
  if (verdict === 'rejected') return base;
  const found = { ...base, issues: verdict === 'conflict' ? [reusedKey(index)] : [], ignored: ignored.get(at) };
  if ('known' in decided) {
    const { jobId, jobState } = decided.known;
    return { ...found, jobId, behind: { kind: 'stored', state: jobState } };
  }
  return { ...found, jobId: jobIds[decided.first]!, behind: { kind: 'new', job: items[decided.first]!.job! } };
}

/** The error of a conflict. @param index the index of the item */
export function reusedKey(index: number): Issue {
  return {
    pointer: `/items/${index}/idempotency_key`,
    code: 'idempotency_key_reused',
    message:
      'the key was already used for a different request; the first job is untouched. Send a changed request under a new key. To correct the first job, also set "replaces" to the old key',
  };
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
  return { index, key, keySource, verdict, jobId, jobState: verdict === 'conflict' ? null : jobState, ignored, issues };
}
