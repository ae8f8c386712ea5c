/**
 * The use case of POST /v1/batches. The batch is durable when this returns. The same request key returns the first response
 * again.
 */

import type { Database, Queryable } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import type { BatchVerdict, RequestKey, Submission } from '../../engine/decisions/items/submission.ts';
import { readStored } from '../../engine/io/definitions/stored-definitions.ts';
import type { WorkJournal } from '../../engine/io/journal/work-journal.ts';
import { type Callback, callbackSecretName } from '../../engine/model/jobs/callback.ts';
import { endOfTurn } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import type { GroupCommits } from './store/group-commits.ts';
import { readReplay } from './store/read-replay.ts';

export interface SubmitDependencies extends WorkHints {
  readonly database: Database;
  /** Whether callbacks can be signed. */
  readonly signsCallbacks?: boolean;
  readonly journal: WorkJournal;
}

/**
 * Throws a ProblemError `idempotency_key_reused` if the request key is known with another body. Throws
 * DatabaseUnavailableError if PostgreSQL cannot be reached. The batch may be stored nevertheless; the client finds out by
 * sending the same request again.
 */
export async function submitBatch(
  deps: SubmitDependencies & { readonly commits: GroupCommits },
  tenant: string,
  submission: Submission,
  requestKey: RequestKey | null,
  traceparent?: string,
): Promise<{ readonly batch: BatchVerdict; readonly replayed: boolean }> {
  const { database, commits, notifyWorkers, journal } = deps;
  const request = { ...submission, tenant, requestKey, traceparent };
  const refusal = await checkCallback(deps, submission.callback).catch((error: unknown) => {
    if (error instanceof ProblemError) return error;
    throw error;
  });
  while (true) {
    const batch = refusal ? null : await commits.insert(database, request);
    if (batch !== null) {
      journal.itemsDecided(batch.items);
      notifyWorkers?.({ moreFollows: commits.isBusy(tenant) });
      // The claim of this process leaves first, so the database works on it while the response is written.
      await endOfTurn();
      return { batch, replayed: false };
    }
    // A request is replayed even if its callback has become impossible since.
    const first = requestKey === null ? null : await findReplay(database, tenant, requestKey);
    if (first !== null) return { batch: first, replayed: true };
    if (refusal) throw refusal;
  }
}

/**
 * Throws a ProblemError if the callback of the batch would be impossible.
 * @param pointer to the upstream of the callback in the request
 */
export async function checkCallback(
  { database, signsCallbacks = false }: { readonly database: Queryable; readonly signsCallbacks?: boolean },
  callback: Callback | null,
  pointer = '/callback/upstream',
): Promise<void> {
  if (callback === null) return;
  if (!signsCallbacks) {
    const detail = `callbacks are signed with ${callbackSecretName}, which is not set; set it in every process of the service`;
    throw new ProblemError('callback_secret_missing', detail);
  }
  const stored = await readStored(database, 'upstreams', callback.upstream);
  if (stored !== undefined && stored.definition.accounts !== 'required') return;
  const [code, message] =
    stored === undefined
      ? ['unknown_upstream', `there is no upstream ${callback.upstream}`]
      : ['unknown_account', `the upstream ${callback.upstream} requires an account, and a callback has none`];
  const errors = [{ pointer, code, message }];
  throw new ProblemError('invalid_request', `the callback: ${message}`, { errors });
}

/** The first response to a request with this key, or null. Throws if the key belongs to another request. */
export async function findReplay(
  database: Database,
  tenant: string,
  requestKey: RequestKey,
): Promise<BatchVerdict | null> {
  const replay = await readReplay(database, tenant, requestKey);
  if (replay === null) return null;
  if (replay.kind === 'other') throw reusedRequestKey(replay.batchId);
  return replay.batch;
}

export function reusedRequestKey(batchId: string): ProblemError {
  const detail = `the Idempotency-Key was used for batch ${batchId}, whose request was different; use a new key`;
  return new ProblemError('idempotency_key_reused', detail);
}
