/**
 * A semaphore: limits how many tasks run at once. If all slots are taken, tasks wait and start in the order of their arrival.
 */
import type { Clock } from './clock.ts';

export class Semaphore {
  readonly #clock: Clock;
  #free: number;
  readonly #line = new Set<AbortController>();

  /** @param most turns at once, 1 or more */
  constructor(max: number, clock: Clock) {
    this.#free = max;
    this.#clock = clock;
  }

  /**
   * Resolves to true when the caller has a slot, which it must release with `give`. Resolves to false after `ms`
   * milliseconds.
   */
  async take(ms: number): Promise<boolean> {
    if (this.#free > 0) {
      this.#free -= 1;
      return true;
    }
    const called = new AbortController();
    this.#line.add(called);
    await this.#clock.sleep(ms, called.signal);
    // A turn that came at the last moment is taken.
    if (called.signal.aborted) return true;
    this.#line.delete(called);
    return false;
  }

  /** Releases a slot. */
  give(): void {
    const [first] = this.#line;
    if (first === undefined) {
      this.#free += 1;
      return;
    }
    this.#line.delete(first);
    // Without a reason, each call would create an error with a stack.
    first.abort('called');
  }
}
