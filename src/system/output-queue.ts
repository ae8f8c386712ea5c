/**
 * Writes to a file, pipe or terminal at once, and keeps what its reader has not taken yet. Node's streams cannot replace this: they
 * block on a terminal, and cannot finish a write during an exit. A thread cannot either, because its blocked write blocks the exit.
 */
import { systemClock } from './clock.ts';

export interface Piece {
  readonly data: string | Uint8Array;
  /** Allows the queue to drop this line. Returns the line that reports how many were dropped. */
  readonly droppedLine?: (count: number) => string;
  /** Called when the piece was written or dropped, or has failed. A failed piece is not tried again. */
  readonly done?: (error?: NodeJS.ErrnoException) => void;
}

/** Returns the number of bytes that it has written. Throws EAGAIN if there is no room. */
export type WriteSome = (bytes: Uint8Array) => number;

/** How many characters of droppable lines may wait: about 10,000 lines of the log. */
export const maxBacklog = 2_000_000;
const longestRetryMs = 100;
/** An exit stops waiting for a reader that has taken nothing for this time … */
const stalledAfterMs = 1_000;
/** … and for any reader after this time. */
const longestExitMs = 2_000;
const lineFeed = 10;

export class OutputQueue {
  readonly #writeSome: WriteSome;
  readonly #waiting: Piece[] = [];
  readonly #dropped = new Map<(count: number) => string, number>();
  /** The piece that is being written. It is never dropped, so that lines stay whole. */
  #current: { readonly piece: Piece; rest: Uint8Array } | undefined;
  #backlog = 0;
  #stalledSinceMs: number | undefined;
  #isRetrying = false;
  #endsInLine = false;
  /** A full disk took only a part of the last line. The next line must not continue that part. */
  #isCut = false;

  constructor(writeSome: WriteSome) {
    this.#writeSome = writeSome;
  }

  get isBehind(): boolean {
    return this.#current !== undefined;
  }

  add(piece: Piece): void {
    this.#waiting.push(piece);
    if (piece.droppedLine) this.#backlog += piece.data.length;
    this.#write();
    // The oldest lines go, because the last ones say how the work has ended.
    while (this.#backlog > maxBacklog) this.#dropOldest();
    if (this.isBehind && !this.#isRetrying) void this.#retry();
  }

  /** Blocks the process while the reader takes the rest. Only for an exit. */
  finish(): void {
    const endMs = systemClock.monotonicMs() + longestExitMs;
    const neverChanged = new Int32Array(new SharedArrayBuffer(4));
    this.#write();
    while (this.isBehind && this.#stalledMs() < stalledAfterMs && systemClock.monotonicMs() < endMs) {
      Atomics.wait(neverChanged, 0, 0, 1);
      this.#write();
    }
  }

  async #retry(): Promise<void> {
    this.#isRetrying = true;
    while (this.isBehind) {
      await systemClock.sleep(Math.min(Math.max(this.#stalledMs() / 4, 0.1), longestRetryMs));
      this.#write();
    }
    this.#isRetrying = false;
  }

  #stalledMs(): number {
    return this.#stalledSinceMs === undefined ? 0 : systemClock.monotonicMs() - this.#stalledSinceMs;
  }

  #write(): void {
    while (this.#current !== undefined || this.#waiting.length > 0) {
      this.#current ??= this.#takeNext();
      const current = this.#current;
      let failure: NodeJS.ErrnoException | undefined;
      try {
        while (current.rest.length > 0) {
          const count = this.#writeSome(current.rest);
          this.#stalledSinceMs = undefined;
          this.#endsInLine = current.rest[count - 1] !== lineFeed;
          current.rest = current.rest.subarray(count);
        }
      } catch (error) {
        failure = error as NodeJS.ErrnoException;
      }
      if (failure?.code === 'EAGAIN') {
        this.#stalledSinceMs ??= systemClock.monotonicMs();
        return;
      }
      this.#isCut = failure !== undefined && this.#endsInLine;
      this.#current = undefined;
      current.piece.done?.(failure);
    }
  }

  #takeNext(): { piece: Piece; rest: Uint8Array } {
    const piece = this.#waiting.shift()!;
    const { data, droppedLine } = piece;
    let before = this.#isCut ? '\n' : '';
    if (droppedLine) {
      this.#backlog -= data.length;
      const count = this.#dropped.get(droppedLine);
      if (count !== undefined) before += droppedLine(count);
      this.#dropped.delete(droppedLine);
    }
    const rest = typeof data === 'string' ? Buffer.from(before + data) : Buffer.concat([Buffer.from(before), data]);
    return { piece, rest };
  }

  #dropOldest(): void {
    const at = this.#waiting.findIndex((each) => each.droppedLine);
    const { data, droppedLine, done } = this.#waiting.splice(at, 1)[0]!;
    this.#backlog -= data.length;
    this.#dropped.set(droppedLine!, (this.#dropped.get(droppedLine!) ?? 0) + 1);
    done?.();
  }
}
