/**
 * Buffers the response of a live call on its way to the caller. While the buffer is full, the sender stops reading the
 * upstream's socket. So a response of any length needs the same memory.
 */
import type { Clock } from '../../../system/clock.ts';

/** A few reads of a socket. A usual error page fits too, so Sluice can keep it from the caller and repeat the call. */
const maxBytes = 256 * 1024;
/** More pieces are joined into one, because a piece of a single byte still takes a hundred bytes of memory. */
const maxPieces = 256;

export class BodyQueue {
  readonly #clock: Clock;
  #pieces: Buffer[] = [];
  #bytes = 0;
  #end: 'whole' | Error | null = null;
  #wakeReader: (() => void) | null = null;
  #pause: { readonly sinceMs: number; readonly readOn: () => void } | null = null;
  #earlierPausesMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isFull(): boolean {
    return this.#bytes >= maxBytes;
  }

  /** How long the sender has now been waiting for the caller. */
  get pauseMs(): number {
    return this.#pause === null ? 0 : this.#clock.monotonicMs() - this.#pause.sinceMs;
  }

  get allPausesMs(): number {
    return this.#earlierPausesMs + this.pauseMs;
  }

  push(piece: Buffer): void {
    if (piece.length === 0) return;
    if (this.#pieces.push(piece) > maxPieces) this.#pieces = [Buffer.concat(this.#pieces)];
    this.#bytes += piece.length;
    this.#wakeReader?.();
  }

  /** False: the sender must pause until `readOn` is called. */
  hasRoom(readOn: () => void): boolean {
    if (this.isFull) this.#pause ??= { sinceMs: this.#clock.monotonicMs(), readOn };
    return !this.isFull;
  }

  end(end: 'whole' | Error): void {
    this.#end = end;
    this.#wakeReader?.();
  }

  /** Throws after the last piece of a body that has broken off. */
  async *read(): AsyncGenerator<Buffer> {
    while (this.#bytes > 0 || this.#end === null) {
      if (this.#bytes > 0) yield* this.#takeAll();
      else await new Promise<void>((wake) => (this.#wakeReader = wake));
    }
    if (this.#end !== 'whole') throw this.#end;
  }

  #takeAll(): Buffer[] {
    const pieces = this.#pieces.splice(0);
    const pause = this.#pause;
    this.#earlierPausesMs = this.allPausesMs;
    this.#pause = null;
    this.#bytes = 0;
    pause?.readOn();
    return pieces;
  }
}
