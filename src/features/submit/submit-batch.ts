/**
 * Stores a JSON batch durably. A submission may have an `Idempotency-Key` header of its own, the *request key*. If that is
 * known, this returns the first verdicts again instead.
 */

import type { Database } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import type { Vault } from '../../engine/decisions/credentials/vault.ts';
import type { BatchVerdict } from '../../engine/decisions/items/submission.ts';
import type { WorkJournal } from '../../engine/io/journal/work-journal.ts';
import { endOfTurn } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { checkCallback } from './check-callback.ts';
import type { GroupCommits } from './store/group-commits.ts';
import type { BatchToInsert } from './store/insert-batch.ts';
import { readReplay } from './store/read-replay.ts';
import { renewReplayed } from './store/renew-batches.ts';

export interface SubmitDependencies extends WorkHints {
  readonly database: Database;
  readonly vault: Vault;
  /** Whether callbacks can be signed. */
  readonly signsCallbacks?: boolean;
  readonly journal: WorkJournal;
}

type WithCommits = SubmitDependencies & { readonly commits: GroupCommits };

interface Submitted {
  readonly batch: BatchVerdict;
  readonly replayed: boolean;
}

/**
 * Throws a ProblemError `idempotency_key_reused` if the request key is known with another body. Throws
 * DatabaseUnavailableError if PostgreSQL cannot be reached. The batch may be stored nevertheless; the client finds out
 * by sending the same request again.
 */
export async function submitBatch(deps: WithCommits, sent: BatchToInsert): Promise<Submitted> {
  try {
    await checkCallback(deps, sent);
  } catch (error) {
    // A request is replayed even if its callback has become impossible since.
    const first = error instanceof ProblemError ? await replay(deps, sent) : null;
    if (first === null) throw error;
    return first;
  }
  // Repeats only if the batch that had the request key is deleted between the insert and the read.
  while (true) {
    const submitted = (await store(deps, sent)) ?? (await replay(deps, sent));
    if (submitted !== null) return submitted;
  }
}

/** Returns after the commit. `store/store-items.ts` has the steps of the transaction. null: another batch has the request key. */
async function store(
  { database, commits, notifyWorkers, journal }: WithCommits,
  sent: BatchToInsert,
): Promise<Submitted | null> {
  const batch = await commits.insert(database, sent);
  if (batch === null) return null;
  journal.itemsDecided(batch.items);
  notifyWorkers?.({ moreFollows: commits.isBusy(sent.tenant) });
  // The claim of this process leaves first, so the database works on it while the response is written.
  await endOfTurn();
  return { batch, replayed: false };
}

async function replay(
  { database }: SubmitDependencies,
  { tenant, requestKey }: BatchToInsert,
): Promise<Submitted | null> {
  const batch = requestKey === null ? null : await readReplay(database, tenant, requestKey);
  if (batch === null) return null;
  await renewReplayed(database, batch.items);
  return { batch, replayed: true };
}
