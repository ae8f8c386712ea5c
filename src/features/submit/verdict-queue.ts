/**
 * The verdicts for a client, in order. The client may read slowly, or only after it has sent everything. So only the next
 * verdicts stay in memory. Later ones are read from the database when the client needs them. Memory does not grow with the
 * stream.
 */
import type { ItemVerdict } from '../../engine/decisions/items/submission.ts';
import type { Clock } from '../../system/clock.ts';
import { WakeSignal } from '../../system/wake-signal.ts';

/** The most verdicts in memory. A fast client needs only one or two chunks. A verdict with all its errors takes 16 kB. */
const maxInMemory = 2_000;
/** The number of verdicts that one statement reads. */
const maxRead = 1_000;

export interface VerdictQueueOptions {
  readonly clock: Clock;
  /** Reads stored verdicts from this index on, at most `max`. */
  readonly read: (from: number, max: number) => Promise<readonly ItemVerdict[]>;
}

export class VerdictQueue {
  readonly #options: VerdictQueueOptions;
  readonly #come: WakeSignal;
  /** In order, with gaps where memory was full. */
  #inMemory: (readonly ItemVerdict[])[] = [];
  #inMemoryCount = 0;
  #added = 0;
  #ended = false;

  constructor(options: VerdictQueueOptions) {
    this.#options = options;
    this.#come = new WakeSignal(options.clock);
  }

  /** Adds durable verdicts that directly follow the previous ones. */
  add(items: readonly ItemVerdict[]): void {
    if (items.length === 0) return;
    this.#added += items.length;
    if (this.#inMemoryCount + items.length <= maxInMemory) {
      this.#inMemory.push(items);
      this.#inMemoryCount += items.length;
    }
    this.#come.set();
  }

  /** No more verdicts follow. */
  end(): void {
    this.#ended = true;
    this.#come.set();
  }

  /** Returns all verdicts in order, in groups, for one reader. Rejects if the database cannot be read. */
  async *take(): AsyncGenerator<readonly ItemVerdict[]> {
    let next = 0;
    while (true) {
      if (next < this.#added) {
        const items = await this.#from(next);
        next += items.length;
        yield items;
      } else if (this.#ended) {
        return;
      } else {
        await this.#come.wait(Number.POSITIVE_INFINITY);
      }
    }
  }

  async #from(next: number): Promise<readonly ItemVerdict[]> {
    const nearest = this.#inMemory[0];
    if (nearest?.[0]?.index === next) {
      this.#inMemory.shift();
      this.#inMemoryCount -= nearest.length;
      return nearest;
    }
    const end = nearest?.[0]?.index ?? this.#added;
    const items = await this.#options.read(next, Math.min(end - next, maxRead));
    if (items.length === 0) throw new Error(`the verdicts from item ${next} on are gone`);
    return items;
  }
}
