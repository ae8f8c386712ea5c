/**
 * Gives each owner about half of the event loop for work that blocks it. A request needs about ten turns of the loop. If each
 * turn parsed a batch of another tenant, the request would wait for ten batches.
 */
import type { Clock } from './clock.ts';

/** Shorter work needs no pause. */
const shortMs = 4;
/** Longer work means that the machine has stalled. */
const longestPauseMs = 200;

export class LoopShare {
  readonly #clock: Clock;
  /** Resolves when the next work of an owner may start. */
  readonly #free = new Map<string, Promise<void>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs `work`. The next work of this owner waits for as long as this one took. */
  run<T>(owner: string, work: () => T): Promise<T> {
    let startMs = 0;
    const result = Promise.resolve(this.#free.get(owner)).then(() => {
      startMs = this.#clock.monotonicMs();
      return work();
    });
    const pause = async () => {
      const tookMs = this.#clock.monotonicMs() - startMs;
      if (tookMs > shortMs) await this.#clock.sleep(Math.min(tookMs, longestPauseMs));
    };
    this.#free.set(owner, result.then(pause, pause));
    return result;
  }
}
