/** Opens the batch of a stream, so that one stream at a time adds to it. stream-batch.ts then stores the lines. */
import { v4 as newHolder } from 'uuid';
import type { Clock } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import type { FairTurns } from '../../system/fair-turns.ts';
import type { MemoryShare } from '../../system/memory-budget.ts';
import { checkCallback } from './check-callback.ts';
import { beginStream } from './store/batch-streams.ts';
import { insertCallback } from './store/callback-rows.ts';
import type { BatchToInsert } from './store/insert-batch.ts';
import { reusedRequestKey } from './store/read-replay.ts';
import type { SubmitDependencies } from './submit-batch.ts';

export interface StreamDependencies extends SubmitDependencies {
  readonly clock: Clock;
  /** Limits how many chunks are stored at once, and lets tenants take turns. */
  readonly chunkTurns: FairTurns;
}

/** The fingerprint of its request key covers everything except the lines. */
export interface IncomingStream extends Omit<BatchToInsert, 'items'> {
  /**
   * Aborts the stream. The caller passes the reason that the client gets. A failure here aborts it too. After that, the
   * remaining lines are read and dropped.
   */
  readonly stop: AbortController;
  /** Memory for lines that are not stored yet. */
  readonly memory: MemoryShare;
  /** Throws if the API key of the stream has been deleted. */
  recheckKey(): Promise<void>;
}

export interface OpenBatch {
  readonly batchId: string;
  /** Items below this index were stored before this stream started. */
  readonly stored: number;
  readonly holder: string;
  /**
   * Whether this stream may add to the batch. Otherwise the batch has ended, and its lines can only be answered again.
   */
  readonly held: boolean;
}

/** After a crash, other processes can take over the batch after this time. */
export const holdSeconds = 10;
/**
 * How long to wait for the end of another stream. Usually, Sluice notices a broken connection while the client
 * reconnects.
 */
const patienceMs = 1_500;
const scanMs = 100;

/**
 * Creates the batch, or finds the one to resume. Throws a ProblemError `stream_in_progress` if another stream adds to
 * it, and `idempotency_key_reused` if the request key belongs to another request.
 */
export async function openBatch(deps: StreamDependencies, stream: IncomingStream): Promise<OpenBatch> {
  const { callback } = stream;
  const holder = newHolder();
  const { database, clock } = deps;
  const endMs = clock.monotonicMs() + patienceMs;
  while (true) {
    const begun = await beginStream(database, {
      ...stream,
      holder,
      holdSeconds,
      async onCreated(client, batchId) {
        if (callback === null) return;
        await checkCallback({ ...deps, database: client }, stream, '/query/callback_upstream');
        await insertCallback(client, batchId, callback);
      },
    });
    if (begun.kind === 'held' || begun.kind === 'ended') {
      return { batchId: begun.batchId, stored: begun.stored, holder, held: begun.kind === 'held' };
    }
    if (begun.kind === 'reused') throw reusedRequestKey(begun.batchId);
    if (clock.monotonicMs() >= endMs) {
      throw new ProblemError('stream_in_progress', `another stream is sending the lines of batch ${begun.batchId}`, {
        retryAfterSeconds: Math.max(1, Math.ceil(begun.leftSeconds)),
      });
    }
    await clock.sleep(scanMs);
  }
}
