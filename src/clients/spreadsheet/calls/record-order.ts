/**
 * Gives the PUTs, PATCHes and DELETEs of one record one ordering key. Suppose that Monday's file sets the price of
 * `/products/7`, and Tuesday's its stock. Sluice cannot know whether the second call outdates the first or adds to it.
 * So it sends both, and the key keeps a retry of the first from landing last.
 *
 * A record is usually a URL. In `PATCH /prices` or `PUT /lists/{list}/members`, the URL names many records, and the
 * cell of `--key-column` tells them apart. Without that cell, the rows for a bulk endpoint get no key, because a pack
 * has only one job of each key.
 */
import { columnKey } from '../table/table.ts';
import type { CallOptions, RowItem } from './calls.ts';
import { digestOf } from './digest.ts';
import { FirstIndexes } from './first-indexes.ts';
import type { RowItems } from './row-items.ts';

export class RecordOrder {
  readonly #isWrite: boolean;
  readonly #hasCellOutsideUrl: boolean;
  readonly #endsInPlaceholder: boolean;
  readonly #urls = new FirstIndexes();
  #sharesUrls = false;
  #hasList = false;

  constructor({ method, inUrl, keyColumn }: RowItems, { path = '' }: CallOptions) {
    this.#isWrite = method !== 'GET' && method !== 'POST';
    this.#hasCellOutsideUrl =
      keyColumn !== undefined && !inUrl.some(({ column }) => columnKey(column) === columnKey(keyColumn.column));
    this.#endsInPlaceholder = /}(\.\w+)?\/?(\?|$)/.test(path);
  }

  /** Call it once for each different request of the file. */
  look({ parts }: RowItem): void {
    if (!this.#isWrite || this.#urls.add(parts.path, 0) === undefined) return;
    this.#sharesUrls = true;
    this.#hasList ||= /^\s*\[|":\s*\[/.test(parts.body);
  }

  /** Whether the rows get ordering keys. */
  get namesRecords(): boolean {
    const isBulk = this.#sharesUrls && (!this.#endsInPlaceholder || this.#hasList);
    return this.#isWrite && (this.#hasCellOutsideUrl || !isBulk);
  }

  /** The key is a digest, because it stays when a job's personal data is erased. Stored jobs have it, so it must never change. */
  withOrder(item: string, { parts, keyCell }: RowItem): string {
    const needsCell = this.#hasCellOutsideUrl && (this.#sharesUrls || !this.#endsInPlaceholder);
    const record = needsCell ? `${parts.path} ${keyCell}` : parts.path;
    return `${item.slice(0, -1)},"ordering_key":"record-${digestOf(record).slice(0, 32)}"}`;
  }
}

export function withoutOrder(item: string): string {
  return item.replace(/,"ordering_key":"record-[\da-f]{32}"}$/, '}');
}
