/**
 * Warns of rows that write different values to the same member of one record. With `PATCH /customers/{id}`, the rows
 * `7,gold` and `7,silver` both set the tier of customer 7. Only one of the values can
 * stay. A first pass notes the URLs that several rows share, and only these rows have their bodies compared.
 */

import { option, sentence } from '../../../system/text-file/sentence.ts';
import type { CallOptions, RowItem } from '../calls/calls.ts';
import { FirstIndexes } from '../calls/first-indexes.ts';
import type { RowItems } from '../calls/row-items.ts';
import { type Placeholder, placeholdersOf } from '../calls/template.ts';
import { membersByPath } from '../submission/body-members.ts';
import { comparedMethod } from '../submission/submission.ts';
import { type Objection, ObjectionRows } from './objection.ts';

export class ConflictingRows {
  /**
   * The method, with PATCH for a POST with `--updates`. undefined: rows cannot conflict, because the URL names no
   * single record, or the user has said with `--same-url send` that the calls only add values.
   */
  readonly #method: string | undefined;
  /** The cells of `--ordering-key` tell the records of one URL apart. */
  readonly #inRecord: readonly Placeholder[];
  readonly #targets = new FirstIndexes();
  readonly #sharedTargets = new FirstIndexes();

  constructor({ method, inUrl, keyColumns, record = [] }: RowItems, { updates, sameUrl, path = '' }: CallOptions) {
    this.#inRecord = placeholdersOf(record);
    // In `POST /lists/{list}/members`, the URL names a collection, and the key column names the record.
    const isCollection = method === 'POST' && keyColumns.length > 0 && /^[^?]*\/[^/{?]+\/?(\?|$)/.test(path);
    this.#method = inUrl.length > 0 && !isCollection && !sameUrl ? comparedMethod(method, updates) : undefined;
  }

  look(item: RowItem): void {
    if (this.#method !== 'PUT' && this.#method !== 'PATCH') return;
    const target = this.#targetOf(item);
    if (this.#targets.add(target, 0) !== undefined) this.#sharedTargets.add(target, 0);
  }

  /** @param items with the numbers of their rows. They are read only if rows share a URL */
  async objections(items: AsyncIterable<readonly [number, RowItem]>): Promise<Objection[]> {
    if (this.#sharedTargets.size === 0) return [];
    const [members, values, numbers] = [new FirstIndexes(), new FirstIndexes(), new Set<number>()];
    for await (const [number, item] of items) {
      const [target, { text }] = [this.#targetOf(item), item];
      if (this.#sharedTargets.get(target) === undefined) continue;
      for (const [name, value] of membersByPath(JSON.parse(text).body, this.#method === 'PUT' ? 0 : Infinity)) {
        // `add` returns the first row that had the same text. Two rows conflict if the first row to write this member
        // wrote another value. A PUT replaces the record, so its whole body counts as one member.
        const first = members.add(target + name, number);
        const firstWithValue = values.add(target + JSON.stringify([name, value]), number);
        if (first !== undefined && first !== firstWithValue) numbers.add(first).add(number);
      }
    }
    const rows = new ObjectionRows();
    for (const number of numbers) rows.add(number);
    return rows.objections({
      cause: 'the same URL gets different values, so one call can overwrite another',
      remedy: sentence`Keep one row for each record. If the calls add values and overwrite none, say so with ${option('--same-url')} send`,
      option: { name: 'sameUrl', values: ['send'] },
      isConflict: true,
    });
  }

  #targetOf({ target, parts }: RowItem): string {
    return this.#inRecord.length === 0 ? target : target + JSON.stringify(this.#inRecord.map(parts.values.text));
  }
}
