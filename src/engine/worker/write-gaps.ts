/**
 * When this worker last wrote a paced call to each target. A limiter sees real writes, and not booked starts. So after a late
 * call, the next one waits too (`permit.ts`).
 */

/** A write matters for one gap, and few targets have one in that time. */
const maxTargets = 10_000;

/** The gap before one call. Times are by the monotonic clock. */
export interface WriteGap {
  endsAtMs(): number;
  /** The call is written, so the gap before the next call begins. */
  noteWrite(nowMs: number): void;
}

const noGap: WriteGap = { endsAtMs: () => -Infinity, noteWrite: () => {} };

export class WriteGaps {
  readonly #writtenAtMs = new Map<string, number>();

  /** @param gapMs null: the call needs no gap */
  before(target: string, gapMs: number | null): WriteGap {
    if (gapMs === null) return noGap;
    return {
      endsAtMs: () => (this.#writtenAtMs.get(target) ?? -Infinity) + gapMs,
      noteWrite: (nowMs) => {
        if (this.#writtenAtMs.size >= maxTargets) this.#writtenAtMs.clear();
        this.#writtenAtMs.set(target, nowMs);
      },
    };
  }
}
