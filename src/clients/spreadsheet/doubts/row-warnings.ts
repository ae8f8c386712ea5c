/** Finds rows that are often mistakes, but can be meant. Unlike a doubt, a warning neither delays nor stops a run. */

import { excerpt } from '../../../system/text-file/file-error.ts';
import { option, type Sentence, sentence } from '../../../system/text-file/sentence.ts';
import type { RowItem } from '../calls/calls.ts';
import type { RowItems } from '../calls/row-items.ts';
import type { SourceRow } from '../calls/row-sources.ts';
import { DoubtfulRows, doubtSentence } from './doubt.ts';

/** An export writes `101.0` if it has read a column of ids as numbers. */
const oddId = /^\d+[.,]0$|^\s|\s$/;

export class RowWarnings {
  readonly #maker: RowItems;
  readonly #empty = new DoubtfulRows();
  readonly #filterGaps = new Map<string, DoubtfulRows>();
  readonly #oddIds = new DoubtfulRows();
  #oddExample = '';

  constructor(maker: RowItems) {
    this.#maker = maker;
  }

  look(row: SourceRow, { hasEmpty }: RowItem): void {
    const { method, ids } = this.#maker;
    const odd = ids.find((placeholder) => oddId.test(row.cell(placeholder).text));
    if (odd !== undefined) {
      this.#oddIds.add(row.number);
      this.#oddExample ||= `${excerpt(row.cell(odd).text)} in column ${excerpt(odd.column)}`;
    }
    if (hasEmpty && (method === 'PUT' || method === 'PATCH')) this.#empty.add(row.number);
  }

  addFilterGap(row: SourceRow, column: string): void {
    if (!this.#filterGaps.has(column)) this.#filterGaps.set(column, new DoubtfulRows());
    this.#filterGaps.get(column)!.add(row.number);
  }

  warnings(isEmptySettled: boolean): Sentence[] {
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
    ].map((each) => sentence`Warning: ${doubtSentence(each)}`);
  }
}
