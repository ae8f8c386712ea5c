/** The answers of a pipe arrive while it is still sent. An answer goes to the output only after the verdict of its line was checked. */
import { EventEmitter, once } from 'node:events';
import type { EntryText } from '../../result/entries.ts';

export class CheckedLines {
  readonly #events = new EventEmitter();
  #count = 0;

  /** The first `count` items of the batch are the first lines. */
  reach(count: number): void {
    this.#count = count;
    this.#events.emit('more');
  }

  async *only(entries: AsyncIterable<EntryText>, signal: AbortSignal): AsyncGenerator<EntryText> {
    for await (const entry of entries) {
      while (entry.answer.index >= this.#count) await once(this.#events, 'more', { signal });
      yield entry;
    }
  }
}
