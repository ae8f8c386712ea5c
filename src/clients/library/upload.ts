/** The request body of one attempt to stream a batch. It keeps the error of its source, because fetch replaces it by another error. */
import { systemClock } from '../../system/clock.ts';
import { encodeLines, type LineSource } from './ndjson.ts';
import { SentLines } from './sent-lines.ts';

/** A larger piece of the source is sent in parts, so that the progress moves and the text of each part stays short. */
const partBytes = 262_144;

export class Upload {
  readonly lines = new SentLines();
  readonly #pieces: AsyncGenerator<Uint8Array>;
  readonly #onUpload: ((sentLines: number) => void) | undefined;
  #reported = 0;
  failure: { readonly error: unknown } | undefined;
  /** Infinity: it does not wait for the source. */
  waitsSinceMs = Infinity;
  sentBytes = 0;
  /** Whether the source has ended. */
  hasEnded = false;

  constructor(source: LineSource, onUpload?: (sentLines: number) => void) {
    this.#pieces = encodeLines(source);
    this.#onUpload = onUpload;
  }

  async *pieces(): AsyncGenerator<Uint8Array> {
    try {
      for await (const piece of this.#pieces) {
        this.waitsSinceMs = Infinity;
        for (let at = 0; at < piece.length; at += partBytes) {
          const part = piece.subarray(at, at + partBytes);
          this.lines.add(part);
          this.sentBytes += part.length;
          this.#report();
          yield part;
        }
        this.waitsSinceMs = systemClock.monotonicMs();
      }
      this.waitsSinceMs = Infinity;
      this.lines.end();
      this.hasEnded = true;
      this.#report();
    } catch (error) {
      this.failure = { error };
      throw error;
    }
  }

  /** Closes the source, because fetch does not close it after an abort. */
  close(): void {
    this.#pieces.return(undefined).catch(() => undefined);
  }

  #report(): void {
    if (this.lines.count === this.#reported) return;
    this.#reported = this.lines.count;
    this.#onUpload?.(this.#reported);
  }
}
