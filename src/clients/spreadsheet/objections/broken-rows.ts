/**
 * Objects to lines of a CSV file that are only pieces of a row. A line break without quotes splits one row into
 * `Bo,Park Lane 2` and `Flat 4,Oslo,7.25`, and a download that breaks off leaves a short line without a line end.
 *
 * Many programs leave out the empty cells at the end of a line. So one short line that is no such piece makes all short
 * lines of the file ordinary.
 *
 * A cut within the last cell of a row, or between two rows, leaves no short line, and goes unnoticed.
 */
import { sentence, wording } from '../../../system/text-file/sentence.ts';
import type { Row } from '../table/table.ts';
import { maxListed, type Objection } from './objection.ts';

export class BrokenRows {
  readonly #width: number;
  readonly #unsent: number;
  readonly #pieces: Array<{ index: number; number: number; isCut: boolean }> = [];
  /** How many cells the lines lack. If all lack the same number, the last columns are just empty. */
  readonly #gaps = new Set<number>();
  /** The cells that the following lines must add to the row that has begun. */
  #missing = 0;
  #isOrdinary = false;
  /** A row that was put together from pieces ends in a word. */
  #endsInWord = false;

  /** @param unsent the number of columns that a run has added. A row that the user has appended lacks them. */
  constructor(width: number, unsent: number) {
    this.#width = width;
    this.#unsent = unsent;
  }

  look({ number, short }: Row, index: number): void {
    if (this.#isOrdinary) return;
    const missing = Math.max(0, (short?.missing ?? 0) - this.#unsent);
    this.#gaps.add(missing);
    if (short === undefined || missing === 0) {
      this.#isOrdinary = this.#missing > 0;
      return;
    }
    const isCut = this.#missing === 0 && !short.hasLineEnd;
    this.#pieces.push({ index, number, isCut });
    if (this.#missing > 0) {
      // The first cell of this line continues the last cell of the line above.
      this.#missing -= short.cells.length - 1;
      this.#isOrdinary = this.#missing < 0;
      this.#endsInWord ||= this.#missing === 0 && /\p{L}{2}/u.test(short.cells.at(-1)!);
    } else if (!isCut && (short.cells.length > 1 || this.#width < 3)) {
      // A single cell begins no row, because it adds up with a full neighbour. With two columns, it is just a gap.
      this.#missing = missing;
    }
  }

  /**
   * @param strays the indexes of the rows that have an objection as footers
   * @param endsInValue the last column has numbers or dates, so lines that would put a word there are no pieces
   */
  objections(strays: ReadonlySet<number>, endsInValue: boolean): Objection[] {
    if (this.#isOrdinary || this.#missing > 0 || this.#gaps.size < 2 || (endsInValue && this.#endsInWord)) return [];
    const among = (isSent: (index: number) => boolean): Objection[] => {
      const pieces = this.#pieces.filter(({ index, isCut }) => isSent(index) && (isCut || !strays.has(index)));
      const rows = pieces.slice(0, maxListed).map(({ number }) => number);
      return rows.length === 0 ? [] : [{ rows, count: pieces.length, cause, remedy }];
    };
    return among(() => true).map((objection) => ({ ...objection, among }));
  }
}

const cause = 'only a part of a row, as if a cell had a line break without quotes, or the file were cut off';
const remedy = sentence`Put each cell with a line break in quotes, or get the whole file${wording('. If the rows are complete, add --stray-rows send', '')}`;
