/**
 * Lets the small batches of a tenant share a transaction, because a transaction costs as much as dozens of items.
 * A batch waits only while an earlier transaction is in progress, so a single sender is never delayed.
 */

import { type Database, DatabaseUnavailableError } from '../../../db/database.ts';
import type { BatchVerdict } from '../../../engine/decisions/items/submission.ts';
import { endOfTurn, systemClock } from '../../../system/clock.ts';
import { deadlines } from '../../../system/deadlines.ts';
import { hasCode } from '../../../system/error-code.ts';
import { WakeSignal } from '../../../system/wake-signal.ts';
import { type BatchToInsert, insertBatch, insertBatches } from './insert-batch.ts';

/** A larger batch would delay the others. `SubmissionReader` limits how many batches wait. */
const small = { items: 20, bodyLength: 8 * 1024 };
/** A transaction that takes longer waits for a lock or for a distant database. The next one then begins beside it. */
const patienceMs = 25;
/**
 * SQLSTATEs that a batch may not meet alone: conflicts with other transactions, and a full disk, which still allows
 * replays.
 */
const avoidableStates = /^(40001|40P01|53100)$/;

interface Waiting {
  readonly batch: BatchToInsert;
  readonly resolve: (verdict: BatchVerdict | null | Promise<BatchVerdict | null>) => void;
}

interface Line {
  readonly waiting: Waiting[];
  /** The number of batches in the latest transaction. */
  storing: number;
  onWaiting?: () => void;
}

export class GroupCommits {
  /** A tenant has an entry while one of its transactions is in progress. */
  readonly #lines = new Map<string, Line>();

  /** Like `insertBatch`. */
  insert(database: Database, batch: BatchToInsert): Promise<BatchVerdict | null> {
    if (!canShare(batch)) return insertBatch(database, batch);
    return new Promise((resolve) => {
      const line = this.#lines.get(batch.tenant);
      if (line === undefined) return void this.#work(database, batch.tenant, [{ batch, resolve }]);
      line.waiting.push({ batch, resolve });
      line.onWaiting?.();
    });
  }

  /** Whether several batches of the tenant are being stored. */
  isBusy(tenant: string): boolean {
    const line = this.#lines.get(tenant);
    return line !== undefined && line.storing + line.waiting.length > 1;
  }

  async #work(database: Database, tenant: string, waiting: Waiting[]): Promise<void> {
    const line: Line = { waiting, storing: 0 };
    this.#lines.set(tenant, line);
    while (waiting.length > 0) {
      // Requests that have arrived together are read first.
      await endOfTurn();
      line.storing = waiting.length;
      const ended = new WakeSignal(systemClock);
      const untilMs = systemClock.monotonicMs() + patienceMs;
      // A single sender needs no timer.
      await new Promise<void>((resolve) => {
        line.onWaiting = resolve;
        void insertTogether(database, waiting.splice(0)).then(() => {
          ended.set();
          resolve();
        });
      });
      await ended.wait(Math.max(0, untilMs - systemClock.monotonicMs()));
    }
    this.#lines.delete(tenant);
  }
}

/** The rules of `replaces` depend on the other items of the same batch. */
function canShare({ items }: BatchToInsert): boolean {
  return (
    items.length <= small.items &&
    items.reduce((sum, { job }) => sum + (job?.body?.length ?? 0), 0) <= small.bodyLength &&
    items.every(({ job }) => job?.replaces == null)
  );
}

/** Never rejects. If the database refuses the batches, each is tried alone, so that only the faulty one fails. */
async function insertTogether(database: Database, group: readonly Waiting[]): Promise<void> {
  const isShared = group.length > 1;
  try {
    const verdicts = await insertBatches(
      database,
      group.map(({ batch }) => batch),
      undefined,
      isShared ? { lockWaitMs: deadlines.sharedLockMs } : {},
    );
    for (const [nth, { resolve }] of group.entries()) resolve(verdicts[nth]!);
  } catch (error) {
    const isFinal = !isShared || (error instanceof DatabaseUnavailableError && !hasCode(error, avoidableStates));
    for (const { batch, resolve } of group) resolve(isFinal ? Promise.reject(error) : insertBatch(database, batch));
  }
}
