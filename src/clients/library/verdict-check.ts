/**
 * Compares the verdicts of one attempt with its lines, because a proxy can drop a part of a request. A verdict with its line's key
 * proves that no earlier line is missing. Any other verdict is held back until a later key or the count proves it.
 */
import type { StreamAnswer } from './generated/api-types.ts';
import type { Upload } from './upload.ts';

/** The verdict on one line. */
export type LineVerdict = Extract<StreamAnswer, { verdict: unknown }>;

/** Where the lines of the service begin to differ from the lines that were sent. */
export interface Gap {
  /** The last line that is known to be in its place. -1: none. */
  readonly lastGoodIndex: number;
  /** false: lines without a key follow that line, and the gap can be anywhere among them. */
  readonly isPlaceKnown: boolean;
}

/** `independent`: it ends without waiting for a verdict. */
export type SourceKind = 'list' | 'independent' | 'may_wait';

/** A stream must need bounded memory. A list has no such limit, because its lines are in memory already. */
const maxHeld = 100_000;
/** While a source may be waiting for its verdicts, only so many rejections in a row are held. */
const maxHeldRejections = 100;

export class VerdictCheck {
  readonly #upload: Upload;
  readonly #source: SourceKind;
  #held: LineVerdict[] = [];
  #lastGoodIndex = -1;
  #hasUnprovenDerivedKeys = false;
  /** Set by the first verdict that belongs to another line. */
  gap: Gap | undefined;

  constructor(upload: Upload, source: SourceKind) {
    this.#upload = upload;
    this.#source = source;
  }

  /** Takes the next verdict, and returns the verdicts that the caller may get now. */
  take(verdict: LineVerdict): readonly LineVerdict[] {
    if (this.gap !== undefined) return [];
    const { lines } = this.#upload;
    const standing = this.#standingOf(verdict);
    if (standing === 'foreign') {
      this.gap = this.gapHere();
      return [];
    }
    this.#held.push(verdict);
    if (standing === 'own' || lines.answered === lines.count) {
      this.#lastGoodIndex = verdict.index;
      this.#hasUnprovenDerivedKeys = false;
      return this.#release();
    }
    this.#hasUnprovenDerivedKeys ||= standing === 'derived';
    return this.#held.length < this.#maxHeldOf(standing) ? [] : this.#release();
  }

  /** A gap after the last proven line. */
  gapHere(): Gap {
    return { lastGoodIndex: this.#lastGoodIndex, isPlaceKnown: !this.#hasUnprovenDerivedKeys };
  }

  /** The gap of a stream that the service has ended with so many lines. undefined: all lines have arrived. */
  gapAtEnd(storedLines: number): Gap | undefined {
    const { lines, hasEnded } = this.#upload;
    const isWhole = hasEnded && lines.answered === lines.count && storedLines === lines.count;
    return this.gap ?? (isWhole ? undefined : this.gapHere());
  }

  #standingOf({
    idempotency_key: key,
    key_source: source,
    verdict,
  }: LineVerdict): 'own' | 'foreign' | 'derived' | 'rejected' {
    const { lines } = this.#upload;
    if (lines.answered === lines.count) return 'foreign';
    const found = lines.answer(key);
    if (verdict === 'rejected') return 'rejected';
    if (found === 'no_key') return source === 'given' ? 'foreign' : 'derived';
    return found === 'same_key' ? 'own' : 'foreign';
  }

  #maxHeldOf(standing: 'derived' | 'rejected'): number {
    if (this.#source === 'list') return Infinity;
    if (this.#source === 'independent' || this.#upload.hasEnded) return maxHeld;
    return standing === 'rejected' ? maxHeldRejections : 0;
  }

  #release(): readonly LineVerdict[] {
    const held = this.#held;
    this.#held = [];
    return held;
  }
}
