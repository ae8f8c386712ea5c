/**
 * One HTTP call, as a handler of undici: checks the permit, reads the response, and ends by its deadline.
 * Invariants: The permit is checked just before the first byte is written, and without a permit nothing is sent. A request
 * is written at most once. `send-request.ts` supplies the connection.
 */
import { PassThrough } from 'node:stream';
import type { Dispatcher } from 'undici';
import type { Clock } from '../../../system/clock.ts';
import type { FaultPoints } from '../../../system/fault-points.ts';
import { longEnough, redactText } from '../../decisions/credentials/redact-secrets.ts';
import { AnswerBody, type BodyReader, droppedBytes } from '../../decisions/outcome/answer-body.ts';
import { contentTypeOf } from '../../decisions/outcome/answer-text.ts';
import type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
import { type CallResult, cancelledCode, type ResponseHead } from '../../model/jobs/outcome.ts';
import { slowUploadText } from '../../model/jobs/slow-upload.ts';
import type { CallWatch, WatchedCall } from './call-watch.ts';
import type { Connection } from './connection.ts';
import type { PooledCall } from './connection-pool.ts';
import { codingsOf, withoutCodings } from './content-coding.ts';
import type { NameWaits } from './name-waits.ts';
import { codedPartText, passedHead } from './passed-head.ts';
import type { SpareConnections } from './spare-connections.ts';

export type Timeout = 'deadline' | 'silence';

export interface SendOptions {
  /**
   * Asked once, when a connection is open and free and the write comes next; false: nothing is written and the call ends
   * as `permit_expired`. Must be quick.
   */
  readonly mayStillSend: () => boolean;
  /** `clock.monotonicMs()` before the claim query left; `sentAfterMs` of the result counts from there. */
  readonly startedAtMs: number;
  /**
   * Aborts the call within about 20 ms. The result is `not_sent` with the code `cancelled`, or `aborted` if the request
   * was sent.
   */
  readonly signal: { readonly aborted: boolean };
  /** Asked after each piece of a long answer. False: nothing more is read until `readOn` is called. Default: all is read. */
  readonly mayGrow?: (bytes: number, readOn: () => void) => boolean;
  /** The response is passed on instead of kept, so it can have any length. */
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
  /** Gets the spare connections of the call's route, to prepare for later calls. */
  readonly onRoute?: ((spares: SpareConnections) => void) | undefined;
}

/** Thrown or passed to undici when this side ends a call. Created once, because its stack is never read. */
const givenUp = new Error('given up');
export const givenUpText = 'given up by this process';

export interface CallContext {
  readonly clock: Clock;
  readonly watch: CallWatch;
  readonly closing: AbortSignal;
  readonly faultPoints: FaultPoints;
  readonly nameWaits: NameWaits;
}

interface CallRoute {
  readonly waitsForName: boolean;
}

/** One call, as undici reports its progress and as the watch ends it. The first end counts; what comes later is ignored. */
export class Call implements PooledCall, WatchedCall {
  carrier: PooledCall['carrier'];
  readonly #options: SendOptions;
  readonly #context: CallContext;
  readonly #resolve: (result: CallResult) => void;
  readonly #route: CallRoute | undefined;
  readonly #secrets: readonly string[];
  #timeoutMs: number;
  readonly #beganAtMs: number;
  readonly #idleTimeoutMs: number | null;
  /** When the last byte of the response came; only if there is a limit for the next one. */
  #lastByteMs = Number.POSITIVE_INFINITY;
  readonly #keepBytes: number;
  readonly #parsesBody: boolean;
  readonly #isHead: boolean;
  readonly #connectTimeoutMs: number;
  readonly #connectDeadlineMs: number;
  readonly #requestBody: OutboundRequest['body'];
  #ended = false;
  /** From the write until the end of the response. Afterwards, it may serve another call. */
  #connection: Connection | undefined;
  /** null: not written. */
  #sentAfterMs: number | null = null;
  /** Whether the body was still being written after half of the timeout. undefined: it is too early to say. */
  #isUploadSlow: boolean | undefined;
  #controller: Dispatcher.DispatchController | null = null;
  #head: { readonly status: number; readonly headers: Record<string, string | string[] | undefined> } | null = null;
  #body: BodyReader | null = null;
  /** Bytes of the body as they came, before decoding. */
  #receivedBytes = 0;
  /** The bytes of a compressed body on their way to the decoder. */
  #coded: PassThrough | null = null;
  /** Why the connection ended within a compressed body. */
  #codedError: string | null = null;
  /** The memory for responses is used up, so nothing more is read or decoded. */
  #waitsForRoom = false;
  #decodeOn: (() => void) | null = null;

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
    this.#secrets = longEnough(request.secrets);
    this.#timeoutMs = request.timeoutMs;
    this.#idleTimeoutMs = request.idleTimeoutMs;
    this.#keepBytes = request.keepBytes;
    this.#parsesBody = request.parsesBody ?? false;
    this.#requestBody = request.body;
    this.#isHead = request.method === 'HEAD';
    this.#connectTimeoutMs = request.connectTimeoutMs;
    const nowMs = context.clock.monotonicMs();
    this.#beganAtMs = nowMs;
    this.#connectDeadlineMs = nowMs + request.connectTimeoutMs;
  }

  /**
   * undici calls this with the socket open and free, right before it writes, in the same tick. An exception from here fails
   * this request alone: nothing is written, and the socket stays open for the next.
   */
  onRequestStart(controller: Dispatcher.DispatchController): void {
    if (this.#sentAfterMs !== null) {
      // undici resends requests that were queued behind a failed one. Prevent that second write.
      this.#endSent('reset', 'the connection was lost after the request was written');
    }
    if (this.#ended) throw givenUp;
    const { clock, faultPoints } = this.#context;
    this.check(clock.monotonicMs());
    if (!this.#ended && !this.#options.mayStillSend()) this.#end({ kind: 'permit_expired' });
    if (this.#ended) throw givenUp;
    this.#controller = controller;
    this.#connection = this.carrier?.connection;
    this.#connection?.begin(Buffer.byteLength(this.#requestBody ?? ''));
    this.#sentAfterMs = clock.monotonicMs() - this.#options.startedAtMs;
    void faultPoints.pass('send.after');
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Record<string, string | string[] | undefined>,
  ): void {
    // Interim answers (1xx) come first, and any number of them.
    if (status < 200 || this.#ended) return;
    this.#head = { status, headers };
    const { passOn } = this.#options;
    const passed = passOn && passedHead(this.#head, this.#secrets.length > 0);
    if (passed === null) {
      this.#endSent('aborted', codedPartText);
      this.#abort();
      return;
    }
    const { head, codings } = passed ?? { head: this.#head, codings: codingsOf(headers['content-encoding']) };
    this.#timeoutMs = passOn?.timeoutMs ?? this.#timeoutMs;
    this.#body =
      passOn?.open({ ...head, headers: this.#withoutSecrets(head.headers) }, this.#secrets) ??
      new AnswerBody(this.#secrets, this.#keepBytes, this.#parsesBody, contentTypeOf(this.#head));
    this.#byteCame();
    if (codings.length > 0) void this.#decode(codings);
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    if (this.#ended || this.#body === null) return;
    this.#byteCame();
    this.#receivedBytes += chunk.length;
    if (this.#coded === null) this.#add(chunk);
    else if (!this.#coded.write(chunk)) this.#grow(chunk.length);
    if (!this.#mustPause || this.#ended) return;
    this.#controller?.pause();
    this.#lastByteMs = Number.POSITIVE_INFINITY;
  }

  /** A body that is passed on has no limit, so it must also wait for its decoder. */
  get #mustPause(): boolean {
    return this.#waitsForRoom || (this.#options.passOn !== undefined && this.#coded?.writableNeedDrain === true);
  }

  async #decode(codings: readonly string[]): Promise<void> {
    this.#coded = new PassThrough();
    const isPassedOn = this.#options.passOn !== undefined;
    if (isPassedOn) this.#coded.on('drain', this.#resume);
    const reserve = (bytes: number) => {
      this.#grow(bytes);
      return this.#room();
    };
    // Compression adds only a few bytes to content that it cannot shrink.
    const limits = { maxCodedBytes: isPassedOn ? Infinity : 2 * (this.#keepBytes + droppedBytes), reserve };
    try {
      for await (const piece of withoutCodings(this.#coded, codings, limits)) {
        if (this.#ended) return;
        this.#add(piece);
        await this.#room();
      }
      if (this.#codedError === null) this.#endAnswered(true);
    } catch (error) {
      this.#codedError ??= `the body cannot be decoded (${codings.slice(0, 3).join(', ')}): ${errorText(error as Error)}`;
    }
    if (this.#codedError !== null) this.#breakOff(this.#codedError);
    this.#abort();
  }

  #add(piece: Buffer): void {
    if (!this.#body!.add(piece)) {
      this.#endAnswered(false);
      this.#abort();
    } else if (this.#body!.isLong) this.#grow(piece.length);
  }

  #grow(bytes: number): void {
    if (this.#ended || this.#options.mayGrow?.(bytes, this.#readOn) !== false) return;
    this.#waitsForRoom = true;
    // Sluice pauses the read, so suspend the idle timeout.
    this.#lastByteMs = Number.POSITIVE_INFINITY;
  }

  /** Resolves when there is memory, or the call has ended. */
  #room(): Promise<void> {
    if (!this.#waitsForRoom || this.#ended) return Promise.resolve();
    return new Promise((resolve) => {
      const earlier = this.#decodeOn;
      this.#decodeOn = () => {
        earlier?.();
        resolve();
      };
    });
  }

  readonly #readOn = (): void => {
    if (this.#ended) return;
    this.#waitsForRoom = false;
    this.#decodeOn?.();
    this.#decodeOn = null;
    this.#resume();
  };

  readonly #resume = (): void => {
    if (this.#ended || this.#controller === null || this.#mustPause) return;
    this.#byteCame();
    this.#controller.resume();
  };

  #byteCame(): void {
    if (this.#idleTimeoutMs !== null && !this.#waitsForRoom) this.#lastByteMs = this.#context.clock.monotonicMs();
  }

  /** In HTTP/2, undici also calls this if the server has cancelled the stream within the body. */
  onResponseEnd(): void {
    if (this.#head === null) return;
    const isShort = this.#hasBody && Number(this.#head.headers['content-length']) > this.#receivedBytes;
    const error = isShort ? 'the body is shorter than its content-length' : null;
    if (error === null) this.#connection?.finish(this.#head.status);
    else this.#connection?.close();
    this.#connection = undefined;
    if (this.#coded !== null) this.#endCoded(error);
    else if (error !== null) this.#breakOff(error);
    else this.#endAnswered(true);
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    // In HTTP/2, the close of a connection can still be reported while the whole response is being decoded.
    if (this.#ended || this.#coded?.writableEnded) return;
    const text = errorText(error);
    if (this.#sentAfterMs === null) this.endUnsent((error as NodeJS.ErrnoException).code ?? error.name, text);
    else if (this.#head === null) this.#endSent('reset', text);
    // undici misses a body after a 304 with a length, which RFC 9110, 8.6 allows.
    else if (!this.#hasBody) this.onResponseEnd();
    else if (this.#coded === null) this.#breakOff(text);
    else this.#endCoded(text);
  }

  get #hasBody(): boolean {
    return !this.#isHead && this.#head?.status !== 204 && this.#head?.status !== 304;
  }

  /** The call ends when the decoder has read the rest. The socket may serve another call by then. */
  #endCoded(error: string | null): void {
    this.#dropConnection();
    this.#controller = null;
    this.#lastByteMs = Number.POSITIVE_INFINITY;
    this.#codedError ??= error;
    this.#coded?.end();
  }

  #breakOff(error: string): void {
    this.#endAnswered(false, { bodyError: redactText(error, this.#secrets) });
  }

  check(nowMs: number): void {
    if (this.#ended) return;
    this.#watchUpload(nowMs);
    if (this.#options.signal.aborted || this.#context.closing.aborted) {
      this.#giveUp('aborted', givenUpText, cancelledCode);
    } else if (nowMs >= this.#beganAtMs + this.#timeoutMs + (this.#options.passOn?.pausedMs() ?? 0)) {
      this.#options.passOn?.onTimeout('deadline');
      const isUploadSlow = this.#head === null && (this.#isUploadSlow ?? this.#connection?.isUploading);
      const cause = isUploadSlow ? `: ${slowUploadText}` : '';
      this.#giveUp('timeout', `not finished within ${this.#timeoutMs} ms${cause}`, 'timeout');
    } else if (this.#idleTimeoutMs !== null && nowMs - this.#lastByteMs >= this.#idleTimeoutMs) {
      this.#options.passOn?.onTimeout('silence');
      this.#giveUp('timeout', `had no new byte for ${this.#idleTimeoutMs} ms`, 'timeout');
    } else if (this.#sentAfterMs === null && nowMs >= this.#connectDeadlineMs) {
      this.endUnsent('connect_timeout', `no connection within ${this.#connectTimeoutMs} ms`);
    } else if (this.#mustGiveWay(nowMs)) {
      this.#end({ kind: 'permit_expired' });
    }
  }

  /** Whether it waits for a name in a slot that other hosts need. Its job then goes back, and spends no attempt. */
  #mustGiveWay(nowMs: number): boolean {
    const { nameWaits } = this.#context;
    if (this.#sentAfterMs === null && this.#route?.waitsForName)
      return !nameWaits.mayGoOn(this, nowMs - this.#beganAtMs);
    nameWaits.end(this);
    return false;
  }

  /** The deadline is too late to look, because by then the kernel's send buffer often hides the rest of the body. */
  #watchUpload(nowMs: number): void {
    if (this.#sentAfterMs === null || nowMs < this.#options.startedAtMs + this.#sentAfterMs + this.#timeoutMs / 2)
      return;
    this.#isUploadSlow ??= this.#connection?.isUploading;
  }

  /** A call that is still waiting for its socket is refused when its turn comes: see `onRequestStart`. */
  endUnsent(code: string, error: string): void {
    this.#end({ kind: 'not_sent', code, error: redactText(error, this.#secrets) });
  }

  #giveUp(reason: 'aborted' | 'timeout', error: string, unsentCode: string): void {
    const timedOut = reason === 'timeout' ? { bodyTimedOut: true } : {};
    if (this.#sentAfterMs === null) this.endUnsent(unsentCode, error);
    else if (this.#head === null) this.#endSent(reason, error);
    else this.#endAnswered(false, { bodyError: `body ${error}`, ...timedOut });
    this.#abort();
  }

  #endSent(reason: 'timeout' | 'reset' | 'aborted', error: string): void {
    const sentAfterMs = this.#sentAfterMs ?? 0;
    this.#end({ kind: 'no_answer', reason, error: redactText(error, this.#secrets), sentAfterMs });
  }

  #endAnswered(ended: boolean, issue?: { bodyError?: string; bodyTimedOut?: boolean }): void {
    if (this.#ended || this.#head === null || this.#body === null) return;
    const { body, uncut, complete, excerpt, truncated, sha256 } = this.#body.finish(ended);
    const { status } = this.#head;
    const headers = this.#withoutSecrets(this.#head.headers);
    // Written out, since an object that is spread costs as much as all the rest here.
    const kept = { status, headers, body, complete, excerpt, truncated, sha256 };
    const answer = complete ? kept : { ...kept, uncut, ended };
    const answered = { kind: 'answered', answer, sentAfterMs: this.#sentAfterMs ?? 0 } as const;
    this.#end(issue === undefined ? answered : { ...answered, ...issue });
  }

  #withoutSecrets(
    headers: Record<string, string | string[] | undefined>,
  ): Record<string, string | string[] | undefined> {
    if (this.#secrets.length === 0) return headers;
    const blot = (value: string | string[] | undefined) => {
      if (typeof value === 'string') return redactText(value, this.#secrets);
      return value?.map((one) => redactText(one, this.#secrets));
    };
    return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, blot(value)]));
  }

  #end(result: CallResult): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#dropConnection();
    this.#context.watch.delete(this);
    this.#context.nameWaits.end(this);
    this.#coded?.destroy();
    this.#decodeOn?.();
    this.#resolve(result);
  }

  /** Resets the connection, unless the whole response has come. */
  #dropConnection(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  /** Tells undici that the call has ended. */
  #abort(): void {
    this.#controller?.abort(givenUp);
  }
}

/** The error as a sentence, with its code for searches. */
function errorText(error: Error): string {
  const { code } = error as NodeJS.ErrnoException;
  // Several addresses, each with its own failure, come as one error without a message of its own.
  const parts = error instanceof AggregateError ? error.errors.map((one: Error) => one.message) : [];
  const message = error.message !== '' ? error.message : parts.join('; ');
  return code === undefined || message.includes(code) ? message : `${message} (${code})`;
}
