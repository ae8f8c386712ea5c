/** A doubt is something that makes the calls differ from what the owner of the table probably means. */
import { type Sentence, sentence, textOf } from '../../../system/text-file/sentence.ts';
import type { Calls } from '../calls/calls.ts';
import { NumberList, TextList } from '../calls/packed-lists.ts';

export interface Doubt {
  /** The numbers of the first few rows. */
  readonly rows: readonly number[];
  /** The number of all its rows. */
  readonly count: number;
  /** Follows the rows and a colon. It has no full stop. */
  readonly cause: Sentence;
  /** What settles it, as a sentence without a full stop. */
  readonly remedy: Sentence;
  /** The option that settles it, as code names it: `emptyQuery` for `--empty-query`. */
  readonly option?: { readonly name: string; readonly values: string[] };
  /** The index of a column of a result. The doubt holds only if a run has filled that column, and a call sends it. */
  readonly column?: number;
  /** Its rows are reported and not sent, so it stops no other row. */
  readonly isWithheld?: true;
  /** Its rows write different values to one record. That depends on which columns are sent. */
  readonly isConflict?: true;
  /** For a doubt about cells: what is left of it if only the rows with these numbers are sent. */
  readonly among?: (isSent: (number: number) => boolean) => Doubt[];
}

type Words = Omit<Doubt, 'rows' | 'count'>;

const maxListed = 5;

export function doubtLine(doubt: Doubt): string {
  return textOf(doubtSentence(doubt));
}

export function doubtSentence({ rows, count, cause, remedy }: Doubt): Sentence {
  const more = count > rows.length ? ` and ${count - rows.length} more` : '';
  const location = rows.length === 0 ? '' : `${count === 1 ? 'row' : 'rows'} ${rows.join(', ')}${more}: `;
  return sentence`${location}${cause}. ${remedy}.`;
}

/** The doubts of a file, without those about cells that no call sends. */
export function doubtsOfSent({ doubts, total, numberOf }: Calls, isSentAt: (index: number) => boolean): Doubt[] {
  if (doubts.length === 0) return [];
  const sent = new Uint8Array(numberOf(total - 1) + 1);
  for (let index = 0; index < total; index++) if (isSentAt(index)) sent[numberOf(index)] = 1;
  return doubts.flatMap((doubt) => doubt.among?.((number) => sent[number] === 1) ?? doubt);
}

/** Collects the rows of one doubt. */
export class DoubtfulRows {
  readonly #rows: number[] = [];
  #count = 0;

  get count(): number {
    return this.#count;
  }

  add(number: number): void {
    if (this.#count++ < maxListed) this.#rows.push(number);
  }

  /** Empty if there are no rows. */
  doubts(words: Words): Doubt[] {
    return this.#count === 0 ? [] : [{ rows: this.#rows, count: this.#count, ...words }];
  }
}

/** Collects the rows of one doubt about cells. It keeps them all, because only a plan knows which of them are sent. */
export class DoubtfulCells {
  readonly #numbers = new NumberList();
  readonly #examples = new TextList();

  add(number: number, example = ''): void {
    this.#numbers.push(number);
    this.#examples.push(example);
  }

  doubts(wordsFor: (example: string) => Words): Doubt[] {
    const among = (isSent: (number: number) => boolean) => {
      const rows = new DoubtfulRows();
      let example = '';
      for (let at = 0; at < this.#numbers.length; at++) {
        if (!isSent(this.#numbers.at(at))) continue;
        if (rows.count === 0) example = this.#examples.at(at);
        rows.add(this.#numbers.at(at));
      }
      return rows.doubts(wordsFor(example));
    };
    return among(() => true).map((doubt) => ({ ...doubt, among }));
  }
}
