/**
 * Finds repeated texts without keeping them: a hash table of 64-bit digests in a typed array, at 16 to 32 bytes for each text.
 * Among ten million different texts, the chance that two count as equal is 3 in a million.
 */
import { sha256 } from '@noble/hashes/sha2';

/** Two words of the digest, and the index plus 1. 0: the slot is free. */
const slotWords = 3;

export class FirstIndexes {
  #slots = new Uint32Array(1_024 * slotWords);
  #size = 0;

  /** The number of different texts. */
  get size(): number {
    return this.#size;
  }

  /** Returns the index with which the text was added before, or undefined for a new text. */
  add(text: string, index: number): number | undefined {
    const [high, low] = wordsOf(text);
    const at = this.#find(high, low);
    if (this.#slots[at + 2] !== 0) return this.#slots[at + 2]! - 1;
    this.#slots.set([high, low, index + 1], at);
    if (++this.#size * slotWords > this.#slots.length * 0.75) this.#grow();
    return undefined;
  }

  get(text: string): number | undefined {
    const stored = this.#slots[this.#find(...wordsOf(text)) + 2]!;
    return stored === 0 ? undefined : stored - 1;
  }

  /** The slot with this digest, or the free slot for it. */
  #find(high: number, low: number): number {
    const slots = this.#slots;
    let at = (low % (slots.length / slotWords)) * slotWords;
    while (slots[at + 2] !== 0 && (slots[at] !== high || slots[at + 1] !== low)) at = (at + slotWords) % slots.length;
    return at;
  }

  #grow(): void {
    const old = this.#slots;
    this.#slots = new Uint32Array(old.length * 2);
    for (let at = 0; at < old.length; at += slotWords) {
      if (old[at + 2] !== 0) this.#slots.set(old.subarray(at, at + slotWords), this.#find(old[at]!, old[at + 1]!));
    }
  }
}

function wordsOf(text: string): [number, number] {
  const digest = sha256(text);
  const word = (at: number) => digest.subarray(at, at + 4).reduce((sum, byte) => sum * 256 + byte, 0);
  return [word(0), word(4)];
}
