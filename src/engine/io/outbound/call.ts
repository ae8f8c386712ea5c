/**
 * One HTTP call to an upstream, as a handler of undici. It follows the request from its wait for a connection to its
 * result.
 *
 * A call's permit is short, such as 40 ms. If connecting takes longer, the call could exceed the limit. So the permit
 * is checked just before the first byte is written, and without it nothing is sent. A request is written at most once,
 * and the call ends by its deadline. The result says whether the request never left (`not_sent`, `permit_expired`),
 * left without a response (`no_answer`), or was `answered`.
 *
 * `send-request.ts` supplies the connection, and `response-reader.ts` reads the response.
 */
import type { Dispatcher } from 'undici';
import type { Clock } from '../../../system/clock.ts';
import type { FaultPoints } from '../../../system/fault-points.ts';
import { storedPhrases } from '../../../system/stored-phrases.ts';
import { longEnough, redactText } from '../../decisions/credentials/redact-secrets.ts';
import type { BodyReader } from '../../decisions/outcome/answers/answer-body.ts';
import type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
import { type CallResult, cancelledCode, type ResponseHead } from '../../model/jobs/outcome.ts';
import { slowUploadText } from '../../model/jobs/slow-upload.ts';
import type { CallWatch, WatchedCall } from './call-watch.ts';
import type { Connection } from './connection.ts';
import type { PooledCall } from './connection-pool.ts';
import { codingsOf } from './content-coding.ts';
import { errorText } from './error-text.ts';
import type { NameWaits } from './name-waits.ts';
import { type Answered, type BodyIssue, type ReadCall, ResponseReader } from './response-reader.ts';
import type { SpareConnections } from './spare-connections.ts';

export type Timeout = 'deadline' | 'silence';

export interface SendOptions {
  /**
   * Asked once, when a connection is open and free and the write comes next; false: nothing is written and the call ends
   * as `permit_expired`. Must be quick.
   */
  readonly mayStillSend: () => boolean;
  /**
   * `clock.monotonicMs()` just before the job was taken from the database. The result's `sentAfterMs` counts from
   * there.
   */
  readonly startedAtMs: number;
  /**
   * Aborts the call within about 20 ms. The result is `not_sent` with the code `cancelled`, or `aborted` if the request
   * was sent.
   */
  readonly signal: { readonly aborted: boolean };
  /**
   * Limits the memory for responses. Asked after each piece of a long body. False: nothing more is read until `readOn`
   * is called. Default: all is read.
   */
  readonly mayGrow?: (bytes: number, readOn: () => void) => boolean;
  /** How long other work has kept the process from reading. A body may have arrived meanwhile, so it gets this time back. */
  readonly blockedMs?: () => number;
  /**
   * Only for the gateway, where a client waits: the response is streamed to it and not kept, so it can have any length.
   */
  readonly passOn?: {
    /** Called with the headers, which are redacted. The body is not. */
    open(head: ResponseHead, secrets: readonly string[]): BodyReader;
    /** How long `mayGrow` has paused the read. This time does not count for the deadline. */
    pausedMs(): number;
    /** Replaces the timeout of the request once the headers have come. */
    readonly timeoutMs: number;
    /** Called before a timeout ends the call. */
    onTimeout(kind: Timeout): void;
  };
  /**
   * Receives the object that keeps spare connections to this server, so that the caller can prepare for later calls.
   */
  readonly onRoute?: ((spares: SpareConnections) => void) | undefined;
}

/** Thrown or passed to undici when this side ends a call. Created once, because its stack is never read. */
const givenUp = new Error('given up');
export const givenUpText = 'given up by this process';
const refusedStreamCode = 'NGHTTP2_REFUSED_STREAM';
const refusedStreamText = `the server has refused the request unread (${refusedStreamCode})`;

export interface CallContext {
  readonly clock: Clock;
  /** Calls `check` on each running call, every 20 ms. */
  readonly watch: CallWatch;
  readonly closing: AbortSignal;
  readonly faultPoints: FaultPoints;
  /** Limits how many calls may wait for DNS. */
  readonly nameWaits: NameWaits;
}

interface CallRoute {
  /** Whether a new connection to the server is waiting for DNS. */
  readonly waitsForName: boolean;
}

const codedPartText =
  'the response is a part of a compressed file, in which Sluice cannot redact secrets; repeat the request without Range';

/**
 * undici calls the `on…` methods, which come first. `check` follows, which enforces the timeouts. All ways to end lead
 * to `#end`: the first end counts, and what comes later is ignored.
 */
export class Call implements PooledCall, WatchedCall, ReadCall {
  /** Set by the connection pool. It has the connection on which the request will be written. */
  carrier: PooledCall['carrier'];
  readonly request: OutboundRequest;
  readonly secrets: readonly string[];
  hasEnded = false;
  controller: Dispatcher.DispatchController | null = null;
  readonly #options: SendOptions;
  readonly #context: CallContext;
  readonly #resolve: (result: CallResult) => void;
  readonly #route: CallRoute | undefined;
  #timeoutMs: number;
  readonly #beganAtMs: number;
  /** From the write until the end of the response. Afterwards, it may serve another call. */
  #connection: Connection | undefined;
  /** null: not written. */
  #sentAfterMs: number | null = null;
  /** Whether the body was still being written after half of the timeout. undefined: it is too early to say. */
  #isUploadSlow: boolean | undefined;
  /** When the request was last seen to be on its way out. */
  #uploadingAtMs = 0;
  /** Only after a 503: how long the server took after the upload. */
  #waitedMs: number | undefined;
  /** null: no response has begun. */
  #reader: ResponseReader | null = null;

  constructor(
    request: OutboundRequest,
    options: SendOptions,
    context: CallContext,
    resolve: (result: CallResult) => void,
    route?: CallRoute,
  ) {
    this.#route = route;
    this.#options = options;
    this.#context = context;
    this.#resolve = resolve;
    this.request = request;
    this.secrets = longEnough(request.secrets);
    this.#timeoutMs = request.timeoutMs;
    this.#beganAtMs = context.clock.monotonicMs();
  }

  /**
   * undici calls this with the socket open and free, right before it writes, in the same tick. An exception from here fails
   * this request alone: nothing is written, and the socket stays open for the next.
   */
  onRequestStart(controller: Dispatcher.DispatchController): void {
    if (this.#sentAfterMs !== null) {
      // undici resends requests that were refused, or queued behind a failed one. Prevent that second write.
      this.#endSent('reset', 'the connection was lost after the request was written');
    }
    if (this.hasEnded) throw givenUp;
    const { clock, faultPoints } = this.#context;
    this.check(clock.monotonicMs());
    if (!this.hasEnded && !this.#options.mayStillSend()) this.#end({ kind: 'permit_expired' });
    if (this.hasEnded) throw givenUp;
    this.controller = controller;
    this.#connection = this.carrier?.connection;
    this.#connection?.begin(Buffer.byteLength(this.request.body ?? ''));
    this.#uploadingAtMs = clock.monotonicMs();
    this.#sentAfterMs = this.#uploadingAtMs - this.#options.startedAtMs;
    void faultPoints.pass('send.after');
  }

  onResponseStart(_controller: Dispatcher.DispatchController, status: number, headers: ResponseHead['headers']): void {
    // Interim answers (1xx) come first, and any number of them.
    if (status < 200 || this.hasEnded) return;
    // If the write of the request has failed, only a 4xx can be trusted: the server has refused it early. After any
    // other status, the outcome is unknown.
    const writeError = this.#connection?.writeError;
    if (writeError !== undefined && (status < 400 || status > 499)) {
      this.#endSent('reset', errorText(writeError));
      this.abort();
      return;
    }
    if (status === 503) this.#waitedMs = this.#context.clock.monotonicMs() - this.#uploadingAtMs;
    const head = { status, headers };
    const { passOn } = this.#options;
    const passed = passOn && passedHead(head, this.secrets.length > 0);
    // Only for the gateway: the response is a byte range of a compressed file. Secrets cannot be redacted in that, so
    // it is not passed on (`passedHead`).
    if (passed === null) {
      this.#endSent('aborted', codedPartText);
      this.abort();
      return;
    }
    this.#timeoutMs = passOn?.timeoutMs ?? this.#timeoutMs;
    this.#reader = new ResponseReader(this, this.#options, this.#context.clock, head, passed?.head ?? head);
    this.#reader.start(passed?.codings ?? codingsOf(headers['content-encoding']));
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#reader?.read(chunk);
  }

  /** In HTTP/2, undici also calls this if the server has cancelled the stream within the body. */
  onResponseEnd(): void {
    const reader = this.#reader;
    if (reader === null) return;
    const error = reader.isShort ? 'the body is shorter than its content-length' : null;
    if (error === null) this.#connection?.finish(reader.head.status);
    else this.#connection?.close();
    this.#connection = undefined;
    this.#endBody(reader, error);
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    const reader = this.#reader;
    // In HTTP/2, the close of a connection can still be reported while the whole response is being decoded.
    if (this.hasEnded || reader?.isDecodingRest) return;
    const text = errorText(this.#connection?.writeError ?? error);
    if (this.#sentAfterMs === null) this.endUnsent((error as NodeJS.ErrnoException).code ?? error.name, text);
    else if (reader === null) this.#endSent('reset', text);
    // A 304 may state a length although it has no body (RFC 9110, 8.6). undici reports that as an error.
    else if (!reader.hasBody) this.onResponseEnd();
    else this.#endBody(reader, text);
  }

  #endBody(reader: ResponseReader, error: string | null): void {
    // A compressed body ends only when the decoder has read the rest. The socket may serve another call by then, so release
    // the socket now.
    if (reader.isCoded) {
      this.#dropConnection();
      this.controller = null;
    }
    reader.end(error);
  }

  /** Ends the call if it is aborted, past its deadline, silent for too long, or still without a connection. */
  check(nowMs: number): void {
    if (this.hasEnded) return;
    this.#watchUpload(nowMs);
    const { idleTimeoutMs, connectTimeoutMs } = this.request;
    if (this.#options.signal.aborted || this.#context.closing.aborted) {
      this.#giveUp('aborted', givenUpText, cancelledCode);
    } else if (nowMs >= this.#beganAtMs + this.#timeoutMs + this.#deadlineExtensionMs()) {
      this.#options.passOn?.onTimeout('deadline');
      const isUploadSlow = this.#reader === null && (this.#isUploadSlow ?? this.#connection?.isUploading);
      const cause = isUploadSlow ? slowUploadText : '';
      this.#giveUp('timeout', `${storedPhrases.timeout} ${this.#timeoutMs} ms${cause}`, 'timeout');
    } else if (idleTimeoutMs !== null && this.#reader !== null && nowMs - this.#reader.lastByteMs >= idleTimeoutMs) {
      this.#options.passOn?.onTimeout('silence');
      this.#giveUp('timeout', `had no new byte for ${idleTimeoutMs} ms`, 'timeout');
    } else if (this.#sentAfterMs === null && nowMs >= this.#beganAtMs + connectTimeoutMs) {
      this.endUnsent('connect_timeout', `no connection within ${connectTimeoutMs} ms`);
    } else if (this.#mustStopWaitingForDns(nowMs)) {
      this.#end({ kind: 'permit_expired' });
    }
  }

  /**
   * The time in which Sluice itself has not read the response, which extends the deadline. It counts only once the
   * headers have come: one turn of the event loop can read those, but a long body needs many.
   */
  #deadlineExtensionMs(): number {
    const { passOn, blockedMs } = this.#options;
    return this.#reader === null ? 0 : (passOn?.pausedMs() ?? 0) + (blockedMs?.() ?? 0);
  }

  /**
   * Whether this call must free its slot, because too many calls wait for DNS (name-waits.ts). Its job then returns to
   * the queue, and spends no attempt.
   */
  #mustStopWaitingForDns(nowMs: number): boolean {
    const { nameWaits } = this.#context;
    if (this.#sentAfterMs === null && this.#route?.waitsForName)
      return !nameWaits.mayGoOn(this, nowMs - this.#beganAtMs);
    nameWaits.end(this);
    return false;
  }

  /**
   * Notes whether the body is still being uploaded after half of the timeout, so that the error can name a slow upload.
   * At the deadline, the rest of the body is often in the kernel's send buffer, where Sluice cannot see it.
   */
  #watchUpload(nowMs: number): void {
    if (this.#sentAfterMs === null) return;
    const isUploading = this.#connection?.isUploading;
    if (isUploading) this.#uploadingAtMs = nowMs;
    if (nowMs >= this.#options.startedAtMs + this.#sentAfterMs + this.#timeoutMs / 2)
      this.#isUploadSlow ??= isUploading;
  }

  /** Ends the call as `not_sent`. If undici still has the request in its queue, `onRequestStart` prevents the write. */
  endUnsent(code: string, error: string): void {
    this.#end({ kind: 'not_sent', code, error: redactText(error, this.secrets) });
  }

  #giveUp(reason: 'aborted' | 'timeout', error: string, unsentCode: string): void {
    const timedOut = reason === 'timeout' ? { bodyTimedOut: true } : {};
    if (this.#sentAfterMs === null) this.endUnsent(unsentCode, error);
    else if (this.#reader === null) this.#endSent(reason, error);
    else this.#reader.finish(false, { bodyError: `body ${error}`, ...timedOut });
    this.abort();
  }

  #endSent(reason: 'timeout' | 'reset' | 'aborted', error: string): void {
    const sentAfterMs = this.#sentAfterMs ?? 0;
    // In HTTP/2, a server can refuse a request unread. It then counts as not sent.
    if (this.#connection?.wasRefused) this.endUnsent(refusedStreamCode, refusedStreamText);
    else this.#end({ kind: 'no_answer', reason, error: redactText(error, this.secrets), sentAfterMs });
  }

  endAnswered(answer: Answered['answer'], issue?: BodyIssue): void {
    const answered = { kind: 'answered', answer, sentAfterMs: this.#sentAfterMs ?? 0 } as const;
    const timed = this.#waitedMs === undefined ? answered : { ...answered, waitedMs: this.#waitedMs };
    this.#end(issue === undefined ? timed : { ...timed, ...issue });
  }

  #end(result: CallResult): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#dropConnection();
    this.#context.watch.delete(this);
    this.#context.nameWaits.end(this);
    this.#reader?.close();
    this.#resolve(result);
  }

  /** Resets the connection, unless the whole response has come. */
  #dropConnection(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  /** Tells undici that the call has ended. */
  abort(): void {
    this.controller?.abort(givenUp);
  }
}

/**
 * Decides whether Sluice's gateway decompresses a response on its way to the caller, and corrects the headers to match.
 *
 * Sluice must decompress a body to redact secrets in it. So a gzip response loses `content-encoding` and
 * `content-length`. A 206 with the bytes 100 to 199 of a gzip file cannot be decompressed, because a range counts
 * compressed bytes (RFC 9110, 14.1.2). The caller could join such parts and read a secret. So a part passes only if the
 * call has no secrets. Otherwise, only a range that covers the whole file passes, as a 200.
 *
 * `codings` are to be removed. null: the response must not pass.
 */
function passedHead(head: ResponseHead, hasSecrets: boolean): { head: ResponseHead; codings: string[] } | null {
  const { status } = head;
  const { 'content-encoding': coding, 'content-length': _codedLength, ...headers } = head.headers;
  const codings = codingsOf(coding);
  if (codings.length === 0) return { head, codings };
  if (!isByteRange(head)) return { head: { status, headers }, codings };
  if (!hasSecrets) return { head, codings: [] };
  const { 'content-range': range, ...ofWhole } = headers;
  const [, last, size] = /^bytes 0-(\d+)\/(\d+)$/i.exec(String(range)) ?? [];
  return Number(last) + 1 === Number(size) ? { head: { status: 200, headers: ofWhole }, codings } : null;
}

// cspell:ignore byteranges
/** Some APIs send a 206 for a page of a list, which is a complete body. */
function isByteRange({ status, headers: { 'content-range': range, 'content-type': type } }: ResponseHead): boolean {
  return status === 206 && (/^bytes/i.test(String(range)) || /^multipart\/byteranges/i.test(String(type)));
}
