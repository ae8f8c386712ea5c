/**
 * The newest write to the URL of each row. It makes no row count as changed, because Sluice cannot know what such a write did to an
 * earlier POST or GET, or what a query means. The plan only warns.
 */
import type { StoredCall } from './call-list.ts';
import { HashIndex, hashOf } from './hash-index.ts';

export class LaterWrites {
  /** By row: the first row with its URL. */
  readonly heads: Uint32Array;
  readonly #byUrl = new HashIndex();
  readonly #isShared: Uint8Array;
  readonly #writtenMs: Float64Array;
  readonly #writtenBy: Uint32Array;
  readonly #ignoresQuery: boolean;

  constructor(total: number, ignoresQuery: boolean) {
    this.heads = new Uint32Array(total);
    this.#isShared = new Uint8Array(total);
    this.#writtenMs = new Float64Array(total);
    this.#writtenBy = new Uint32Array(total);
    this.#ignoresQuery = ignoresQuery;
  }

  addRow(index: number, path: string): void {
    const url = this.#hash(path);
    const head = this.#byUrl.get(url);
    this.heads[index] = head ?? index;
    if (head === undefined) this.#byUrl.set(url, index);
    else this.#isShared[head] = 1;
  }

  addWrite(path: string, calledMs: number, batch: number, concerns: (head: number) => boolean): void {
    const head = this.#byUrl.get(this.#hash(path));
    if (head === undefined || calledMs <= this.#writtenMs[head]! || !concerns(head)) return;
    this.#writtenMs[head] = calledMs;
    this.#writtenBy[head] = batch;
  }

  sharesUrl(index: number): boolean {
    return this.#isShared[this.heads[index]!] === 1;
  }

  /** 0: no write is known. */
  newestMs(index: number): number {
    return this.#writtenMs[this.heads[index]!]!;
  }

  isWrittenSince(index: number, { startedMs, batch }: StoredCall): boolean {
    const head = this.heads[index]!;
    return this.#writtenMs[head]! > startedMs && this.#writtenBy[head] !== batch;
  }

  #hash(path: string): number {
    return hashOf(this.#ignoresQuery ? path.split('?')[0]! : path);
  }
}
