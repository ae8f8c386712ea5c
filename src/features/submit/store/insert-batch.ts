/**
 * Stores a batch in one transaction, with the same number of statements whatever its size. The order of the steps is the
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
import pg from 'pg';
import type { Database } from '../../../db/database.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { type LaneGroup, withLaneGroups } from '../../../engine/definitions/lane-groups.ts';
import { holdLanes, type LaneKey } from '../../../engine/definitions/lanes.ts';
import type { KeyVerdict } from '../../../engine/items/idempotency.ts';
import type { BatchVerdict, ItemVerdict, RequestedJob, SubmittedItem } from '../../../engine/items/submission.ts';
import type { Verdict } from '../../../engine/jobs/job.ts';
import type { Issue } from '../../../system/errors.ts';
import { newId } from './ascending-ids.ts';
import { insertCallback } from './callback-rows.ts';
import { checkItems } from './check-items.ts';
import { withEarlierKeys } from './earlier-keys.ts';
import { examineAhead } from './examine-ahead.ts';
import { type BatchRow, type BatchToInsert, insertBatchRows, type RowsPosition } from './insert-batch-rows.ts';
import { markSuperseded } from './mark-superseded.ts';
import { withNamedJobs } from './named-jobs.ts';
import { joinOrders, lockOrders } from './order-jobs.ts';
import { lockReplaced, replaceJobs } from './replace-jobs.ts';
import { type TakenKeys, takeKeys } from './take-keys.ts';

/**
 * The batch is durable when this returns. null: another request has the request key, and nothing was stored.
 * @param before writes what must be committed together with the batch
 */
export async function insertBatch(
  database: Database,
  batch: BatchToInsert,
  before?: (client: TransactionClient) => Promise<void>,
): Promise<BatchVerdict | null> {
  const items = await examineAhead(database, batch.tenant, batch.items);
  try {
    return await inIntake(database, async (client) => {
      if (before !== undefined) await before(client);
      return insertAll(client, { ...batch, items });
    });
  } catch (error) {
    // An identical request was first. The insert has waited for its commit.
    if (error instanceof pg.DatabaseError && error.constraint === 'batches_request_key') return null;
    throw error;
  }
}

/**
 * Each connection plans the statements only once. For a small batch, this saves a third of the time. Such a plan must stay
 * good while the tables grow, so only look-ups by index are allowed.
 */
const planSettings = `
  select set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_seqscan', 'off', true),
         set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true),
         set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true)`;

/** Runs `work` with `storeItems` in a transaction. */
export function inIntake<T>(database: Database, work: (client: TransactionClient) => Promise<T>): Promise<T> {
  const settled = async (client: TransactionClient) => {
    const [, result] = await Promise.all([client.query(planSettings, [], 'set-plans'), work(client)]);
    return result;
  };
  return withLaneGroups(database, settled, { before: 'intake.before_commit', after: 'intake.after_commit' });
}

async function insertAll(client: TransactionClient, batch: BatchToInsert): Promise<BatchVerdict> {
  const { tenant, correlationId, items, callback } = batch;
  const batchId = newId();
  const position = { batchId, tenant, correlationId, first: 0, lines: null };
  let createdAt: Date | undefined;
  const verdicts = await storeItems(client, position, items, async (decided, upstreams) => {
    createdAt = await insertBatchRow(client, batchId, batch, decided, upstreams);
    if (callback !== null) await insertCallback(client, batchId, callback);
  });
  return { batchId, createdAt: createdAt!, correlationId, items: verdicts };
}

/**
 * Checks the items, takes their keys, makes their jobs and stores their rows: everything that is the same for a new batch
 * and for one that grows. Runs under `inIntake`.
 * @param writeBatchRow creates the row of the batch, or adds these verdicts and upstreams to it. It must send that
 * statement before its first `await`, because the statement that needs the row is sent behind it
 */
export async function storeItems(
  client: TransactionClient,
  position: RowsPosition,
  submitted: readonly SubmittedItem[],
  writeBatchRow: (verdicts: readonly KeyVerdict[], upstreams: readonly string[]) => Promise<void>,
): Promise<ItemVerdict[]> {
  const { tenant, first } = position;
  const { items: checked, groups } = await checkItems(
    client,
    tenant,
    await withEarlierKeys(client, tenant, submitted),
    first,
  );
  const orders = await lockOrders(client, tenant, checked);
  const replacing = await lockReplaced(client, tenant, checked, first);
  const { items, replaces } = replacing;
  const lanes = items.map(({ job, issues }, at) =>
    job === null || issues.length > 0 ? null : laneOf(job, groups[at]!),
  );
  const [keys, laneIds] = await Promise.all([takeKeys(client, tenant, items), holdLanes(client, tenant, lanes)]);
  const taken = { ...keys, verdicts: await withNamedJobs(client, tenant, items, keys.verdicts) };
  const rows = items.map((item, at) => toRow(item, { at, first }, items, taken, laneIds[at]!));
  // If both fail, the error of the first statement arrives first.
  const [, scheduled] = await Promise.all([
    writeBatchRow(taken.verdicts, upstreamsOf(items, taken.verdicts)),
    insertBatchRows(client, position, rows, { opensLanes: !replaces && orders === null }),
  ]);
  const held = replaces ? await replaceJobs(client, replacing, rows) : none;
  if (orders !== null) await joinOrders(client, tenant, orders, rows);
  const verdicts = rows.map((row, at) => toVerdict(row, first + at, { scheduled, held }));
  return markSuperseded(client, verdicts);
}

const none: ReadonlySet<string> = new Set();

/** The upstreams of the items that have a job, in the order of their first use. */
function upstreamsOf(items: readonly SubmittedItem[], verdicts: readonly KeyVerdict[]): string[] {
  const upstreams = new Set<string>();
  verdicts.forEach(({ verdict }, at) => {
    const job = items[at]!.job;
    if (job !== null && (verdict === 'accepted' || verdict === 'duplicate')) upstreams.add(job.upstream);
  });
  return [...upstreams];
}

/** The number of items by verdict. */
export function countVerdicts(verdicts: readonly KeyVerdict[]): Record<Verdict, number> {
  const counts = { accepted: 0, duplicate: 0, conflict: 0, rejected: 0 };
  for (const { verdict } of verdicts) counts[verdict] += 1;
  return counts;
}

async function insertBatchRow(
  client: TransactionClient,
  batchId: string,
  { tenant, name, correlationId, requestKey, traceparent }: BatchToInsert,
  verdicts: readonly KeyVerdict[],
  upstreams: readonly string[],
): Promise<Date> {
  const counts = countVerdicts(verdicts);
  const [row] = await client.query<{ created_at: Date }>(
    `insert into sluice.batches (id, tenant, correlation_id, request_key, request_fingerprint,
                                 total, accepted, duplicate, conflict, rejected, traceparent, name, upstreams)
     values ($1, $2, $3, $4, decode($5, 'hex'), $6, $7, $8, $9, $10, $11, $12, $13)
     returning created_at`,
    [
      batchId,
      tenant,
      correlationId,
      requestKey?.key ?? null,
      requestKey?.fingerprint ?? null,
      verdicts.length,
      counts.accepted,
      counts.duplicate,
      counts.conflict,
      counts.rejected,
      traceparent ?? null,
      name ?? null,
      upstreams,
    ],
    'insert-batch',
  );
  return row!.created_at;
}

function laneOf(job: RequestedJob, group: LaneGroup): LaneKey {
  return { groupId: group.id!, partitionKey: job.partitionKey ?? '' };
}

function toRow(
  { key, keySource, label = null, issues }: SubmittedItem,
  { at, first }: { readonly at: number; readonly first: number },
  items: readonly SubmittedItem[],
  { verdicts, jobIds }: TakenKeys,
  laneId: number | null,
): BatchRow {
  const decided = verdicts[at]!;
  const { verdict } = decided;
  if (verdict === 'accepted') {
    return {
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
  const base = { key, keySource, label, verdict, laneId: null, jobId: null, behind: null, issues };
  if (verdict === 'rejected') return base;
  const found = { ...base, issues: verdict === 'conflict' ? [reusedKey(first + at)] : [] };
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
  index: number,
  { scheduled, held }: Readonly<Record<'scheduled' | 'held', ReadonlySet<string>>>,
): ItemVerdict {
  const { key, keySource, verdict, jobId, behind, issues } = row;
  let jobState: ItemVerdict['jobState'] = null;
  if (jobId !== null && held.has(jobId)) jobState = 'held';
  else if (behind?.kind === 'stored') jobState = behind.state;
  else if (behind !== null) jobState = scheduled.has(jobId!) ? 'scheduled' : 'ready';
  return { index, key, keySource, verdict, jobId, jobState: verdict === 'conflict' ? null : jobState, issues };
}
