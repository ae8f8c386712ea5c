/**
 * Finds rows whose key cell is another spelling of the number in a known call, such as `101.0` for `101`. The two can be one
 * record or two, so such a row never gets that call. It only becomes a doubt.
 *
 * A stored key has only a digest of its cell. Usually the request shows the cell, and then every spelling is found. Otherwise the
 * usual spellings of each new cell are tried against the digests, which is slower.
 */
import type { ListedCall } from '../../client/index.ts';
import { quoted } from '../../system/errors.ts';
import { sentence } from '../../system/text-file/sentence.ts';
import type { Calls } from '../calls/calls.ts';
import { plainNumbers, usualSpellings } from '../calls/number-spellings.ts';
import { TextList } from '../calls/packed-lists.ts';
import { type Doubt, DoubtfulRows } from '../doubts/doubt.ts';
import type { Decision } from './decide-row.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { keyCellHash } from './item-keys.ts';
import { notSentWords } from './not-sent.ts';

/** A text of JSON that looks like a number, or a number anywhere else. */
const numberPattern = /(?<=")[-+−\d][-+\d.,'’\se]{0,63}(?=")|\d+(?:\.\d+)?/gi;
/** Each number of a request costs a digest, and an id is usually among the first. */
const maxNumbersTried = 8;

export class RespelledKeys {
  readonly #earlierCells = new TextList();
  /** From a plain number to its position in `#earlierCells`. */
  readonly #byNumber = new HashIndex();
  /** The key cells that their requests do not show. */
  readonly #digests = new HashIndex();
  readonly #rows = new Set<number>();
  #cellCount = 0;
  #example = '';

  /** @param keyCell the hash of the call's key cell, which no row of the table has */
  add(call: ListedCall, keyCell: number): void {
    const cell = findKeyCell(call, keyCell);
    if (cell === undefined) {
      this.#digests.set(keyCell);
      return;
    }
    for (const plain of plainNumbers(cell)) this.#byNumber.set(hashOf(plain), this.#cellCount);
    this.#earlierCells.push(cell);
    this.#cellCount += 1;
  }

  /** Reads the table again, if there is a call that could fit. */
  async findRows({ keyCells }: Calls, isNew: (index: number) => boolean): Promise<void> {
    if (keyCells === undefined || this.#byNumber.size + this.#digests.size === 0) return;
    let index = 0;
    for await (const cell of keyCells()) {
      const earlier = isNew(index) ? this.#findEarlier(cell) : undefined;
      if (earlier !== undefined) {
        this.#rows.add(index);
        this.#example ||= `${quoted(cell)} for ${quoted(earlier)}`;
      }
      index += 1;
    }
  }

  has(index: number): boolean {
    return this.#rows.has(index);
  }

  doubts({ numberOf }: Calls, decisionAt: (index: number) => Decision): Doubt[] {
    const [withheld, sent] = [new DoubtfulRows(), new DoubtfulRows()];
    for (const index of this.#rows) {
      const { doubtsSpelling, action } = decisionAt(index);
      if (doubtsSpelling) (action === 'report' ? withheld : sent).add(numberOf(index));
    }
    const { remedy } = notSentWords.respelled;
    const cause = sentence`${notSentWords.respelled.cause}, such as ${this.#example}`;
    const option = { name: 'spelling', values: ['new'] };
    return [
      ...withheld.doubts({ cause: sentence`not sent, because ${cause}`, remedy, option, isWithheld: true }),
      ...sent.doubts({ cause, remedy, option }),
    ];
  }

  #findEarlier(cell: string): string | undefined {
    for (const plain of plainNumbers(cell)) {
      const position = this.#byNumber.get(hashOf(plain));
      if (position !== undefined) return this.#earlierCells.at(position);
      if (this.#digests.size === 0) continue;
      for (const spelling of usualSpellings(plain)) {
        if (this.#digests.get(keyCellHash(spelling)) !== undefined) return spelling;
      }
    }
    return undefined;
  }
}

function findKeyCell({ path, body_json }: ListedCall, keyCell: number): string | undefined {
  let tried = 0;
  for (const [text] of `${path ?? ''} ${body_json ?? ''}`.matchAll(numberPattern)) {
    if (keyCellHash(text) === keyCell) return text.trim();
    if (++tried === maxNumbersTried) break;
  }
  return undefined;
}
