/** Keeps a log readable: lets the first lines of a kind through in each period, and counts the others. */
import type { Clock } from './clock.ts';

/** For each kind. */
const maxLines = 10;
const periodMs = 60_000;
/** More kinds than this share one count. */
const maxKinds = 1_000;

export interface LeftOut {
  readonly kind: string;
  readonly lines: number;
}

export class LineLimit {
  readonly #clock: Clock;
  readonly #kinds = new Map<string, { readonly endsAtMs: number; lines: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether a line of this kind may be written now. */
  allows(kind: string): boolean {
    const key = this.#kinds.size < maxKinds || this.#kinds.has(kind) ? kind : '';
    const period = this.#kinds.getOrInsert(key, { endsAtMs: this.#clock.monotonicMs() + periodMs, lines: 0 });
    period.lines += 1;
    return period.lines <= maxLines;
  }

  /** Ends the periods that are over, and returns the number of omitted lines. @param all ends every period */
  flush(all = false): LeftOut[] {
    const now = this.#clock.monotonicMs();
    const left: LeftOut[] = [];
    for (const [kind, { endsAtMs, lines }] of this.#kinds) {
      if (!all && endsAtMs > now) continue;
      this.#kinds.delete(kind);
      if (lines > maxLines) left.push({ kind, lines: lines - maxLines });
    }
    return left;
  }
}
