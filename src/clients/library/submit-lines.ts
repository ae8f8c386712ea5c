/**
 * Submits a batch as a stream: it sends lines and receives verdicts at the same time. After a broken connection, it sends the
 * lines again and continues. The caller gets each verdict once and in order. The source must support a second reading.
 * It checks that the service has received each line (`verdict-check.ts`).
 */
import { systemClock } from '../../system/clock.ts';
import { SluiceConnectionError, SluiceError } from './errors.ts';
import type { BatchInput, BatchProgress, BatchSummary, DryRunAnswer, Problem } from './generated/api-types.ts';
import { callbackParameters, checkOptions, type SubmitLinesOptions } from './line-options.ts';
import { mayBeOrdered } from './line-order.ts';
import { orderWarning, SluiceLostLinesError } from './lost-lines.ts';
import { decodeLines, type LineSource } from './ndjson.ts';
import type { Outage } from './patience.ts';
import { headerKey } from './request-key.ts';
import { pause, waitMs } from './retries.ts';
import { type ApiRequest, type CallOptions, passingStatuses, type Transport } from './transport.ts';
import { Upload } from './upload.ts';
import { type Gap, type LineVerdict, type SourceKind, VerdictCheck } from './verdict-check.ts';

/** A list, or a function that opens the lines, can be sent again after a break. Any other iterable is sent only once. */
export type Lines = LineSource | (() => LineSource);

const path = '/v1/batches';
const request = `POST ${path}`;
/** If a connection disappears without notice, its stream holds the batch for 10 seconds. The attempts must last longer. */
const inProgressWaitMs = 4_000;
/** An accepted stream that has waited so long for its next line was working, although it got no new verdict. */
const idleMs = 1_000;

/** One sending of the whole stream. */
interface Attempt {
  readonly upload: Upload;
  readonly check: VerdictCheck;
  /** Infinity: the response has not begun. */
  acceptedAtMs: number;
}

/** `refused`: the service works, but is too old for the question, or the API key lacks the scope. */
type Unanswered = 'refused' | 'failed';

/** A person who has pressed Ctrl-C waits for the answer. */
const lookupMs = 5_000;

/**
 * The verdicts as they arrive. Nothing is sent before you iterate or call `end()`. If you stop iterating, the stream ends and the
 * batch stays `incomplete`.
 */
export class LineSubmission implements AsyncIterable<LineVerdict> {
  /** Use this key to send the same lines again after an error. */
  readonly idempotencyKey: string;
  readonly #transport: Transport;
  readonly #lines: Lines;
  readonly #options: SubmitLinesOptions;
  #batchId: string | undefined;
  #summary: BatchProgress | undefined;
  #warnings: readonly string[] = [];
  /** The index of the next verdict. */
  #next = 0;
  /** The most lines that the batch is known to have. */
  #stored = 0;
  /** The most lines that an attempt has sent. */
  #farthest = 0;
  /** The hash of the first line of an earlier attempt that may have stored lines. */
  #earlierFirstLine: number | undefined;

  constructor(transport: Transport, lines: Lines, options: SubmitLinesOptions) {
    checkOptions(options);
    this.idempotencyKey = options.idempotencyKey ?? crypto.randomUUID();
    this.#transport = transport;
    this.#lines = lines;
    this.#options = options;
  }

  /** undefined until the service responds, or `findBatch` has found the batch. */
  get batchId(): string | undefined {
    return this.#batchId;
  }

  /** The batch after its last line was stored. undefined until all verdicts were read. */
  get summary(): BatchProgress | undefined {
    return this.#summary;
  }

  /** The `warnings` of the response. Empty until all verdicts were read. */
  get warnings(): readonly string[] {
    return this.#warnings;
  }

  /**
   * The id of the batch, also if the response never began, as after an abort. It takes at most 5 seconds. undefined: the service
   * has no batch with this key, does not respond, or refuses the question.
   */
  async findBatch({ signal }: CallOptions = {}): Promise<string | undefined> {
    if (this.#batchId === undefined) await this.#lookUp(signal);
    return this.#batchId;
  }

  /** Reads the remaining verdicts and returns the summary. */
  async end(): Promise<BatchProgress> {
    for await (const _verdict of this);
    if (this.#summary === undefined) throw new SluiceConnectionError(`${request}: the verdicts were read elsewhere`);
    return this.#summary;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<LineVerdict> {
    const { signal, onBreak, onOutage, patienceMs } = this.#options;
    let failures = 0;
    let sinceMs = 0;
    while (this.#summary === undefined) {
      const before = this.#next;
      const upload = new Upload(
        typeof this.#lines === 'function' ? this.#lines() : this.#lines,
        this.#options.onUpload,
      );
      const attempt = { upload, check: new VerdictCheck(upload, this.#sourceKind), acceptedAtMs: Infinity };
      try {
        yield* this.#once(attempt);
      } catch (error) {
        if (!this.#goesOnAfter(error)) throw error;
        failures = (await this.#wasWorking(attempt, error, this.#next > before)) ? 1 : failures + 1;
        if (failures === 1) {
          sinceMs = systemClock.monotonicMs();
          onOutage?.(error);
        }
        const tooLong =
          patienceMs === undefined
            ? failures >= this.#transport.attempts
            : systemClock.monotonicMs() - sinceMs > patienceMs;
        if (tooLong) throw error;
        const wantedMs = error instanceof SluiceError ? waitOf(error) : undefined;
        if ((wantedMs ?? 0) > this.#transport.longestWaitMs) throw error;
        const ms = waitMs(failures, wantedMs);
        onBreak?.(error, ms);
        await pause(ms, signal);
      }
    }
  }

  get #respondsAfterRequest(): boolean {
    return this.#options.respondAfterRequest ?? Array.isArray(this.#lines);
  }

  get #sourceKind(): SourceKind {
    if (Array.isArray(this.#lines)) return 'list';
    return this.#respondsAfterRequest ? 'independent' : 'may_wait';
  }

  get #isRepeatable(): boolean {
    return typeof this.#lines === 'function' || Array.isArray(this.#lines);
  }

  #goesOnAfter(error: unknown): error is SluiceError | SluiceConnectionError {
    if (!this.#isRepeatable) return false;
    if (error instanceof SluiceConnectionError) return true;
    if (!(error instanceof SluiceError)) return false;
    return error.code === 'stream_in_progress' || passingStatuses.has(error.status);
  }

  /** Whether a broken attempt has made progress, or only waited for its source. */
  async #wasWorking({ upload, acceptedAtMs }: Attempt, error: Outage, hasNewVerdicts: boolean): Promise<boolean> {
    if (error instanceof SluiceError && error.status < 500) return hasNewVerdicts;
    const { signal, idempotencyKey } = this.#options;
    const nowMs = systemClock.monotonicMs();
    const isIdle = nowMs - upload.waitsSinceMs >= idleMs;
    const [stored, farthest] = [Math.max(this.#stored, this.#next), this.#farthest];
    this.#farthest = Math.max(farthest, upload.lines.count);
    const isPlain = hasNewVerdicts || (isIdle && nowMs - acceptedAtMs >= idleMs);
    // A response that waits has no verdicts, so only the batch shows the progress.
    const batch = isPlain ? undefined : await this.#lookUp(signal);
    signal?.throwIfAborted();
    // Under a key of the caller, another program may have stored other lines.
    if (this.#batchId !== undefined || idempotencyKey === undefined) this.#earlierFirstLine ??= upload.lines.first;
    if (batch === undefined || batch === 'failed') return isPlain;
    if (isIdle && acceptedAtMs === Infinity) return true;
    return batch === 'refused' ? this.#farthest > farthest : this.#stored > stored;
  }

  async #lookUp(signal: AbortSignal | undefined): ReturnType<typeof lookUpBatch> {
    const batch = await lookUpBatch(this.#transport, this, signal);
    if (typeof batch === 'object') {
      this.#stored = Math.max(this.#stored, batch.counts.total);
      this.#found(batch.batch_id);
    }
    return batch;
  }

  /** Sends the whole stream once, and returns the verdicts that the caller does not have yet. */
  async *#once(attempt: Attempt): AsyncGenerator<LineVerdict> {
    const { upload, check } = attempt;
    const transport = this.#transport;
    const { signal } = this.#options;
    const stop = new AbortController();
    const ended = AbortSignal.any([stop.signal, signal ?? []].flat());
    try {
      signal?.throwIfAborted();
      const response = await transport.once('POST', path, {
        query: { ...this.#options.defaults, name: this.#options.name, ...callbackParameters(this.#options) },
        headers: {
          accept: 'application/x-ndjson',
          'content-type': 'application/x-ndjson',
          'idempotency-key': headerKey(this.idempotencyKey),
          ...(this.#respondsAfterRequest && { prefer: 'respond-after-request' }),
        },
        stream: upload,
        signal: ended,
      });
      await transport.checked('POST', path, response, ended);
      attempt.acceptedAtMs = systemClock.monotonicMs();
      this.#found(response.headers.get('sluice-batch-id'));
      yield* this.#read(response, attempt);
    } catch (error) {
      signal?.throwIfAborted();
      if (upload.failure !== undefined) throw upload.failure.error;
      if (error instanceof SluiceLostLinesError) throw error;
      if (check.gap !== undefined) throw await this.#lost(upload, check.gap);
      throw error instanceof SluiceError && error.code === 'resume_mismatch'
        ? await this.#mismatch(upload, error)
        : error;
    } finally {
      // Also if the reader stopped early: the closed connection tells the service.
      stop.abort();
      upload.close();
    }
  }

  #found(batchId: string | null): void {
    if (batchId === null || batchId === this.#batchId) return;
    this.#batchId = batchId;
    this.#options.onBatch?.(batchId);
  }

  async *#read(response: Response, { upload, check }: Attempt): AsyncGenerator<LineVerdict> {
    const lines = decodeLines(response.body);
    for (let index = 0; ; index += 1) {
      let next: IteratorResult<unknown>;
      try {
        next = await lines.next();
      } catch (error) {
        throw this.#transport.connectionError(request, error);
      }
      if (next.done === true) throw new SluiceConnectionError(`${request}: the answer ended before its summary`);
      const line = next.value as LineVerdict | { summary: BatchProgress; warnings?: string[] } | { error: Problem };
      if ('error' in line) throw new SluiceError(request, line.error);
      if ('summary' in line) {
        const { total } = line.summary.counts;
        if (index < total) throw new SluiceConnectionError(`${request}: the answer lacks its last verdicts`);
        const gap = check.gapAtEnd(total);
        if (gap !== undefined) throw await this.#lost(upload, gap, total);
        this.#summary = line.summary;
        this.#warnings = line.warnings ?? [];
        return;
      }
      if (line.index !== index) throw new SluiceConnectionError(`${request}: the answer lacks verdict ${index}`);
      for (const verdict of check.take(line)) {
        if (verdict.index < this.#next) continue;
        this.#next = verdict.index + 1;
        yield verdict;
      }
      // After the last line, the summary is near, and tells how many lines are stored. Before it, no more lines should go out.
      if (check.gap !== undefined && !upload.hasEnded) throw new SluiceConnectionError(`${request}: lines are missing`);
    }
  }

  /** If this submission has stored the lines itself, and sends the same ones again, a part of one request was lost. */
  async #mismatch(upload: Upload, error: SluiceError): Promise<Error> {
    if (this.#earlierFirstLine === undefined || this.#earlierFirstLine !== upload.lines.first) {
      error.message += `. If the lines are the same as before, a proxy has probably dropped a part of one request. ${orderWarning}`;
      return error;
    }
    // The service has compared each line that has a verdict, so the place is known even without keys.
    const gap = { lastGoodIndex: upload.lines.answered - 1, isPlaceKnown: true };
    return this.#lost(upload, gap, undefined, { cause: error });
  }

  async #lost({ lines }: Upload, gap: Gap, storedLines?: number, options: { cause?: unknown } = {}): Promise<Error> {
    const { defaults, signal } = this.#options;
    const sentLines = lines.count;
    // An earlier attempt may have stored lines that this one has not read.
    const isOrdered =
      this.#farthest > sentLines ||
      (await mayBeOrdered(lines, defaults ?? {}, (batch) => tryDryRun(this.#transport, batch, signal)));
    return new SluiceLostLinesError({ ...gap, batchId: this.#batchId, sentLines, storedLines, isOrdered }, options);
  }
}

function waitOf({ code, retryAfterMs }: SluiceError): number | undefined {
  return code === 'stream_in_progress' ? Math.max(retryAfterMs ?? 0, inProgressWaitMs) : retryAfterMs;
}

/** The batch of a submission, by its id or else by its key. undefined: there is none. */
async function lookUpBatch(
  transport: Transport,
  { batchId, idempotencyKey }: { readonly batchId: string | undefined; readonly idempotencyKey: string },
  signal: AbortSignal | undefined,
): Promise<Pick<BatchSummary, 'batch_id' | 'counts'> | Unanswered | undefined> {
  if (batchId !== undefined)
    return ask<BatchProgress>(transport, 'GET', `/v1/batches/${batchId}`, { signal }, 'counts');
  const query = { idempotency_key: idempotencyKey };
  const page = await ask<{ items: BatchSummary[] }>(transport, 'GET', '/v1/batches', { query, signal }, 'items');
  return typeof page === 'string' ? page : page.items[0];
}

/** undefined: the service has not answered. */
async function tryDryRun(
  transport: Transport,
  batch: BatchInput,
  signal: AbortSignal | undefined,
): Promise<DryRunAnswer | undefined> {
  const request = { query: { dry_run: true }, body: batch, signal };
  const answer = await ask<DryRunAnswer>(transport, 'POST', '/v1/batches', request, 'items');
  return typeof answer === 'string' ? undefined : answer;
}

/**
 * Asks the service a short question after an upload has broken. Suppose that a proxy cuts an upload of 100,000 lines.
 * The client reads the batch, sees that 60,000 lines are stored, and so knows that another attempt is worthwhile. If
 * lines were lost, a dry run shows whether their order matters. Each question is sent once, has five seconds, and
 * returns its failure instead of throwing it.
 * @param member a member that the service's response has
 */
async function ask<T extends object>(
  transport: Transport,
  method: 'GET' | 'POST',
  path: string,
  { signal, ...question }: ApiRequest,
  member: keyof T & string,
): Promise<T | Unanswered> {
  const stop = new AbortController();
  void systemClock.sleep(lookupMs, stop.signal).then(() => stop.abort());
  try {
    const request = { ...question, repeatable: false, signal: AbortSignal.any([stop.signal, signal ?? []].flat()) };
    return await transport.call<T>(method, path, { ...request, member });
  } catch (error) {
    return error instanceof SluiceError && error.status < 500 && error.code !== 'not_sluice' ? 'refused' : 'failed';
  } finally {
    stop.abort();
  }
}
