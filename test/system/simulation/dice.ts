/** Random choices that a seed repeats. */
export class Dice {
  #state: number;

  constructor(seed: number) {
    this.#state = seed;
  }

  /** From 0 to below 1: a counter through the last step of MurmurHash3. */
  next(): number {
    this.#state = (this.#state + 0x9e3779b9) | 0;
    let bits = Math.imul(this.#state ^ (this.#state >>> 16), 0x85ebca6b);
    bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
    return ((bits ^ (bits >>> 16)) >>> 0) / 2 ** 32;
  }

  int(least: number, most: number): number {
    return least + Math.floor(this.next() * (most - least + 1));
  }

  pick<const T>(choices: readonly T[]): T {
    return choices[this.int(0, choices.length - 1)]!;
  }

  /** The fields, or none. */
  maybe<const T extends object>(chance: number, fields: T): T | undefined {
    return this.next() < chance ? fields : undefined;
  }

  several<T>(least: number, most: number, make: (nth: number) => T): T[] {
    return Array.from({ length: this.int(least, most) }, (_, nth) => make(nth));
  }
}
