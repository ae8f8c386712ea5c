/**
 * Decides which name is looked up next. libuv runs `getaddrinfo` on only half of its threads, and cannot cancel it, so two names
 * without an answer would keep all others waiting. The lookups therefore wait here, where a quick one can go first.
 * `UV_THREADPOOL_SIZE=16` allows eight lookups at a time. A stalled lookup can delay the exit of the process by 10 s.
 */
import type { Clock } from '../clock.ts';

/** A lookup that takes this long has stalled. A healthy resolver is much faster, also for a name that it has not cached. */
export const stallMs = 500;
/** In each of the three lines. More than a process has calls in flight. */
export const maxWaiting = 10_000;

/** How the last lookup of a name went. `new`: it has had none. */
export type Standing = 'quick' | 'new' | 'slow';

export interface Turn {
  readonly standing: Standing;
  readonly askedAtMs: number;
  /** Never rejects. */
  run(): Promise<void>;
}

export class LookupQueue {
  /** How many lookups libuv runs at a time. */
  #slots = 2;
  readonly #clock: Clock;
  /** The oldest first. */
  readonly #lines: Readonly<Record<Standing, Set<Turn>>> = { quick: new Set(), new: new Set(), slow: new Set() };
  /** With the time of their start. */
  readonly #running = new Map<Turn, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param threads the size of libuv's pool */
  fitThreadPool(threads: number): void {
    this.#slots = Math.ceil(threads / 2);
  }

  /** false: its line is full. */
  add(turn: Turn): boolean {
    const line = this.#lines[turn.standing];
    if (line.size >= maxWaiting) return false;
    line.add(turn);
    this.#startNext();
    return true;
  }

  /** false: it has started. */
  withdraw(turn: Turn): boolean {
    return this.#lines[turn.standing].delete(turn);
  }

  /** When this lookup counts as stalled. Behind lookups that have all stalled, it does so at once. */
  stallsAtMs(turn: Turn): number {
    const blockedSinceMs = this.#running.has(turn) ? Infinity : Math.max(...this.#running.values());
    return Math.min(turn.askedAtMs, blockedSinceMs) + stallMs;
  }

  #startNext(): void {
    while (this.#running.size < this.#slots) {
      const turn = this.#next();
      if (turn === undefined) return;
      this.withdraw(turn);
      this.#running.set(turn, this.#clock.monotonicMs());
      void turn.run().then(() => {
        this.#running.delete(turn);
        this.#startNext();
      });
    }
  }

  /** The oldest goes next, except into the last slot that may still turn over quickly. A slow name never gets that slot. */
  #next(): Turn | undefined {
    const nowMs = this.#clock.monotonicMs();
    const others = [...this.#running].map(([turn, sinceMs]) => (nowMs - sinceMs >= stallMs ? 'slow' : turn.standing));
    const isLastSlot = others.length > 0 && others.length === this.#slots - 1;
    const [[quick], [unseen], [slow]] = [this.#lines.quick, this.#lines.new, this.#lines.slow];
    if (isLastSlot && others.every((other) => other === 'slow')) return quick ?? unseen;
    if (isLastSlot && !others.includes('quick') && quick !== undefined) return quick;
    return [quick, unseen, slow].filter((turn) => turn !== undefined).sort((a, b) => a.askedAtMs - b.askedAtMs)[0];
  }
}
