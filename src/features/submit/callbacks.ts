/**
 * Reports on batches with a `callback`: stores one job for each report, in a batch of its own. The key of that job comes from the
 * batch, so it is stored exactly once, even if several replicas try or one dies in between.
 */

import type { Database } from '../../db/database.ts';
import type { TransactionClient } from '../../db/transaction.ts';
import { fingerprint } from '../../engine/decisions/items/idempotency.ts';
import { type BatchVerdict, defaultQueue } from '../../engine/decisions/items/submission.ts';
import { mayQuoteStops } from '../../engine/io/jobs/after-erasure.ts';
import { callbackAttempts, callbackKey } from '../../engine/model/jobs/callback.ts';
import { noCallOptions } from '../../engine/model/jobs/job.ts';
import { defaultTenant } from '../../system/access.ts';
import type { Logger } from '../../system/logger.ts';
import { hasEnded } from '../batches/batch-status.ts';
import { countBatches } from '../batches/get-batch.ts';
import { showCounts } from '../batches/show-batch.ts';
import type { EndedAgainCallback, EndedCallback, NeedsActionCallback } from './callback-schemas.ts';
import { reportWaits } from './needed-actions.ts';
import {
  type BatchEnd,
  checkAgain,
  checkBatchEnds,
  noteBatchEnds,
  noteReport,
  type PendingCallback,
  readWaits,
  takeActionChecks,
  takeBatchEnds,
} from './store/callback-rows.ts';
import { type BatchToInsert, insertBatch, insertBatches } from './store/insert-batch.ts';

/** The batches that one round checks for `needs_action`. The next round follows a second later. */
const maxBatches = 100;
/** The items of the batches that one round checks for `needs_action`. If each has a stopped lane of its own, that takes seconds. */
const maxCheckedItems = 20_000;
/** One check for ends is a short transaction. The checks of a round can read a batch of a million items. */
const endChecks = { perRound: 50, maxBatches: 500, maxItems: 20_000 };
/** The callbacks of one step and tenant share a transaction. */
const endReports = { perRound: 20, maxBatches: 250, maxItems: 100_000 };

interface Report {
  readonly key: string;
  readonly body: EndedCallback | EndedAgainCallback | NeedsActionCallback;
}

/** A report quotes a message that may have been erased. The next check of its batch words it again. */
class OutdatedReportError extends Error {}

/** Runs one round and returns the number of stored jobs. */
export async function storeCallbacks(database: Database, logger: Logger): Promise<number> {
  return (await reportEnds(database, logger)) + (await reportNeededActions(database, logger));
}

async function reportEnds(database: Database, logger: Logger): Promise<number> {
  for (let checks = 0; checks < endChecks.perRound; checks += 1) {
    if (!(await checkBatchEnds(database, endChecks.maxBatches, endChecks.maxItems))) break;
  }
  let stored = 0;
  for (let steps = 0; steps < endReports.perRound; steps += 1) {
    const taken = await takeBatchEnds(database, endReports.maxBatches, endReports.maxItems);
    if (taken.length === 0) break;
    for (const tenant of new Set(taken.map((each) => each.tenant))) {
      const ofTenant = taken.filter((each) => each.tenant === tenant);
      stored += await reportEndsOfTenant(database, logger, ofTenant);
    }
  }
  return stored;
}

async function reportEndsOfTenant(database: Database, logger: Logger, taken: readonly BatchEnd[]): Promise<number> {
  const batches = await countBatches(
    database,
    taken.map(({ batchId }) => batchId),
  );
  const toNote = new Set<BatchEnd>();
  const reports: Array<BatchToInsert & { readonly end: BatchEnd }> = [];
  for (const found of taken) {
    const batch = batches.get(found.batchId);
    if (batch === undefined || !hasEnded(batch.status)) {
      await checkAgain(database, found.batchId);
      continue;
    }
    const event = found.ends === 0 ? 'ended' : 'ended_again';
    const end = { ...found, lastEnd: JSON.stringify([batch.completedAt, batch.jobs]) };
    toNote.add(end);
    // The last callback may already show the result of the retry that has caused this check.
    if (!found.events.includes(event) || end.lastEnd === found.lastEnd) continue;
    const body = { event, ...showCounts(batch), suspects: batch.suspects } as const;
    reports.push({ ...batchOf(found, { key: callbackKey(found.batchId, event, found.ends), body }), end });
  }
  const verdicts = await insertBatches(database, reports, (client, fresh) =>
    noteBatchEnds(
      client,
      fresh.map(({ end }) => end),
    ),
  );
  const stored = reports.filter(({ end }, nth) => checkStored(logger, end.batchId, verdicts[nth]!));
  for (const { end } of stored) toNote.delete(end);
  await noteBatchEnds(database, [...toNote]);
  return stored.length;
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
    const { batchId } = check;
    const news = reportWaits(waits.get(batchId)!, check.reported);
    if (news === null) continue;
    const batch = (await countBatches(database, [batchId])).get(batchId);
    if (batch === undefined || hasEnded(batch.status)) continue;
    const sent = check.sent + 1;
    const key = callbackKey(batchId, 'needs_action', sent);
    const body = { event: 'needs_action', ...showCounts(batch), causes: news.causes } as const;
    const quoted = news.causes.flatMap(({ cause, message }) => (cause === 'stopped' && message) || []);
    const note = async (client: TransactionClient) => {
      if (!(await mayQuoteStops(client, check.tenant, quoted))) throw new OutdatedReportError();
      await noteReport(client, batchId, { sent, lastKey: key, reported: news.reported });
    };
    try {
      if (checkStored(logger, batchId, await insertBatch(database, batchOf(check, { key, body }), note))) stored += 1;
    } catch (error) {
      if (!(error instanceof OutdatedReportError)) throw error;
    }
  }
  return stored;
}

/** false: another worker was first, or the job was rejected. */
function checkStored(logger: Logger, batchId: string, verdict: BatchVerdict | null): boolean {
  const item = verdict?.items[0];
  if (item !== undefined && item.verdict !== 'accepted') {
    logger.warn({ batch_id: batchId, errors: item.issues }, 'the callback of a batch could not be stored');
  }
  return item?.verdict === 'accepted';
}

function batchOf({ tenant, correlationId, upstream, path }: PendingCallback, { key, body }: Report) {
  // The fingerprint omits the tenant, as the stored fingerprints of all callbacks do.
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
    // All tenants share the secret, so only the signed body tells the receiver whose batch this is.
    body: JSON.stringify(tenant === defaultTenant ? body : { ...body, tenant }),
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
