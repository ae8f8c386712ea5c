/**
 * Notices that a spreadsheet has rewritten the cells of `--key-column` between two runs. Yesterday's POST had the key
 * `101`, and today's row has `101.0`, so it looks new and would create a second record. The two can be one record or
 * two, so the row never gets the earlier call's answer. The run raises an objection instead, and keeps such a POST back
 * until the user restores the spelling or gives `--spelling new`.
 *
 * A stored idempotency key has only a digest of its cell. Usually the stored request shows the cell, and then every
 * spelling is found. Otherwise the usual spellings of each new cell are hashed and tried against the digests, which is
 * slower.
 *
 * That second way finds that `121` was `121.0`, but not that it was `121.0000`, or that `ada@example.com` was
 * `Ada@Example.com`. Such a row gets a second POST.
 */

import { notSentWords } from '../../../system/text-file/not-sent.ts';
import { sentence } from '../../../system/text-file/sentence.ts';
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { normalForms, quotedSpelling } from '../calls/normal-forms.ts';
import { usualSpellings } from '../calls/number-spellings.ts';
import { TextList } from '../calls/packed-lists.ts';
import { joinKeyCells } from '../calls/row-items.ts';
import { type Objection, ObjectionRows } from '../objections/objection.ts';
import { partsOfPath } from './by-value.ts';
import type { Decision } from './decide-row.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { keyCellHash } from './item-keys.ts';

/** Matches a string or a number in JSON. If the string is a member's name, the group captures the colon after it. */
export const jsonValue = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?|-?\d[-+.\de]*/gi;
/** Each value of a request costs a digest. */
const maxValuesTried = 200;
/** A key is not sought in the rest of a longer text. */
const maxValueLength = 2_000;

export class RespelledKeys {
  readonly #earlierCells = new TextList();
  /** From a cell's normal form, such as `101` for `101.0`, to the cell's position in `#earlierCells`. */
  readonly #byForm = new HashIndex();
  /** The digests of the earlier key cells that could not be found in their stored requests. */
  readonly #digests = new HashIndex();
  readonly #rows = new Set<number>();
  #cellCount = 0;
  #example = '';
  /** Where the last request had its key cell among its values. The next request probably has it there too. */
  #keyPosition = 0;

  /**
   * Notes an earlier call whose key cell no row of the table has.
   * @param keyCell the hash of that cell
   */
  add(call: ListedCall, keyCell: number): void {
    const cell = this.#findKeyCell(call, keyCell);
    if (cell === undefined) {
      this.#digests.set(keyCell);
      return;
    }
    for (const form of normalForms(cell)) this.#byForm.set(hashOf(form), this.#cellCount);
    this.#earlierCells.push(cell);
    this.#cellCount += 1;
  }

  /** Finds the new rows whose key cell is another spelling of a noted one. This reads the table again. */
  async findRows({ keyCells }: Calls, isNew: (index: number) => boolean): Promise<void> {
    if (keyCells === undefined || this.#byForm.size + this.#digests.size === 0) return;
    let index = 0;
    for await (const cells of keyCells()) {
      for (const [at, cell] of isNew(index) ? cells.entries() : []) {
        const earlier = this.#findEarlier(cell, (spelling) => joinKeyCells(cells.with(at, spelling)));
        if (earlier === undefined) continue;
        this.#rows.add(index);
        this.#example ||= `${quotedSpelling(cell)} for ${quotedSpelling(earlier)}`;
      }
      index += 1;
    }
  }

  has(index: number): boolean {
    return this.#rows.has(index);
  }

  objections({ numberOf }: Calls, decisionAt: (index: number) => Decision): Objection[] {
    const [withheld, sent] = [new ObjectionRows(), new ObjectionRows()];
    for (const index of this.#rows) {
      const { objectsToSpelling, action } = decisionAt(index);
      if (objectsToSpelling) (action === 'report' ? withheld : sent).add(numberOf(index));
    }
    const { remedy } = notSentWords.respelled;
    const cause = sentence`${notSentWords.respelled.cause}, such as ${this.#example}`;
    const option = { name: 'spelling', values: ['new'] };
    return [
      ...withheld.objections({ cause: sentence`not sent, because ${cause}`, remedy, option, isWithheld: true }),
      ...sent.objections({ cause, remedy, option }),
    ];
  }

  /** @param idWith the row's id, with another spelling of this cell */
  #findEarlier(cell: string, idWith: (spelling: string) => string): string | undefined {
    for (const form of normalForms(cell)) {
      const position = this.#byForm.get(hashOf(idWith(form)));
      if (position !== undefined) return this.#earlierCells.at(position);
      if (this.#digests.size === 0) continue;
      for (const spelling of [form, ...usualSpellings(form)]) {
        if (this.#digests.get(keyCellHash(idWith(spelling))) !== undefined) return spelling;
      }
    }
    return undefined;
  }

  #findKeyCell(call: ListedCall, keyCell: number): string | undefined {
    const values = valuesOf(call);
    const isKey = (value: string | undefined) => value !== undefined && keyCellHash(value) === keyCell;
    const position = isKey(values[this.#keyPosition]) ? this.#keyPosition : values.findIndex(isKey);
    if (position === -1) return [...new Set(values.flatMap(partsOf))].slice(0, maxValuesTried).find(isKey);
    this.#keyPosition = position;
    return values[position]!.trim();
  }
}

/** The segments of the path, and the values of the query and of the body. */
function valuesOf({ path, body_json }: ListedCall): string[] {
  const values = partsOfPath(path ?? '');
  for (const [text, colon] of (body_json ?? '').matchAll(jsonValue)) {
    if (values.length >= maxValuesTried) break;
    if (colon === undefined) values.push((text[0] === '"' ? JSON.parse(text) : text).slice(0, maxValueLength));
  }
  return values.filter((value) => value !== '');
}

/** A template can put a number or an address into a longer text, as in `INV-{id}` or `{name} <{email}>`. */
function partsOf(value: string): string[] {
  const addresses = value.split(/[\s<>:,;()"]/).filter((word) => word.includes('@'));
  return [...(value.match(/\d+(?:\.\d+)?/g) ?? []), ...addresses].filter((part) => part !== value);
}
