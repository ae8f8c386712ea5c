/**
 * Reports on batches with a `callback`: stores one job for each report, in a batch of its own. The key of that job comes from the
 * batch, so it is stored exactly once, even if several replicas try or one dies in between. A batch ends once: what a person
 * retries afterwards is not reported again.
 */

import type { Database } from '../../db/database.ts';
import type { TransactionClient } from '../../db/transaction.ts';
import { fingerprint } from '../../engine/items/idempotency.ts';
import { defaultQueue } from '../../engine/items/submission.ts';
import { callbackAttempts, callbackKey } from '../../engine/jobs/callback.ts';
import { noCallOptions } from '../../engine/jobs/job.ts';
import type { Logger } from '../../system/logger.ts';
import { isDone } from '../batches/batch-watches.ts';
import { type BatchProgress, findLastUnfinished, getBatch } from '../batches/batches.ts';
import { showProgress } from '../batches/show-batch.ts';
import type { EndedCallback, NeedsActionCallback } from './callback-schemas.ts';
import { reportWaits } from './needed-actions.ts';
import {
  type ActionCheck,
  deleteCallback,
  findCallbacks,
  noteReport,
  type PendingCallback,
  postponeCallback,
  readWaits,
  takeActionChecks,
} from './store/callback-rows.ts';
import { insertBatch } from './store/insert-batch.ts';

/** The number of batches in one round, for each event. The next round follows a second later. */
const maxBatches = 100;
/** The items of the batches that one round checks for `needs_action`. If each has a stopped lane of its own, that takes seconds. */
const maxCheckedItems = 20_000;

interface Report {
  readonly key: string;
  readonly body: EndedCallback | NeedsActionCallback;
  /** Writes what must be committed with the job. */
  readonly note?: (client: TransactionClient) => Promise<void>;
}

/** Runs one round and returns the number of stored jobs. */
export async function storeCallbacks(database: Database, logger: Logger): Promise<number> {
  return (await reportEnds(database, logger)) + (await reportNeededActions(database, logger));
}

async function reportEnds(database: Database, logger: Logger): Promise<number> {
  let stored = 0;
  for (const callback of await findCallbacks(database, maxBatches)) {
    const { batchId, tenant, cancelled } = callback;
    const unfinished = await findLastUnfinished(database, batchId);
    // A cancelled batch does not wait for all of its jobs, so its status decides.
    if (unfinished !== null && !cancelled) {
      await postponeCallback(database, 'ended', batchId, unfinished.jobId);
      continue;
    }
    const batch = await getBatch({ database }, tenant, batchId);
    if (!isDone(batch)) continue;
    const body = { event: 'ended', ...fieldsOf(batch) } as const;
    if (await storeReport(database, logger, callback, { key: callbackKey(batchId), body })) stored += 1;
    await deleteCallback(database, 'ended', batchId);
  }
  return stored;
}

async function reportNeededActions(database: Database, logger: Logger): Promise<number> {
  const checks: ActionCheck[] = [];
  for (const check of await takeActionChecks(database, maxBatches, maxCheckedItems)) {
    if (await goesOn(database, check)) checks.push(check);
  }
  if (checks.length === 0) return 0;
  const waits = await readWaits(
    database,
    checks.map(({ batchId }) => batchId),
  );
  let stored = 0;
  for (const check of checks) {
    const { batchId, tenant } = check;
    const news = reportWaits(waits.get(batchId)!, check.reported);
    if (news === null) continue;
    const batch = await getBatch({ database }, tenant, batchId);
    if (isDone(batch)) continue;
    const sent = check.sent + 1;
    const key = callbackKey(batchId, sent);
    const body = { event: 'needs_action', ...fieldsOf(batch), causes: news.causes } as const;
    const note = (client: TransactionClient) =>
      noteReport(client, batchId, { sent, lastKey: key, reported: news.reported });
    if (await storeReport(database, logger, check, { key, body, note })) stored += 1;
  }
  return stored;
}

/** Whether jobs of the batch can still begin to wait. If not, the batch is never checked again. */
async function goesOn(database: Database, { batchId, cancelled, mayHaveEnded }: ActionCheck): Promise<boolean> {
  if (!mayHaveEnded) return true;
  const unfinished = cancelled ? null : await findLastUnfinished(database, batchId);
  if (unfinished === null) await deleteCallback(database, 'needs_action', batchId);
  else await postponeCallback(database, 'needs_action', batchId, unfinished.jobId);
  return unfinished !== null;
}

/** false: another worker was first, or the job was rejected. */
async function storeReport(
  database: Database,
  logger: Logger,
  callback: PendingCallback,
  report: Report,
): Promise<boolean> {
  const [item] = (await insertBatch(database, batchOf(callback, report), report.note))?.items ?? [];
  if (item !== undefined && item.verdict !== 'accepted') {
    logger.warn({ batch_id: callback.batchId, errors: item.issues }, 'the callback of a batch could not be stored');
  }
  return item?.verdict === 'accepted';
}

function batchOf({ tenant, correlationId, upstream, path }: PendingCallback, { key, body }: Report) {
  const print = fingerprint({ upstream, method: 'POST', path, headers: null, body: { json: body } });
  const job = {
    ...noCallOptions,
    key,
    keySource: 'derived',
    fingerprint: print,
    upstream,
    queue: defaultQueue,
    method: 'POST',
    path,
    headers: null,
    body: JSON.stringify(body),
    bodyIsText: false,
    partitionKey: null,
    priority: 0,
    runAt: null,
    expiresAt: null,
    cost: 1,
    costs: null,
    maxAttempts: callbackAttempts,
    replaces: null,
  } as const;
  const items = [{ key, keySource: 'derived', job, issues: [] } as const];
  // With this request key, a second attempt stores nothing.
  return { tenant, correlationId, requestKey: { key, fingerprint: print }, callback: null, items };
}

/** The same fields as in GET /v1/batches/{batch_id}. */
function fieldsOf(batch: BatchProgress): Omit<EndedCallback, 'event'> {
  const { batch_id, status, created_at, completed_at, correlation_id, counts, jobs } = showProgress(batch);
  return { batch_id, status, created_at, completed_at, correlation_id, counts, jobs };
}
