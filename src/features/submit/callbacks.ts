/**
 * Reports on batches with a `callback`: stores one job for each report, in a batch of its own. The key of that job comes from the
 * batch, so it is stored exactly once, even if several replicas try or one dies in between.
 */

import type { Database } from '../../db/database.ts';
import type { TransactionClient } from '../../db/transaction.ts';
import { fingerprint } from '../../engine/items/idempotency.ts';
import { defaultQueue } from '../../engine/items/submission.ts';
import { callbackAttempts, callbackKey } from '../../engine/jobs/callback.ts';
import { noCallOptions } from '../../engine/jobs/job.ts';
import type { Logger } from '../../system/logger.ts';
import { isDone } from '../batches/batch-watches.ts';
import { type BatchProgress, getBatch } from '../batches/batches.ts';
import { showProgress } from '../batches/show-batch.ts';
import type { EndedAgainCallback, EndedCallback, NeedsActionCallback } from './callback-schemas.ts';
import { reportWaits } from './needed-actions.ts';
import {
  type BatchEnd,
  checkAgain,
  checkBatchEnds,
  findBatchEnds,
  noteBatchEnd,
  noteReport,
  type PendingCallback,
  readWaits,
  takeActionChecks,
} from './store/callback-rows.ts';
import { insertBatch } from './store/insert-batch.ts';

/** The number of batches in one round, for each event. The next round follows a second later. */
const maxBatches = 100;
/** The items of the batches that one round checks for `needs_action`. If each has a stopped lane of its own, that takes seconds. */
const maxCheckedItems = 20_000;
/** One check for ends is a short transaction. The checks of a round can read a batch of a million items. */
const endChecks = { perRound: 50, maxBatches: 500, maxItems: 20_000 };

interface Report {
  readonly key: string;
  readonly body: EndedCallback | EndedAgainCallback | NeedsActionCallback;
  /** Writes what must be committed with the job. */
  readonly note?: (client: TransactionClient) => Promise<void>;
}

/** Runs one round and returns the number of stored jobs. */
export async function storeCallbacks(database: Database, logger: Logger): Promise<number> {
  return (await reportEnds(database, logger)) + (await reportNeededActions(database, logger));
}

async function reportEnds(database: Database, logger: Logger): Promise<number> {
  for (let checks = 0; checks < endChecks.perRound; checks += 1) {
    if (!(await checkBatchEnds(database, endChecks.maxBatches, endChecks.maxItems))) break;
  }
  let stored = 0;
  for (const found of await findBatchEnds(database, maxBatches)) {
    const batch = await getBatch({ database }, found.tenant, found.batchId);
    if (!isDone(batch)) await checkAgain(database, found.batchId);
    else if (await reportEnd(database, logger, found, batch)) stored += 1;
  }
  return stored;
}

async function reportEnd(database: Database, logger: Logger, found: BatchEnd, batch: BatchProgress): Promise<boolean> {
  const event = found.ends === 0 ? 'ended' : 'ended_again';
  // The last callback may already show the result of the retry that has caused this check.
  const end = JSON.stringify([batch.completedAt, batch.jobs]);
  if (found.events.includes(event) && end !== found.lastEnd) {
    const key = callbackKey(found.batchId, event, found.ends);
    const body = { event, ...fieldsOf(batch), suspects: batch.suspects } as const;
    const note = (client: TransactionClient) => noteBatchEnd(client, found, end);
    if (await storeReport(database, logger, found, { key, body, note })) return true;
  }
  await noteBatchEnd(database, found, end);
  return false;
}

async function reportNeededActions(database: Database, logger: Logger): Promise<number> {
  const checks = await takeActionChecks(database, maxBatches, maxCheckedItems);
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
    const key = callbackKey(batchId, 'needs_action', sent);
    const body = { event: 'needs_action', ...fieldsOf(batch), causes: news.causes } as const;
    const note = (client: TransactionClient) =>
      noteReport(client, batchId, { sent, lastKey: key, reported: news.reported });
    if (await storeReport(database, logger, check, { key, body, note })) stored += 1;
  }
  return stored;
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
function fieldsOf(batch: BatchProgress): Omit<EndedCallback, 'event' | 'suspects'> {
  const { batch_id, status, created_at, completed_at, correlation_id, counts, jobs } = showProgress(batch);
  return { batch_id, status, created_at, completed_at, correlation_id, counts, jobs };
}
