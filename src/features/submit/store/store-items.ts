/**
 * Stores submitted items as jobs, in one intake. The number of statements does not grow with the items.
 *
 * Do not reorder the stages of `storeItems`, `lockEarlierJobs` and `sendRows`.
 * Their order is the lock order of all intakes, which prevents deadlocks: queues and
 * upstreams, accounts, ordering keys, jobs that are replaced, keys, lanes, the row of the batch, jobs that are superseded,
 * batches that are renewed.
 * A plain batch usually needs two round trips: one for steps 1 and 2, and one for steps 3 and 4.
 *
 * Invariants:
 * - A key is taken in the same commit that stores its job.
 * - If several batches have the same key at once, exactly one accepts it. The others wait for its commit and find the
 *   key known.
 * - Keys are inserted in sorted order, so that two batches never wait for each other.
 * - `job_seq` numbers the accepted items in their order.
 */

import type { PipelinedClient, TransactionClient } from '../../../db/transaction.ts';
import type { ItemVerdict, SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import type { LaneGroup } from '../../../engine/io/definitions/lane-groups.ts';
import type { LaneKey } from '../../../engine/io/definitions/lanes.ts';
import { eraseLateItems } from '../../../engine/io/jobs/after-erasure.ts';
import type { Verdict } from '../../../engine/model/jobs/job.ts';
import { endOfTurn } from '../../../system/clock.ts';
import { ascendingIds } from './ascending-ids.ts';
import type { BatchRow, PartSummary } from './batch-rows.ts';
import type { Intake } from './begin-intake.ts';
import { insertCallbacks } from './callback-rows.ts';
import { type CheckedItems, checkItems, groupKeysOf } from './check-items.ts';
import { withEarlierKeys } from './earlier-keys.ts';
import { sampleAccepted, withExpiredKeys } from './expired-keys.ts';
import { type EncodedRows, encodeRows, insertBatchRows, type RowsPosition } from './insert-batch-rows.ts';
import { type BatchPart, placesOf, splitByBatch, summarize, toRows, toVerdicts } from './item-rows.ts';
import { allAccepted, type DecidedKeys, describeKnownKeys } from './known-keys.ts';
import { hasFailedJob, markUnretryable } from './mark-unretryable.ts';
import { joinOrders, type LockedOrders, lockOrders } from './order-jobs.ts';
import { renewKnown } from './renew-batches.ts';
import { lockReplaced, type Replacements, replaceJobs } from './replace-jobs.ts';
import { takeKeys } from './take-keys.ts';

export interface ItemsToStore extends RowsPosition {
  readonly batches: readonly BatchPart[];
}

export interface StoredItems {
  /** One list for each batch. */
  readonly verdicts: ItemVerdict[][];
  /** The creation time of the new rows. */
  readonly createdAt: Date;
}

interface EarlierJobs extends Replacements {
  readonly orders: LockedOrders | null;
}

interface RowsToSend {
  readonly encoded: EncodedRows;
  /** null: the item is not accepted. */
  readonly laneIds: Array<number | null>;
  readonly jobIds: readonly string[];
  readonly earlier: EarlierJobs;
  readonly decided: DecidedKeys;
}

const noJobs: ReadonlySet<string> = new Set();

/**
 * Gives each item a verdict, and each accepted item a job. Several batches get the verdicts that they would get one after the
 * other. Call it last in `inIntake`, because it may commit.
 *
 * @param growStream adds the summary to the row of a stream's batch. It must send that statement before its first
 * `await`, because the rows of the items are sent behind it
 */
export async function storeItems(
  intake: Intake,
  toStore: ItemsToStore,
  growStream?: (summary: PartSummary) => Promise<void>,
): Promise<StoredItems> {
  const { client } = intake;
  const { tenant, batches } = toStore;
  const places = placesOf(batches);
  const indexes = places.map(({ index }) => index);

  // 1. Check each item against its queue, its upstream and the earlier jobs that it names.
  const checked = await checkAgainstDefinitions(intake, toStore, indexes);
  const jobIds = ascendingIds(indexes.length);
  const earlier = await lockEarlierJobs(client, tenant, checked.items, jobIds, indexes);
  const { items } = earlier;

  const encode = (decided: DecidedKeys): EncodedRows => {
    const rows = toRows(items, places, jobIds, decided);
    return encodeRows(toStore, rows, summarize(batches, items, rows));
  };

  // 2. Take the idempotency keys. This recognises duplicates: an item with a known key is a duplicate if it has the same
  // request as the key's job, and a conflict otherwise. While PostgreSQL works, Node prepares step 3 for the usual result.
  const [keys, ifAllAccepted] = await Promise.all([
    takeKeys(client, tenant, items, jobIds, lanesOf(items, checked.groups)),
    items.every(isAcceptable) ? endOfTurn().then(() => encode(allAccepted(items))) : null,
  ]);
  await client.confirm(); // If step 1 has used outdated definitions, the intake runs again (begin-intake.ts).
  const decided = await describeKnownKeys(client, tenant, items, keys.verdicts);

  // 3. Insert the batches, and a job for each accepted item. Step 4 waits for the result.
  const encoded = (decided.verdicts.every(isAccepted) && ifAllAccepted) || encode(decided);
  const { rows, summaries } = encoded;
  const laneIds = keys.laneIds.map((id, at) => (isAccepted(rows[at]!) ? id : null));
  if (growStream !== undefined) client.assume(growStream(summaries[0]!));
  const { inserting, sent, held } = await sendRows(client, toStore, { encoded, laneIds, jobIds, earlier, decided });

  // 4. Commit, and build the verdicts. If a warning needs a query, `inIntake` commits afterwards.
  if (!rows.some(hasFailedJob)) client.commitAhead();
  const [[inserted]] = await Promise.all([inserting, ...sent]);
  const { createdAt, scheduled, expiredKeys } = inserted!;
  const verdicts = await markUnretryable(client, toVerdicts(rows, { scheduled: new Set(scheduled), held }));
  return { verdicts: splitByBatch(batches, withExpiredKeys(verdicts, expiredKeys)), createdAt };
}

/** Locks the definitions that the items name. Returns the items of all batches in one list, with their errors. */
async function checkAgainstDefinitions(
  { client, begin }: Intake,
  { tenant, batches }: ItemsToStore,
  indexes: readonly number[],
): Promise<CheckedItems> {
  const submitted = ([] as SubmittedItem[]).concat(...batches.map((part) => part.items));
  const requestKeys = batches.flatMap(({ requestKey }) => requestKey?.key ?? []);
  const groups = await begin({ tenant, groups: groupKeysOf(submitted), requestKeys });
  const items = await withEarlierKeys(client, tenant, submitted);
  return checkItems(client, tenant, items, indexes, groups);
}

/** Locks what the items name by `ordering_key` or `replaces`. An item that cannot replace its job gets an error. */
async function lockEarlierJobs(
  client: PipelinedClient,
  tenant: string,
  items: readonly SubmittedItem[],
  jobIds: readonly string[],
  indexes: readonly number[],
): Promise<EarlierJobs> {
  const orders = lockOrders(client, tenant, items, jobIds);
  return { orders, ...(await lockReplaced(client, tenant, items, indexes)) };
}

/** The lane in which the job of each item would wait. null: the item has an error. */
function lanesOf(items: readonly SubmittedItem[], groups: ReadonlyArray<LaneGroup | undefined>): Array<LaneKey | null> {
  return items.map(({ job, issues }, at) =>
    job === null || issues.length > 0 ? null : { groupId: groups[at]!.id!, partitionKey: job.partitionKey ?? '' },
  );
}

function isAcceptable({ job, issues }: SubmittedItem): boolean {
  return job !== null && issues.length === 0;
}

function isAccepted({ verdict }: { readonly verdict: Verdict }): boolean {
  return verdict === 'accepted';
}

/** Sends the rows, and behind them the writes that depend on them. Returns these statements while they are under way. */
async function sendRows(client: PipelinedClient, toStore: ItemsToStore, toSend: RowsToSend) {
  const { tenant, batches } = toStore;
  const { encoded, laneIds, jobIds, earlier, decided } = toSend;
  const { orders, replaces } = earlier;
  const { rows } = encoded;
  const opensLanes = !replaces && orders === null; // Otherwise `replaceJobs` or `joinOrders` opens them.
  const sample = splitByBatch(batches, rows).flatMap(sampleAccepted);
  const aloneJobs = new Set(orders && (await orders.alone).flatMap((isAlone, at) => (isAlone ? jobIds[at]! : [])));
  const inserting = insertBatchRows(client, { ...encoded, tenant, laneIds, opensLanes, aloneJobs, sample });

  const sent = insertCallbacks(client, batches);
  const held = replaces ? await replaceJobs(client, earlier, rows, laneIds) : noJobs;
  if (orders !== null) sent.push(joinOrders(client, tenant, orders, rows, laneIds, aloneJobs));
  sent.push(eraseLateTexts(client, toStore, rows));
  // This is the last write. Otherwise, two streams that renew each other's batch could deadlock when each then updates its own.
  sent.push(renewKnown(client, decided.verdicts));
  return { inserting, sent, held };
}

/**
 * A duplicate or a conflict can name a job that was erased. Such an item must not bring the erased data back, so this erases
 * its label, and the file of its batch. Call it after the rows are sent.
 * Its statement is sent before it returns. A batch of new items needs none.
 */
async function eraseLateTexts(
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
