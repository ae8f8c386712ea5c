/**
 * Limits how much work goes on at once. The owners who wait take turns: an owner that asks for a thousand turns delays another
 * one by a single turn.
 */
export class FairTurns {
  #max: number;
  #running = 0;
  readonly #maxEach: number;
  readonly #taken = new Map<string, number>();
  readonly #waiting = new Map<string, Array<() => void>>();

  /** @param maxEach turns of one owner at once */
  constructor(max: number, maxEach = max) {
    this.#max = max;
    this.#maxEach = maxEach;
  }

  get running(): number {
    return this.#running;
  }

  /** Sets the turns at once, 1 or more. A lower number takes effect as turns end. */
  resize(max: number): void {
    this.#max = max;
    this.#startWaiting();
  }

  /** Does the work when its turn has come. */
  async run<T>(owner: string, work: () => Promise<T>): Promise<T> {
    await this.take(owner);
    try {
      return await work();
    } finally {
      this.give(owner);
    }
  }

  /** Waits for a turn, which the caller must end with `give`. */
  async take(owner: string): Promise<void> {
    if (this.#start(owner)) return;
    await new Promise<void>((resolve) => this.#waiting.getOrInsert(owner, []).push(resolve));
  }

  #start(owner: string): boolean {
    const taken = this.#taken.get(owner) ?? 0;
    if (this.#running >= this.#max || taken === this.#maxEach) return false;
    this.#running += 1;
    this.#taken.set(owner, taken + 1);
    return true;
  }

  give(owner: string): void {
    this.#running -= 1;
    const left = this.#taken.get(owner)! - 1;
    if (left > 0) this.#taken.set(owner, left);
    else this.#taken.delete(owner);
    this.#startWaiting();
  }

  #startWaiting(): void {
    for (const [next, own] of this.#waiting) {
      if (this.#running >= this.#max) return;
      if (!this.#start(next)) continue;
      // Behind the other owners.
      this.#waiting.delete(next);
      const start = own.shift()!;
      if (own.length > 0) this.#waiting.set(next, own);
      start();
    }
  }
}
