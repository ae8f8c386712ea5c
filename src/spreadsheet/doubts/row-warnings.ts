/** Finds rows that are often mistakes, but can be meant. Unlike a doubt, a warning neither delays nor stops a run. */

import { excerpt } from '../../system/text-file/file-error.ts';
import { option, type Sentence, sentence } from '../../system/text-file/sentence.ts';
import type { RowItem } from '../calls/calls.ts';
import { FirstIndexes } from '../calls/first-indexes.ts';
import type { RowItems } from '../calls/row-items.ts';
import type { SourceRow } from '../calls/row-sources.ts';
import { membersByPath } from '../submission/body-members.ts';
import { DoubtfulRows, doubtSentence } from './doubt.ts';

/** An export writes `101.0` if it has read a column of ids as numbers. */
const oddId = /^\d+[.,]0$|^\s|\s$/;

export class RowWarnings {
  readonly #maker: RowItems;
  readonly #empty = new DoubtfulRows();
  readonly #filterGaps = new Map<string, DoubtfulRows>();
  readonly #oddIds = new DoubtfulRows();
  #oddExample = '';
  readonly #targets = new FirstIndexes();
  readonly #sharedTargets = new FirstIndexes();

  constructor(maker: RowItems) {
    this.#maker = maker;
  }

  look(row: SourceRow, { target, hasEmpty }: RowItem): void {
    const { method, inUrl, ids } = this.#maker;
    const odd = ids.find((placeholder) => oddId.test(row.cell(placeholder).text));
    if (odd !== undefined) {
      this.#oddIds.add(row.number);
      this.#oddExample ||= `${excerpt(row.cell(odd).text)} in column ${excerpt(odd.column)}`;
    }
    if (method !== 'PUT' && method !== 'PATCH') return;
    if (hasEmpty) this.#empty.add(row.number);
    if (inUrl.length > 0 && this.#targets.add(target, 0) !== undefined) this.#sharedTargets.add(target, 0);
  }

  addFilterGap(row: SourceRow, column: string): void {
    if (!this.#filterGaps.has(column)) this.#filterGaps.set(column, new DoubtfulRows());
    this.#filterGaps.get(column)!.add(row.number);
  }

  /** @param items with the numbers of their rows. They are read only if rows share a URL */
  async warnings(items: AsyncIterable<readonly [number, RowItem]>, isEmptySettled: boolean): Promise<Sentence[]> {
    const empty = this.#empty.doubts({
      cause: 'an empty cell is sent, and can erase a value in the API',
      remedy: sentence`Say what it means, with ${option('--empty')} omit, null or keep`,
    });
    return [
      ...(isEmptySettled ? [] : empty),
      ...[...this.#filterGaps].flatMap(([column, rows]) =>
        rows.doubts({
          cause: `column ${excerpt(column)} is empty in the query, so the call can reach more records than you mean`,
          remedy: 'It is sent as it is, so check the cell',
        }),
      ),
      ...this.#oddIds.doubts({
        cause: `an id in the URL ends in .0 or has a space around it, such as ${this.#oddExample}`,
        remedy: 'It is sent as it is, so check the cell',
      }),
      ...(await this.#conflicts(items)).doubts({
        cause: 'the same URL gets different values, and the calls can arrive in any order',
        remedy: 'Keep one row for each record',
      }),
    ].map((each) => sentence`Warning: ${doubtSentence(each)}`);
  }

  async #conflicts(items: AsyncIterable<readonly [number, RowItem]>): Promise<DoubtfulRows> {
    const rows = new DoubtfulRows();
    if (this.#sharedTargets.size === 0) return rows;
    const [members, values, numbers] = [new FirstIndexes(), new FirstIndexes(), new Set<number>()];
    for await (const [number, { target, text }] of items) {
      if (this.#sharedTargets.get(target) === undefined) continue;
      for (const [name, value] of membersByPath(JSON.parse(text).body, this.#maker.method === 'PUT' ? 0 : Infinity)) {
        const first = members.add(target + name, number);
        const firstWithValue = values.add(target + JSON.stringify([name, value]), number);
        if (first !== undefined && first !== firstWithValue) numbers.add(first).add(number);
      }
    }
    for (const number of numbers) rows.add(number);
    return rows;
  }
}
