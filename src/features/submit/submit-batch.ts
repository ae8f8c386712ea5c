/** Stores a JSON batch durably. If its request key is known, returns the first verdicts again instead. */

import type { Database } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import type { BatchVerdict } from '../../engine/decisions/items/submission.ts';
import type { WorkJournal } from '../../engine/io/journal/work-journal.ts';
import { endOfTurn } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { checkCallback } from './check-callback.ts';
import type { GroupCommits } from './store/group-commits.ts';
import type { BatchToInsert } from './store/insert-batch.ts';
import { readReplay } from './store/read-replay.ts';

export interface SubmitDependencies extends WorkHints {
  readonly database: Database;
  /** Whether callbacks can be signed. */
  readonly signsCallbacks?: boolean;
  readonly journal: WorkJournal;
}

/**
 * Throws a ProblemError `idempotency_key_reused` if the request key is known with another body. Throws
 * DatabaseUnavailableError if PostgreSQL cannot be reached. The batch may be stored nevertheless; the client finds out
 * by sending the same request again.
 */
export async function submitBatch(
  deps: SubmitDependencies & { readonly commits: GroupCommits },
  sent: BatchToInsert,
): Promise<{ readonly batch: BatchVerdict; readonly replayed: boolean }> {
  const { database, commits, notifyWorkers, journal } = deps;
  const { tenant, requestKey, callback } = sent;
  const refusal = await checkCallback(deps, callback).catch((error: unknown) => {
    if (error instanceof ProblemError) return error;
    throw error;
  });
  // Repeats only if the batch that had the request key is deleted between the insert and the read.
  while (true) {
    const batch = refusal ? null : await commits.insert(database, sent);
    if (batch !== null) {
      journal.itemsDecided(batch.items);
      notifyWorkers?.({ moreFollows: commits.isBusy(tenant) });
      // The claim of this process leaves first, so the database works on it while the response is written.
      await endOfTurn();
      return { batch, replayed: false };
    }
    // A request is replayed even if its callback has become impossible since.
    const first = requestKey === null ? null : await readReplay(database, tenant, requestKey);
    if (first !== null) return { batch: first, replayed: true };
    if (refusal) throw refusal;
  }
}
