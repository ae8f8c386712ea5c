/** Finds cells that are probably wrong for their place in the request: its URL, its key, or a value that it overwrites. */

import { excerpt } from '../../../system/text-file/file-error.ts';
import { option, sentence } from '../../../system/text-file/sentence.ts';
import { emptyModes, type RowItem } from '../calls/calls.ts';
import { hasHiddenCharacter } from '../calls/normal-forms.ts';
import type { RowItems } from '../calls/row-items.ts';
import type { SourceRow } from '../calls/row-sources.ts';
import type { Placeholder } from '../calls/template.ts';
import { type Doubt, DoubtfulCells } from './doubt.ts';
import { emptyFilter } from './lost-filters.ts';

export class RequestDoubts {
  readonly #maker: RowItems;
  readonly #empty = new DoubtfulCells();
  readonly #filterGaps = new DoubtfulCells();
  readonly #oddIds = new DoubtfulCells();
  readonly #invisible = new DoubtfulCells();

  constructor(maker: RowItems) {
    this.#maker = maker;
  }

  /** @param gaps the empty cells of its filter */
  look(row: SourceRow, { hasEmpty, parts }: RowItem, gaps: readonly Placeholder[]): void {
    const { method, ids, naming } = this.#maker;
    const { text } = parts.values;
    const note = (cells: DoubtfulCells, found: Placeholder | undefined) => {
      if (found) cells.add(row.number, `${excerpt(text(found))} in column ${excerpt(found.column)}`);
    };
    // An export writes `101.0` if it has read a column of ids as numbers.
    const isOdd = (id: Placeholder) => /^\s|\s$/.test(text(id)) || (!id.keepsSlashes && /^\d+[.,]0$/.test(text(id)));
    const hidesCharacter = (name: Placeholder) => hasHiddenCharacter(text(name));
    if (method !== 'GET') note(this.#oddIds, ids.find(isOdd));
    note(this.#invisible, naming.find(hidesCharacter));
    note(this.#filterGaps, gaps[0]);
    if (hasEmpty && (method === 'PUT' || method === 'PATCH')) this.#empty.add(row.number);
  }

  doubts(isEmptySettled: boolean): Doubt[] {
    const empty = this.#empty.doubts(() => ({
      cause: 'a call has an empty cell, which can erase a value in the API',
      remedy: sentence`Say what it means, with ${option('--empty')} omit, null or keep`,
      option: { name: 'empty', values: [...emptyModes] },
    }));
    return [
      ...(isEmptySettled ? [] : empty),
      ...this.#filterGaps.doubts((cell) => ({
        ...emptyFilter,
        cause: `the query has an empty cell, such as ${cell}, so the call can reach more records than you mean`,
      })),
      ...this.#oddIds.doubts((cell) => ({
        cause: `an id in the URL ends in .0 or has a space around it, such as ${cell}`,
        remedy: 'Correct the cell. If the .0 is meant, as in a version, write its placeholder like {version:path}',
      })),
      ...this.#invisible.doubts((cell) => ({
        cause: `a key or a part of the URL has an invisible character, such as ${cell}`,
        remedy: 'Type the cell anew, without that character',
      })),
    ];
  }
}
