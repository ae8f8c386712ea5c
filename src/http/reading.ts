/**
 * What one reading request has of its tenant's shares (read-shares.ts). It works only in a turn, and a turn starts only with
 * memory. Its response counts as memory until the reader has taken it. It has no turn while it waits for memory, for its reader or
 * for news, so none of these waits delays another read.
 */
import { Readable } from 'node:stream';
import type { FastifyReply } from 'fastify';
import { type Clock, endOfTurn } from '../system/clock.ts';
import { ProblemError } from '../system/errors.ts';
import type { FairTurns } from '../system/fair-turns.ts';
import type { MemoryBudget } from '../system/memory-budget.ts';
import { memoryIsFull } from './memory-is-full.ts';
import { loopActiveMs, type ReadTime } from './read-time.ts';

export interface Shares {
  readonly clock: Clock;
  readonly closing: AbortSignal;
  readonly turns: FairTurns;
  readonly memory: MemoryBudget;
  readonly memoryWaitMs: number;
  readonly time: ReadTime;
  onMemoryWait(): void;
}

/** Stands for the rows that a read has in hand, such as one group of answers. */
const workBytes = 2 * 1_048_576;
/** A response leaves in slices, because only the end of a write shows that its reader still reads. */
const sliceBytes = 65_536;

export class Reading {
  /** The memory that counts for this read. */
  bytes = 0;
  waitsForMemory = false;
  readonly #shares: Shares;
  readonly #owner: string;
  readonly #reply: FastifyReply;
  readonly #onDone: () => void;
  #isHandled = false;
  #isOver = false;
  #stopWaiting: (() => void) | undefined;
  /** The `loopActiveMs` at the start of its turn; undefined: it has none. */
  #turnSinceMs: number | undefined;
  /** Since when bytes wait for the reader. */
  #offeredAtMs = Number.POSITIVE_INFINITY;

  /** @param onDone called when both the handler and the response are over, perhaps more than once */
  constructor(shares: Shares, owner: string, reply: FastifyReply, onDone: () => void) {
    this.#shares = shares;
    this.#owner = owner;
    this.#reply = reply;
    this.#onDone = onDone;
  }

  /** Waits for a turn. Throws a ProblemError if no memory becomes free, or if the client has gone. */
  async takeTurn(): Promise<void> {
    const { turns, memory } = this.#shares;
    while (this.#turnSinceMs === undefined) {
      await turns.take(this.#owner);
      if (!this.#isOver && this.bytes === 0 && memory.tryTake(this.#owner, workBytes)) this.bytes = workBytes;
      if (this.bytes > 0) this.#turnSinceMs = loopActiveMs();
      else {
        turns.give(this.#owner);
        await this.#waitForMemory();
      }
    }
  }

  /** The tenant's next read gets the turn after the pause that its share of the time needs. */
  #endTurn(): void {
    const { turns, clock, closing, time } = this.#shares;
    const sinceMs = this.#turnSinceMs;
    if (sinceMs === undefined) return;
    this.#turnSinceMs = undefined;
    // The framework serializes the response in this turn of the event loop, and that time counts too.
    void endOfTurn().then(async () => {
      const pauseMs = time.charge(this.#owner, this.#reply.request.principal.tenant, sinceMs);
      if (pauseMs > 0) await clock.sleep(pauseMs, closing);
      turns.give(this.#owner);
    });
  }

  /** Gives up the turn and the memory, before a wait for news. */
  rest(): void {
    this.#endTurn();
    this.#count(0);
  }

  /** Rests until `news` has come, and then takes a turn again. */
  async restUntil<T>(news: Promise<T>): Promise<T> {
    this.rest();
    const value = await news;
    if (!this.#isOver) await this.takeTurn();
    return value;
  }

  endHandler(): void {
    if (this.#isHandled) return;
    this.#isHandled = true;
    this.#endTurn();
    if (this.#isOver) this.#onDone();
  }

  /** Counts a response, and returns the payload to send. A stream must come from `pace`. */
  send(payload: unknown): unknown {
    const reply = this.#reply;
    this.endHandler();
    if (reply.request.method === 'HEAD' || (typeof payload !== 'string' && !Buffer.isBuffer(payload))) return payload;
    const length = Buffer.byteLength(payload);
    this.#count(length);
    this.#offeredAtMs = this.#shares.clock.monotonicMs();
    if (length <= sliceBytes) return payload;
    reply.header('content-length', length);
    return Readable.from(this.#slices(toBytes(payload)), { objectMode: false });
  }

  /** Reads each piece of a stream in a turn, after the reader has taken the previous one. */
  async *pace(pieces: AsyncGenerator<string | Uint8Array>): AsyncGenerator<Uint8Array> {
    try {
      await this.takeTurn();
      for await (const piece of pieces) {
        const bytes = toBytes(piece);
        this.#count(workBytes + bytes.length);
        this.#endTurn();
        yield* this.#slices(bytes);
        this.#offeredAtMs = Number.POSITIVE_INFINITY;
        await this.takeTurn();
      }
      this.#offeredAtMs = this.#shares.clock.monotonicMs();
    } finally {
      this.#endTurn();
    }
  }

  /** Closes the connection if its reader has taken nothing since `beforeMs`. */
  cutIfStalled(beforeMs: number): void {
    if (this.#offeredAtMs < beforeMs) this.#reply.request.raw.socket.destroy();
  }

  /** The response is over. Work in progress keeps its turn, so that a client gains nothing by leaving. */
  end(): void {
    this.#count(0);
    this.#isOver = true;
    this.#offeredAtMs = Number.POSITIVE_INFINITY;
    this.#stopWaiting?.();
    if (this.#isHandled) this.#onDone();
  }

  *#slices(bytes: Uint8Array): Generator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += sliceBytes) {
      this.#offeredAtMs = this.#shares.clock.monotonicMs();
      yield bytes.subarray(at, at + sliceBytes);
    }
  }

  async #waitForMemory(): Promise<void> {
    const { memory, memoryWaitMs, closing, onMemoryWait } = this.#shares;
    const stopped = new AbortController();
    this.#stopWaiting = () => stopped.abort('stopped');
    if (this.#isOver) this.#stopWaiting();
    this.waitsForMemory = true;
    onMemoryWait();
    // A stream that has begun cannot become a 503.
    const ms = this.#reply.raw.headersSent ? Number.POSITIVE_INFINITY : memoryWaitMs;
    const isTaken = await memory.take(this.#owner, workBytes, ms, AbortSignal.any([stopped.signal, closing]));
    this.waitsForMemory = false;
    if (isTaken && !this.#isOver) {
      this.bytes = workBytes;
      return;
    }
    if (isTaken) memory.give(this.#owner, workBytes);
    if (!closing.aborted) throw memoryIsFull();
    throw new ProblemError('shutting_down', 'this process is shutting down; try again', { retryAfterSeconds: 1 });
  }

  #count(bytes: number): void {
    if (this.#isOver) return;
    const more = bytes - this.bytes;
    this.bytes = bytes;
    if (more > 0) this.#shares.memory.add(this.#owner, more);
    if (more < 0) this.#shares.memory.give(this.#owner, -more);
  }
}

function toBytes(piece: string | Uint8Array): Uint8Array {
  return typeof piece === 'string' ? Buffer.from(piece) : piece;
}
