/** A clock of a process that moves only when the test says so. */
import { type Clock, endOfTurn } from '../../src/system/clock.ts';

export class SteppedClock implements Clock {
  #nowMs = 0;
  readonly #startWallMs = Date.now();
  readonly #sleeps = new Map<() => void, number>();

  monotonicMs = () => this.#nowMs;
  wallMs = () => this.#startWallMs + this.#nowMs;

  sleep = (ms: number, signal?: AbortSignal) =>
    new Promise<void>((resolve) => {
      if (ms === 0 || signal?.aborted) return resolve();
      const end = () => {
        this.#sleeps.delete(end);
        signal?.removeEventListener('abort', end);
        resolve();
      };
      this.#sleeps.set(end, this.#nowMs + ms);
      signal?.addEventListener('abort', end);
    });

  /** After each step, it lets the ended sleeps go on as far as they get without input or output. */
  async pass(ms: number, stepMs = ms): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      this.#nowMs += stepMs;
      for (const [end, atMs] of this.#sleeps) if (atMs <= this.#nowMs) end();
      await endOfTurn();
    }
  }
}
