/**
 * Streams one upstream response to the caller of a live call.
 *
 * Sluice can repeat a throttled call only while the application has seen nothing. So a plain 200 passes at once, and a
 * 429 stays here. If the body may show a throttle, as that of a 403 can, the response waits until the body decides, or
 * for one second. The sender calls `add` with each decoded piece of the body, and then `finish`.
 *
 * The relay also redacts secrets. And it keeps the start of the body if the upstream's rules need it to tell a success
 * from an error, or if a rate limit reads the call's cost from it.
 *
 * Invariant: once `isPassed` is true, the call is never repeated. A response that ends before stays here until `pass`
 * is called.
 */
import type { Clock } from '../../../system/clock.ts';
import { PieceRedactor } from '../../decisions/credentials/redact-pieces.ts';
import {
  AnswerBody,
  type BodyReader,
  type KeptBody,
  ruleBytesOf,
} from '../../decisions/outcome/answers/answer-body.ts';
import { answerJson } from '../../decisions/outcome/answers/answer-json.ts';
import { contentTypeOf, textDecoderOf } from '../../decisions/outcome/answers/answer-text.ts';
import { EventSearch, isEventStream } from '../../decisions/outcome/answers/event-stream.ts';
import { matchesHeaders, matchesStatus } from '../../decisions/outcome/conditions.ts';
import { readAnswer } from '../../decisions/outcome/meaning.ts';
import { readsBody } from '../../decisions/outcome/rules.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { allowedThrottles } from '../../model/definitions/retry-time.ts';
import type { Meaning, Rule } from '../../model/definitions/rule.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { ResponseHead } from '../../model/jobs/outcome.ts';
import type { BodyQueue } from './body-queue.ts';
import type { Respond } from './exchange.ts';

/** How long a response may wait for the start of its body. The body of a throttle comes with its headers. */
const maxUndecidedMs = 1_000;
/** An object or a list, or white space or a byte order mark before one. */
const startOfJson = /^[{[\s\xef]/;
/**
 * The start of an event stream that begins with a comment or `retry:`. Servers send these while the first event is not
 * ready.
 */
const startOfFiller = /^[:r]/;
const emptyBody = { body: Buffer.alloc(0), uncut: Buffer.alloc(0), excerpt: '', truncated: false, sha256: '' };

export interface RelayContext {
  readonly job: ClaimedJob;
  readonly upstream: Upstream;
  readonly clock: Clock;
  /** Buffers the body until the application reads it. */
  readonly queue: BodyQueue;
  /** Sends the response to the application. */
  readonly respond: Respond;
  /** The error for the application if the body breaks off. */
  whyBroken(): Error;
}

type LiveJob = Pick<ClaimedJob, 'throttles' | 'token'>;

export class Relay implements BodyReader {
  /** Makes the sender check after each piece whether the queue to the caller is full. */
  readonly isLong = true;
  /** null: the response is no event stream. */
  readonly events: EventSearch | null;
  /** The application has the whole body, or has left. */
  isAbandoned = false;
  readonly #head: ResponseHead;
  readonly #context: RelayContext;
  readonly #redactor: PieceRedactor;
  /** Its status or headers say that the call is repeated, so it stays here until its end. */
  readonly #isWithheld: boolean;
  /** A rule searches the body for a text, so its bytes are kept, whatever their form. */
  readonly #isSearched: boolean;
  /**
   * The text that a rule searches for can cause a repeat. It can stand anywhere in the body, so the response waits for
   * more bytes. Always false for an event stream.
   */
  readonly #awaitsText: boolean;
  /**
   * The start of the body, for rules and costs. null: they need none, or they need JSON and this body is too long or is
   * a stream of events.
   */
  #bodyStart: AnswerBody | null;
  #decoder: ReturnType<typeof textDecoderOf> | undefined;
  #bytes = 0;
  /** The pieces of the first line. null: it has ended. */
  #firstLine: Buffer[] | null = [];
  #timer: AbortController | undefined;
  #passing: Promise<void> | undefined;

  constructor(head: ResponseHead, secrets: readonly string[], context: RelayContext) {
    const { job, upstream } = context;
    const pointers = Object.values(job.settleFrom ?? {}).flat();
    this.#head = head;
    this.#context = context;
    this.#redactor = new PieceRedactor(secrets);
    this.events = isEventStream(contentTypeOf(head)) ? new EventSearch({ rules: upstream.rules, pointers }) : null;
    const searching = rulesThatSearch(head, upstream);
    this.#isSearched = searching.length > 0;
    this.#awaitsText = this.events === null && searching.some(({ then }) => causesRepeat(then, job, upstream));
    this.#bodyStart =
      head.status === 403 || pointers.length > 0 || upstream.rules.some(readsBody)
        ? new AnswerBody([], ruleBytesOf(upstream))
        : null;
    // A 407 may come from Sluice's own proxy. The sender knows that at the end.
    this.#isWithheld = head.status === 407 || causesRepeat(this.#meaningSoFar(), job, upstream);
    // If Sluice later refuses the call, its error quotes the message of this throttle. So the body must be kept.
    if (this.#isWithheld) this.#bodyStart ??= new AnswerBody([], ruleBytesOf(upstream));
    else if (bodyMayCauseRepeat(head, job, upstream)) void this.#passLater();
    else this.#passEarly();
  }

  get isPassed(): boolean {
    return this.#passing !== undefined;
  }

  /** False: the call is repeated, and the rest of this response is not needed. */
  add(piece: Buffer): boolean {
    const { job, upstream, queue } = this.#context;
    const isFirst = this.#bytes === 0 && piece.length > 0;
    const letter = piece.toString('latin1', 0, 1);
    // The first byte can show that waiting is useless: the body is no JSON, or the first event is not ready.
    const endsWait = isFirst && (this.events === null ? !startOfJson.test(letter) : startOfFiller.test(letter));
    const redacted = this.#redactor.add(piece);
    this.#take(redacted);
    if (this.isPassed) return true;
    if (this.#isWithheld) return !queue.isFull;
    // The response is undecided. It waits while more of the body can decide, and while the queue has room.
    if (this.#awaitsText && !queue.isFull) return true;
    if (!endsWait && !queue.isFull && this.events?.findings === undefined) {
      this.#passAfterJsonLine(redacted);
      return true;
    }
    // The bytes so far must decide: either the call is repeated, or the response goes to the caller.
    if (causesRepeat(this.#meaningSoFar(), job, upstream)) return false;
    this.#passEarly();
    return true;
  }

  finish(ended: boolean): KeptBody {
    this.#timer?.abort();
    this.#take(this.#redactor.end(ended));
    this.events?.end();
    this.#context.queue.end(ended ? 'whole' : this.#context.whyBroken());
    const kept = this.#bodyStart?.finish(ended) ?? emptyBody;
    this.#bodyStart = null;
    return { ...kept, complete: ended, overlong: false };
  }

  /** Gives the response to the caller, unless that has begun. Resolves when the caller has the whole body, or has left. */
  pass(): Promise<void> {
    this.#passing ??= this.#respond();
    return this.#passing;
  }

  #take(piece: Buffer): void {
    if (piece.length === 0) return;
    this.#bytes += piece.length;
    if (this.events !== null) {
      this.#decoder ??= textDecoderOf(piece, contentTypeOf(this.#head));
      this.events.add(this.#decoder.decode(piece, { stream: true }));
    }
    const ruleBytes = ruleBytesOf(this.#context.upstream);
    const isNoJson = this.#bytes > ruleBytes || this.events?.findings !== undefined;
    if (isNoJson && !this.#isSearched) this.#bodyStart = null;
    if (this.#bytes - piece.length <= ruleBytes) this.#bodyStart?.add(piece);
    this.#context.queue.push(piece);
  }

  /** By the status, the headers, and the events and searched bytes that have come. */
  #meaningSoFar(): Meaning {
    const { upstream, clock } = this.#context;
    const uncut = (this.#isSearched ? this.#bodyStart?.soFar : undefined) ?? emptyBody.uncut;
    const answer = { ...this.#head, ...emptyBody, uncut, complete: false, events: this.events?.findings };
    return readAnswer(answer, upstream, clock.wallMs()).meaning;
  }

  /** A first line that is complete JSON is either the whole body or the start of NDJSON. Rules can find nothing in the rest. */
  #passAfterJsonLine(piece: Buffer): void {
    if (this.#firstLine === null || this.events !== null) return;
    const end = piece.indexOf('\n');
    this.#firstLine.push(end === -1 ? piece : piece.subarray(0, end));
    if (end === -1) return;
    const body = Buffer.concat(this.#firstLine);
    this.#firstLine = null;
    const { upstream, clock } = this.#context;
    const answer = { ...this.#head, ...emptyBody, body, uncut: body, complete: true };
    if (answerJson(answer) === undefined) return;
    if (readAnswer(answer, upstream, clock.wallMs()).meaning === 'success') this.#passEarly();
  }

  async #passLater(): Promise<void> {
    this.#timer = new AbortController();
    await this.#context.clock.sleep(maxUndecidedMs, this.#timer.signal);
    if (!this.#timer.signal.aborted) this.#passEarly();
  }

  /** Before the end of the response. */
  #passEarly(): void {
    this.#timer?.abort();
    // `pass` is called again when the call ends, and that caller gets the error.
    this.pass().catch(() => undefined);
  }

  async #respond(): Promise<void> {
    const { respond, queue } = this.#context;
    try {
      await respond({ ...this.#head, body: queue.read() });
    } finally {
      this.isAbandoned = true;
    }
  }
}

/**
 * Only a throttle and a new OAuth token repeat a live call. Sluice can repeat it only while the caller has seen
 * nothing, so such a response is withheld.
 */
function causesRepeat(meaning: Rule['then'], job: LiveJob, upstream: Upstream): boolean {
  if (meaning === 'throttle') return job.throttles < allowedThrottles(upstream);
  return meaning === 'stop' && job.token !== undefined;
}

/**
 * Whether the body of this response could have the cause for a repeat. For example, a rule may say that a 200 with the
 * text "rate limited" is a throttle.
 */
function bodyMayCauseRepeat(head: ResponseHead, job: LiveJob, upstream: Upstream): boolean {
  if (head.status === 403 && causesRepeat('throttle', job, upstream)) return true;
  const isStream = isEventStream(contentTypeOf(head));
  return upstream.rules.some(({ then, status, header, body, contains }) => {
    if (!causesRepeat(then, job, upstream) || !matchesHeaders(header, head.headers)) return false;
    const asksBody = body !== undefined || contains !== undefined;
    // A stream with an error event counts as a 500.
    return (asksBody && matchesStatus(status, head.status)) || (isStream && matchesStatus(status, 500));
  });
}

/** The rules with `contains` that the body of this response could meet. */
function rulesThatSearch(head: ResponseHead, { rules }: Upstream): Rule[] {
  const isStream = isEventStream(contentTypeOf(head));
  return rules.filter(
    ({ status, header, contains }) =>
      contains !== undefined &&
      matchesHeaders(header, head.headers) &&
      (matchesStatus(status, head.status) || (isStream && matchesStatus(status, 500))),
  );
}
