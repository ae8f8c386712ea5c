/**
 * Reads the response of one HTTP call to an upstream, decompresses its body, and ends the call with the result.
 *
 * A job's response is kept in memory. A response for Sluice's gateway is *passed on* to the waiting application
 * instead. In both cases, `mayGrow` can say that the memory is used up, and the reader then pauses the socket. A
 * *coded* body is one with a `content-encoding`, such as gzip.
 *
 * `call.ts` owns the connection, the deadlines and the result. Once the call has ended, the reader takes no more bytes.
 */
import { PassThrough } from 'node:stream';
import type { Dispatcher } from 'undici';
import type { Clock } from '../../../system/clock.ts';
import { redactText } from '../../decisions/credentials/redact-secrets.ts';
import { AnswerBody, type BodyReader, droppedBytes } from '../../decisions/outcome/answers/answer-body.ts';
import { contentTypeOf } from '../../decisions/outcome/answers/answer-text.ts';
import type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
import type { CallResult, ResponseHead } from '../../model/jobs/outcome.ts';
import { withoutCodings } from './content-coding.ts';
import { errorText } from './error-text.ts';

export type Answered = Extract<CallResult, { kind: 'answered' }>;
export type BodyIssue = Pick<Answered, 'bodyError' | 'bodyTimedOut'>;

/** The call, as its reader sees it. */
export interface ReadCall {
  readonly request: OutboundRequest;
  readonly secrets: readonly string[];
  readonly hasEnded: boolean;
  /** null: the socket may already serve another call. */
  readonly controller: Dispatcher.DispatchController | null;
  endAnswered(answer: Answered['answer'], issue?: BodyIssue): void;
  abort(): void;
}

/** The members of `SendOptions` that concern the body. */
interface ReadOptions {
  readonly mayGrow?: (bytes: number, readOn: () => void) => boolean;
  readonly passOn?: { open(head: ResponseHead, secrets: readonly string[]): BodyReader };
}

/** The call uses `start` once, `read` for each chunk, and then `end`. */
export class ResponseReader {
  readonly head: ResponseHead;
  /** When the last byte came, for the idle timeout. Infinity: the call has no idle timeout, or the read is paused. */
  lastByteMs = Number.POSITIVE_INFINITY;
  readonly #call: ReadCall;
  readonly #options: ReadOptions;
  readonly #clock: Clock;
  readonly #body: BodyReader;
  /** Bytes of the body as they came, before decoding. */
  #receivedBytes = 0;
  /** The bytes of a compressed body on their way to the decoder. */
  #coded: PassThrough | null = null;
  /** Why the connection ended within a compressed body. */
  #codedError: string | null = null;
  /** The memory for responses is used up, so nothing more is read or decoded. */
  #waitsForRoom = false;
  #wakeDecoder: (() => void) | null = null;

  /** @param shownHead what a caller gets if the response is passed on (`passedHead` in call.ts) */
  constructor(call: ReadCall, options: ReadOptions, clock: Clock, head: ResponseHead, shownHead: ResponseHead) {
    this.head = head;
    this.#call = call;
    this.#options = options;
    this.#clock = clock;
    const { request, secrets } = call;
    this.#body =
      options.passOn?.open({ ...shownHead, headers: withoutSecrets(shownHead.headers, secrets) }, secrets) ??
      new AnswerBody(secrets, request.keepBytes, request.ruleBytes, contentTypeOf(head));
  }

  get hasBody(): boolean {
    return this.#call.request.method !== 'HEAD' && this.head.status !== 204 && this.head.status !== 304;
  }

  /** Whether fewer bytes have come than the head announced. */
  get isShort(): boolean {
    return this.hasBody && Number(this.head.headers['content-length']) > this.#receivedBytes;
  }

  get isCoded(): boolean {
    return this.#coded !== null;
  }

  /** No more bytes come, and the decoder ends the call. */
  get isDecodingRest(): boolean {
    return this.#coded?.writableEnded === true;
  }

  /** Begins to read a body with these codings. Too many codings end the call at once. */
  start(codings: readonly string[]): void {
    this.#byteCame();
    if (codings.length > 0) void this.#decode(codings);
  }

  read(chunk: Buffer): void {
    if (this.#call.hasEnded) return;
    this.#byteCame();
    this.#receivedBytes += chunk.length;
    if (this.#coded === null) this.#add(chunk);
    else if (!this.#coded.write(chunk)) this.#countMemory(chunk.length);
    if (!this.#mustPause || this.#call.hasEnded) return;
    this.#call.controller?.pause();
    this.lastByteMs = Number.POSITIVE_INFINITY;
  }

  /** No more bytes come. The call ends when the decoder, if any, has read the rest. @param error why the body is cut */
  end(error: string | null): void {
    if (this.#coded !== null) {
      this.lastByteMs = Number.POSITIVE_INFINITY;
      this.#codedError ??= error;
      this.#coded.end();
    } else if (error !== null) this.#breakOff(error);
    else this.finish(true);
  }

  /** Ends the call with the bytes that were read. @param ended whether these are the whole body */
  finish(ended: boolean, issue?: BodyIssue): void {
    if (this.#call.hasEnded) return;
    const { body, uncut, overlong, complete, excerpt, truncated, sha256 } = this.#body.finish(ended);
    const { status } = this.head;
    const headers = withoutSecrets(this.head.headers, this.#call.secrets);
    // The fields are listed one by one, because a spread would take as long as the rest of this method.
    const kept = { status, headers, body, complete, excerpt, truncated, sha256 };
    this.#call.endAnswered(complete ? kept : { ...kept, uncut, overlong, ended }, issue);
  }

  /** Frees the decoder of a call that has ended. */
  close(): void {
    this.#coded?.destroy();
    this.#wakeDecoder?.();
  }

  /** A body that is passed on can have any length, so its socket also pauses while the decoder is behind. */
  get #mustPause(): boolean {
    return this.#waitsForRoom || (this.#options.passOn !== undefined && this.#coded?.writableNeedDrain === true);
  }

  async #decode(codings: readonly string[]): Promise<void> {
    this.#coded = new PassThrough();
    const isPassedOn = this.#options.passOn !== undefined;
    if (isPassedOn) this.#coded.on('drain', this.#resume);
    const reserve = (bytes: number) => {
      this.#countMemory(bytes);
      return this.#waitForRoom();
    };
    const { keepBytes, ruleBytes = 0 } = this.#call.request;
    // Bounds the compressed bytes at twice the most that is read of a plain body. That suffices, because compression
    // adds only a few bytes to content that it cannot shrink.
    const limits = {
      maxCodedBytes: isPassedOn ? Infinity : 2 * (Math.max(keepBytes, ruleBytes) + droppedBytes),
      reserve,
    };
    try {
      for await (const piece of withoutCodings(this.#coded, codings, limits)) {
        if (this.#call.hasEnded) return;
        this.#add(piece);
        await this.#waitForRoom();
      }
      if (this.#codedError === null) this.finish(true);
    } catch (error) {
      this.#codedError ??= `the body cannot be decoded (${codings.slice(0, 3).join(', ')}): ${errorText(error as Error)}`;
    }
    if (this.#codedError !== null) this.#breakOff(this.#codedError);
    this.#call.abort();
  }

  /** Adds decoded bytes to the body. If the body takes no more, the call ends with what it has. */
  #add(piece: Buffer): void {
    if (!this.#body.add(piece)) {
      this.finish(false);
      this.#call.abort();
    } else if (this.#body.isLong) this.#countMemory(piece.length);
  }

  /** Reports more bytes in memory. If there is no room, the read pauses until `mayGrow` calls `#readOn`. */
  #countMemory(bytes: number): void {
    if (this.#call.hasEnded || this.#options.mayGrow?.(bytes, this.#readOn) !== false) return;
    this.#waitsForRoom = true;
    // Sluice pauses the read, so suspend the idle timeout.
    this.lastByteMs = Number.POSITIVE_INFINITY;
  }

  /** Resolves when there is memory, or the call has ended. */
  #waitForRoom(): Promise<void> {
    if (!this.#waitsForRoom || this.#call.hasEnded) return Promise.resolve();
    return new Promise((resolve) => {
      const earlier = this.#wakeDecoder;
      this.#wakeDecoder = () => {
        earlier?.();
        resolve();
      };
    });
  }

  readonly #readOn = (): void => {
    if (this.#call.hasEnded) return;
    this.#waitsForRoom = false;
    this.#wakeDecoder?.();
    this.#wakeDecoder = null;
    this.#resume();
  };

  readonly #resume = (): void => {
    if (this.#call.hasEnded || this.#call.controller === null || this.#mustPause) return;
    this.#byteCame();
    this.#call.controller.resume();
  };

  #byteCame(): void {
    if (this.#call.request.idleTimeoutMs !== null && !this.#waitsForRoom) this.lastByteMs = this.#clock.monotonicMs();
  }

  #breakOff(error: string): void {
    this.finish(false, { bodyError: redactText(error, this.#call.secrets) });
  }
}

function withoutSecrets(headers: ResponseHead['headers'], secrets: readonly string[]): ResponseHead['headers'] {
  if (secrets.length === 0) return headers;
  const blot = (value: string | readonly string[] | undefined) => {
    if (typeof value === 'string') return redactText(value, secrets);
    return value?.map((one) => redactText(one, secrets));
  };
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, blot(value)]));
}
