/**
 * Rows can make valid calls that are probably not the calls that the user means. For example, rows 4 and 9 have `#N/A`
 * as their price, and would send that text to the API. An objection names its rows, its cause and a remedy, and is
 * printed as one line before anything is sent. Most objections stop `sluice run` until the user confirms them or gives
 * `--yes`.
 */
import { type Sentence, sentence, textOf } from '../../../system/text-file/sentence.ts';

export interface Objection {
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
  /**
   * If the input is the output of an earlier run: the index of the column in question. The objection is dropped if the
   * user, and not that run, turns out to have filled the column.
   */
  readonly column?: number;
  /** Its rows are reported and not sent, so it stops no other row. */
  readonly isWithheld?: true;
  /** If the user goes on, its rows count as sent, and make no call. */
  readonly skipsRows?: true;
  /** Its rows write different values to one record. That depends on which columns are sent. */
  readonly isConflict?: true;
  /** Its rows look like no records. A row that was sent before is one. */
  readonly isStray?: true;
  /** What is left of the objection if only the rows with these indexes are sent. Default: the whole objection. */
  readonly among?: (isSent: (index: number) => boolean) => Objection[];
}

export const maxListed = 5;

/** Leaves a sparse record, such as `Cy,,`, out of the objection to stray rows once it is no longer new. */
export function withoutKnownStrays(objections: readonly Objection[], isNew: (index: number) => boolean): Objection[] {
  return objections.flatMap((objection) => (objection.isStray && objection.among?.(isNew)) || objection);
}

export function objectionLine(objection: Objection): string {
  return textOf(objectionSentence(objection));
}

export function objectionSentence({ rows, count, cause, remedy }: Objection): Sentence {
  const more = count > rows.length ? ` and ${count - rows.length} more` : '';
  const location = rows.length === 0 ? '' : `${count === 1 ? 'row' : 'rows'} ${rows.join(', ')}${more}: `;
  return sentence`${location}${cause}. ${remedy}.`;
}

/** Collects the rows of one objection. */
export class ObjectionRows {
  readonly #rows: number[] = [];
  #count = 0;

  get count(): number {
    return this.#count;
  }

  add(number: number): void {
    if (this.#count++ < maxListed) this.#rows.push(number);
  }

  /** Empty if there are no rows. */
  objections(words: Omit<Objection, 'rows' | 'count'>): Objection[] {
    return this.#count === 0 ? [] : [{ rows: this.#rows, count: this.#count, ...words }];
  }
}
