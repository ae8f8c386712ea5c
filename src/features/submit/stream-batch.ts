/**
 * The use case of POST /v1/batches as a stream. Lines are stored in chunks as they arrive, and verdicts are returned as
 * soon as they are durable. Neither side waits for the other, except to limit memory. If a client sends an interrupted
 * stream again with its request key, stored lines are compared and answered again, and then the batch continues.
 *
 * Invariants: a verdict is returned after its commit, and in order. One stream at a time adds to a batch. A batch ends
 * only if the client has sent the end of its stream.
 */

import { DatabaseUnavailableError } from '../../db/database.ts';
import type { ItemVerdict } from '../../engine/decisions/items/submission.ts';
import { ProblemError } from '../../system/errors.ts';
import { WakeSignal } from '../../system/wake-signal.ts';
import { type BatchProgress, getBatch } from '../batches/get-batch.ts';
import { addressWarnings, keyWarnings } from './key-warnings.ts';
import { chunkLines, type StreamLine } from './line-chunks.ts';
import { holdSeconds, type IncomingStream, type OpenBatch, type StreamDependencies } from './open-batch.ts';
import { checkHeaders, type Warn } from './overridden-headers.ts';
import { appendToBatch } from './store/append-to-batch.ts';
import { endStream, releaseStream, renewStream } from './store/batch-streams.ts';
import { withExactNumbers } from './store/earlier-keys.ts';
import { markExpiredKeys } from './store/expired-keys.ts';
import { readVerdicts } from './store/read-replay.ts';
import { renewReplayed } from './store/renew-batches.ts';
import { VerdictQueue } from './verdict-queue.ts';

export type StreamEvent =
  | { readonly kind: 'verdicts'; readonly items: readonly ItemVerdict[] }
  /** The last event of a complete stream. */
  | { readonly kind: 'summary'; readonly batch: BatchProgress; readonly warnings: readonly string[] }
  /** The last event of any other stream. */
  | { readonly kind: 'failed'; readonly error: unknown };

/** Between two renewals while no chunk is stored. */
const renewMs = 3_000;
/** A client that is silent for this time may have lost its connection. Others may then take over its batch. */
const silentMs = 60_000;

export class StreamIntake {
  readonly #deps: StreamDependencies;
  readonly #stream: IncomingStream;
  readonly #batch: OpenBatch;
  readonly #verdicts: VerdictQueue;
  readonly #over: WakeSignal;
  readonly #warnings = new Set<string>();
  #done = false;
  /** The number of lines with a verdict. */
  #count = 0;
  #heardMs: number;
  #storedMs: number;

  constructor(deps: StreamDependencies, stream: IncomingStream, batch: OpenBatch) {
    this.#deps = deps;
    this.#stream = stream;
    this.#batch = batch;
    this.#over = new WakeSignal(deps.clock);
    this.#heardMs = deps.clock.monotonicMs();
    this.#storedMs = this.#heardMs;
    this.#verdicts = new VerdictQueue({
      clock: deps.clock,
      read: (from, max) => readVerdicts(deps.database, batch.batchId, { from, max }),
    });
  }

  /** Stores the lines at the database's pace, whether or not the events are read. Call it once. */
  run(lines: AsyncIterable<readonly StreamLine[]>): AsyncIterable<StreamEvent> {
    let failure: { readonly error: unknown } | undefined;
    if (this.#batch.held) void this.#holdOn().catch((error: unknown) => this.#stream.stop.abort(error));
    void this.#receive(lines)
      .catch((error: unknown) => {
        failure = { error };
        this.#stream.stop.abort(error);
        return this.#release(error);
      })
      .finally(() => {
        this.#done = true;
        this.#stream.memory.giveAll();
        this.#over.set();
        this.#verdicts.end();
      });
    return this.#events(() => failure);
  }

  async *#events(failure: () => { readonly error: unknown } | undefined): AsyncGenerator<StreamEvent> {
    try {
      for await (const items of this.#verdicts.take()) yield { kind: 'verdicts', items };
      const failed = failure();
      if (failed !== undefined) {
        yield { kind: 'failed', error: failed.error };
        return;
      }
      const batch = await getBatch(this.#deps, this.#stream.tenant, this.#batch.batchId);
      yield { kind: 'summary', batch, warnings: [...this.#warnings, ...addressWarnings(batch.elsewhere)] };
    } catch (error) {
      // These verdicts cannot be read again, and later ones would be out of order.
      this.#stream.stop.abort(error);
      yield { kind: 'failed', error };
    }
  }

  async #receive(lines: AsyncIterable<readonly StreamLine[]>): Promise<void> {
    const { stop } = this.#stream;
    let storing = Promise.resolve();
    try {
      for await (const chunk of chunkLines(this.#heard(lines), { clock: this.#deps.clock, signal: stop.signal })) {
        await storing;
        storing = this.#answer(chunk);
        // Reports the error at once, even if the client sends nothing at the moment.
        storing.catch((error: unknown) => stop.abort(error));
      }
    } finally {
      await storing;
    }
    await this.#end();
  }

  async *#heard(lines: AsyncIterable<readonly StreamLine[]>): AsyncGenerator<readonly StreamLine[]> {
    for await (const each of lines) {
      this.#heardMs = this.#deps.clock.monotonicMs();
      yield each;
    }
  }

  /** Answers stored lines first, and then the others. */
  async #answer(chunk: readonly StreamLine[]): Promise<void> {
    await this.#stream.recheckKey();
    const again = Math.min(chunk.length, Math.max(0, this.#batch.stored - this.#count));
    if (again > 0) await this.#answerAgain(chunk.slice(0, again));
    const { chunkTurns } = this.#deps;
    if (again < chunk.length) await chunkTurns.run(this.#stream.tenant, () => this.#store(chunk.slice(again)));
    this.#stream.memory.give(chunk.reduce((sum, { bytes }) => sum + bytes, 0));
  }

  async #answerAgain(lines: readonly StreamLine[]): Promise<void> {
    const first = this.#count;
    const { database } = this.#deps;
    const verdicts = await readVerdicts(database, this.#batch.batchId, { from: first, max: lines.length });
    const rounded = verdicts.filter(({ line }, at) => line === lines[at]!.roundedSha256);
    const exact = await withExactNumbers(database, this.#stream.tenant, rounded);
    const differs = lines.findIndex(({ sha256, roundedSha256 = sha256, labelledSha256 }, at) => {
      const stored = verdicts[at]?.line;
      if (stored === sha256 || (stored === roundedSha256 && !exact.has(first + at))) return false;
      return stored === undefined || stored !== labelledSha256?.();
    });
    const replayed = differs === -1 ? verdicts : verdicts.slice(0, differs);
    await renewReplayed(database, replayed);
    this.#give(replayed);
    if (differs !== -1) throw mismatch(`line ${first + differs} (from 0) is not the one that is stored`);
    const marked = await markExpiredKeys(database, this.#stream.tenant, verdicts);
    this.#warn(marked, await this.#checkHeaders(lines));
  }

  async #store(lines: readonly StreamLine[]): Promise<void> {
    const { batchId, held, holder, stored } = this.#batch;
    const { database } = this.#deps;
    const { tenant, correlationId } = this.#stream;
    const first = this.#count;
    if (!held) throw mismatch(`the batch was ended with ${stored} lines, and this stream has more`);
    const ofHeaders = await this.#checkHeaders(lines);
    const appended = await appendToBatch(database, {
      batchId,
      tenant,
      correlationId,
      holder,
      holdSeconds,
      first,
      items: lines.map(({ item }) => item),
      lines: lines.map(({ sha256 }) => sha256),
    });
    if (appended.kind !== 'appended') throw appended.kind === 'cancelled' ? cancelled() : notHeld();
    this.#deps.journal.itemsDecided(appended.items);
    this.#deps.notifyWorkers?.();
    this.#storedMs = this.#deps.clock.monotonicMs();
    this.#warn(appended.items, ofHeaders);
    this.#give(appended.items);
  }

  #checkHeaders(lines: readonly StreamLine[]): Promise<Warn> {
    const items = lines.map(({ item }) => item);
    return checkHeaders(this.#deps, items);
  }

  #warn(verdicts: readonly ItemVerdict[], ofHeaders: Warn): void {
    for (const warning of [...keyWarnings(verdicts), ...ofHeaders(verdicts)]) this.#warnings.add(warning);
  }

  #give(items: readonly ItemVerdict[]): void {
    this.#count += items.length;
    this.#verdicts.add(items);
  }

  async #end(): Promise<void> {
    const { batchId, held, holder, stored } = this.#batch;
    if (this.#count < stored) {
      throw mismatch(`it has ended after ${this.#count} lines, and ${stored} of the batch are stored`);
    }
    if (held && !(await endStream(this.#deps.database, batchId, holder))) throw notHeld();
  }

  /** Gives up the batch. If this fails, the hold expires. */
  async #release(error: unknown): Promise<void> {
    const { batchId, held, holder } = this.#batch;
    if (!held || error instanceof DatabaseUnavailableError) return;
    await releaseStream(this.#deps.database, batchId, holder).catch(() => undefined);
  }

  async #holdOn(): Promise<void> {
    const { database, clock } = this.#deps;
    while (!this.#done) {
      await this.#over.wait(renewMs);
      // A silent stream with a deleted key must not keep the batch from another key.
      if (!this.#done) await this.#stream.recheckKey();
      const nowMs = clock.monotonicMs();
      if (this.#done || nowMs - this.#storedMs < renewMs || nowMs - this.#heardMs > silentMs) continue;
      try {
        if (!(await renewStream(database, { ...this.#batch, holdSeconds })) && !this.#done) {
          this.#stream.stop.abort(notHeld());
        }
      } catch (error) {
        // The next chunk shows whether this stream still holds the batch.
        if (!(error instanceof DatabaseUnavailableError)) throw error;
      }
    }
  }
}

function mismatch(detail: string): ProblemError {
  return new ProblemError(
    'resume_mismatch',
    `${detail}; send the same lines again, or use a new Idempotency-Key header and keep the keys of the items`,
  );
}

function cancelled(): ProblemError {
  return new ProblemError('conflict', 'the batch is cancelled; it takes no more lines', { state: 'cancelled' });
}

function notHeld(): ProblemError {
  return new ProblemError('conflict', 'the batch was closed meanwhile, or another stream has taken it over');
}
