/**
 * Submits a batch as a stream: it sends lines and receives verdicts at the same time. After a broken connection, it sends the
 * lines again and continues. The caller gets each verdict once and in order. The source must support a second reading.
 */
import { systemClock } from '../system/clock.ts';
import type { BatchInput, BatchProgress, Problem, StreamAnswer, SubmitBatchParams } from './api-types.ts';
import { SluiceConnectionError, SluiceError } from './errors.ts';
import { checkNames } from './known-options.ts';
import { decodeLines, encodeLines, type LineSource } from './ndjson.ts';
import type { PatienceOptions } from './patience.ts';
import { headerKey } from './request-key.ts';
import { pause, waitMs } from './retries.ts';
import type { CallOptions, Query, Transport } from './transport.ts';

/** The verdict on one line. */
export type LineVerdict = Extract<StreamAnswer, { verdict: unknown }>;

/** Fields for lines that do not have them. They are sent as query parameters. */
export type LineDefaults = Omit<SubmitBatchParams, 'dry_run' | 'derive_keys' | 'name' | `callback_${string}`> & {
  readonly derive_keys?: NonNullable<BatchInput['derive_keys']>;
};

/** `patienceMs`: how long to repeat a broken stream. Default: as many attempts as for any other call. */
export interface SubmitLinesOptions extends CallOptions, PatienceOptions {
  /** The idempotency key of the submission. The same lines with the same key are the same batch. Default: random. */
  readonly idempotencyKey?: string | undefined;
  readonly defaults?: LineDefaults;
  /** What people call the batch, such as the name of its file. It does not decide whether two submissions are the same. */
  readonly name?: string | undefined;
  /** Where the service reports on the batch, as `callback` of `submitBatch`. */
  readonly callback?: BatchInput['callback'] | undefined;
  /** Called with the id of the batch as soon as it is known. */
  readonly onBatch?: (batchId: string) => void;
  /** Called before each wait after a broken stream. */
  readonly onBreak?: (error: SluiceError | SluiceConnectionError, waitMs: number) => void;
}

/** A list, or a function that opens the lines, can be sent again after a break. Any other iterable is sent only once. */
export type Lines = LineSource | (() => LineSource);

const optionNames = {
  idempotencyKey: true,
  defaults: true,
  name: true,
  callback: true,
  onBatch: true,
  onBreak: true,
  onOutage: true,
  patienceMs: true,
  signal: true,
} as const;
const defaultNames: Readonly<Record<keyof LineDefaults, true>> = {
  upstream: true,
  queue: true,
  method: true,
  path: true,
  partition_key: true,
  priority: true,
  run_at: true,
  expires_at: true,
  cost: true,
  max_attempts: true,
  timeout_ms: true,
  payload_version: true,
  correlation_id: true,
  derive_keys: true,
};

const path = '/v1/batches';
const request = `POST ${path}`;
/** If a connection disappears without notice, its stream holds the batch for 10 seconds. The attempts must last longer. */
const inProgressWaitMs = 4_000;
/** An accepted stream that has waited so long for its next line was working, although it got no new verdict. */
const idleMs = 1_000;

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
  #name: string | undefined;
  #batchId: string | undefined;
  #summary: BatchProgress | undefined;
  #warnings: readonly string[] = [];
  /** The index of the next verdict. */
  #next = 0;
  /** Whether the last stream broke while it only waited for its source. */
  #wasIdle = false;

  constructor(transport: Transport, lines: Lines, options: SubmitLinesOptions) {
    checkNames('submitLines', options, optionNames, (name) =>
      Object.hasOwn(defaultNames, name)
        ? `fields shared by all lines belong in defaults: { defaults: { ${name}: … } }`
        : undefined,
    );
    if (options.callback) checkNames('callback', options.callback, { upstream: true, path: true, events: true });
    this.idempotencyKey = options.idempotencyKey ?? crypto.randomUUID();
    this.#transport = transport;
    this.#lines = lines;
    this.#options = options;
    this.#name = options.name;
  }

  /** undefined until the service responds. */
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
      try {
        yield* this.#once();
      } catch (error) {
        if (this.#name !== undefined && this.#isRepeatable && knowsNoNames(error)) {
          this.#name = undefined;
          continue;
        }
        if (!this.#goesOnAfter(error)) throw error;
        failures = this.#next > before || this.#wasIdle ? 1 : failures + 1;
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

  get #isRepeatable(): boolean {
    return typeof this.#lines === 'function' || Array.isArray(this.#lines);
  }

  #goesOnAfter(error: unknown): error is SluiceError | SluiceConnectionError {
    if (!this.#isRepeatable) return false;
    if (error instanceof SluiceConnectionError) return true;
    if (!(error instanceof SluiceError)) return false;
    return error.code === 'stream_in_progress' || [429, 502, 503, 504].includes(error.status);
  }

  /** Sends the whole stream once, and returns the verdicts that the caller does not have yet. */
  async *#once(): AsyncGenerator<LineVerdict> {
    const transport = this.#transport;
    const { signal } = this.#options;
    const stop = new AbortController();
    const abort = () => stop.abort(signal?.reason);
    signal?.addEventListener('abort', abort, { once: true });
    const sent = new Sent(typeof this.#lines === 'function' ? this.#lines() : this.#lines);
    let acceptedAtMs = Infinity;
    try {
      signal?.throwIfAborted();
      const response = await transport.once('POST', path, {
        query: { ...this.#options.defaults, name: this.#name, ...callbackParameters(this.#options) },
        headers: {
          accept: 'application/x-ndjson',
          'content-type': 'application/x-ndjson',
          'idempotency-key': headerKey(this.idempotencyKey),
        },
        stream: sent.pieces(),
        signal: stop.signal,
      });
      await transport.checked('POST', path, response, stop.signal);
      acceptedAtMs = systemClock.monotonicMs();
      this.#found(response.headers.get('sluice-batch-id'));
      yield* this.#read(response);
    } catch (error) {
      signal?.throwIfAborted();
      if (sent.failure !== undefined) throw sent.failure.error;
      this.#wasIdle = systemClock.monotonicMs() - Math.max(acceptedAtMs, sent.waitsSinceMs) >= idleMs;
      throw error;
    } finally {
      signal?.removeEventListener('abort', abort);
      // Also if the reader stopped early: the closed connection tells the service.
      stop.abort();
      sent.close();
    }
  }

  #found(batchId: string | null): void {
    if (batchId === null || batchId === this.#batchId) return;
    this.#batchId = batchId;
    this.#options.onBatch?.(batchId);
  }

  async *#read(response: Response): AsyncGenerator<LineVerdict> {
    const lines = decodeLines(response.body as AsyncIterable<Uint8Array> | null);
    for (;;) {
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
        this.#summary = line.summary;
        this.#warnings = line.warnings ?? [];
        return;
      }
      if (line.index < this.#next) continue;
      this.#next = line.index + 1;
      yield line;
    }
  }
}

/** The request body. It keeps the error of its source, because fetch replaces it by another error. */
class Sent {
  readonly #pieces: AsyncGenerator<Uint8Array>;
  failure: { readonly error: unknown } | undefined;
  /** Infinity: it does not wait for the source. */
  waitsSinceMs = Infinity;

  constructor(source: LineSource) {
    this.#pieces = encodeLines(source);
  }

  async *pieces(): AsyncGenerator<Uint8Array> {
    try {
      for await (const piece of this.#pieces) {
        this.waitsSinceMs = Infinity;
        yield piece;
        this.waitsSinceMs = systemClock.monotonicMs();
      }
      this.waitsSinceMs = Infinity;
    } catch (error) {
      this.failure = { error };
      throw error;
    }
  }

  /** Closes the source, because fetch does not close it after an abort. */
  close(): void {
    this.#pieces.return(undefined).catch(() => undefined);
  }
}

function callbackParameters({ callback }: SubmitLinesOptions): Query {
  return {
    callback_upstream: callback?.upstream,
    callback_path: callback?.path,
    callback_events: callback?.events?.join(','),
  };
}

function waitOf({ code, retryAfterMs }: SluiceError): number | undefined {
  return code === 'stream_in_progress' ? Math.max(retryAfterMs ?? 0, inProgressWaitMs) : retryAfterMs;
}

/** Whether the service is of a release that refuses the parameter `name`. */
function knowsNoNames(error: unknown): boolean {
  if (!(error instanceof SluiceError)) return false;
  return error.problem.errors.some(({ pointer, code }) => pointer === '/query/name' && code === 'unknown_field');
}
