/**
 * The memory that bodies and answers in flight may take in this process. An owner (a tenant, or the worker) may use at most as
 * much as is left for all the others. So one owner can take half of the budget, and the next one still half of the rest.
 */
import type { Clock } from './clock.ts';

interface Waiting {
  readonly owner: string;
  readonly bytes: number;
  isServed: boolean;
  readonly wake: () => void;
}

export class MemoryBudget {
  readonly #clock: Clock;
  readonly #totalBytes: number;
  #usedBytes = 0;
  readonly #usedBy = new Map<string, number>();
  readonly #waiting = new Set<Waiting>();

  constructor(totalBytes: number, clock: Clock) {
    this.#totalBytes = totalBytes;
    this.#clock = clock;
  }

  /** Negative if more than the budget is in use. */
  get freeBytes(): number {
    return this.#totalBytes - this.#usedBytes;
  }

  /** How much this owner can take now. */
  roomFor(owner: string): number {
    const used = this.#usedBy.get(owner) ?? 0;
    return Math.max(0, Math.floor((this.freeBytes - used) / (used === 0 ? 1 : 2)));
  }

  /** Takes memory if there is room and no other request of this owner waits. */
  tryTake(owner: string, bytes: number): boolean {
    for (const waiting of this.#waiting) if (waiting.owner === owner) return false;
    if (!this.#fits(owner, bytes)) return false;
    this.add(owner, bytes);
    return true;
  }

  /** Takes memory, in the order of asking. False: there was no room within `ms` milliseconds, or `signal` aborted. */
  async take(owner: string, bytes: number, ms: number, signal?: AbortSignal): Promise<boolean> {
    if (this.tryTake(owner, bytes)) return true;
    const over = new AbortController();
    const waiting = { owner, bytes, isServed: false, wake: () => over.abort('over') };
    this.#waiting.add(waiting);
    if (!signal?.aborted) await this.#clock.sleep(ms, AbortSignal.any([over.signal, signal ?? []].flat()));
    this.#waiting.delete(waiting);
    return waiting.isServed;
  }

  /** Counts memory that is in use already. */
  add(owner: string, bytes: number): void {
    this.#usedBytes += bytes;
    this.#usedBy.set(owner, (this.#usedBy.get(owner) ?? 0) + bytes);
  }

  give(owner: string, bytes: number): void {
    this.#usedBytes -= bytes;
    const left = (this.#usedBy.get(owner) ?? 0) - bytes;
    if (left > 0) this.#usedBy.set(owner, left);
    else this.#usedBy.delete(owner);
    const blocked = new Set<string>();
    for (const waiting of this.#waiting) {
      if (blocked.has(waiting.owner)) continue;
      if (this.#fits(waiting.owner, waiting.bytes)) {
        this.#waiting.delete(waiting);
        this.add(waiting.owner, waiting.bytes);
        waiting.isServed = true;
        waiting.wake();
      } else blocked.add(waiting.owner);
    }
  }

  /** More than the whole budget fits when nothing else is in memory. */
  #fits(owner: string, bytes: number): boolean {
    return this.#usedBytes === 0 || bytes <= this.roomFor(owner);
  }
}

/** What one stream holds of the budget. */
export class MemoryShare {
  readonly #budget: MemoryBudget;
  readonly #owner: string;
  #bytes = 0;
  #ended = false;

  constructor(budget: MemoryBudget, owner: string) {
    this.#budget = budget;
    this.#owner = owner;
  }

  tryTake(bytes: number): boolean {
    return this.#budget.tryTake(this.#owner, bytes) && this.#hold(bytes);
  }

  async take(bytes: number, ms: number): Promise<boolean> {
    return (await this.#budget.take(this.#owner, bytes, ms)) && this.#hold(bytes);
  }

  give(bytes: number): void {
    if (this.#ended) return;
    this.#bytes -= bytes;
    this.#budget.give(this.#owner, bytes);
  }

  /** Ends the share. A request that still waits for memory then gives it back at once. */
  giveAll(): void {
    this.give(this.#bytes);
    this.#ended = true;
  }

  #hold(bytes: number): true {
    if (this.#ended) this.#budget.give(this.#owner, bytes);
    else this.#bytes += bytes;
    return true;
  }
}
