/** Collects what is wrong with the rows of a file, so that one check reports several problems. */

import { FileError } from '../../../system/text-file/file-error.ts';
import { type Sentence, textOf } from '../../../system/text-file/sentence.ts';

/** The number of problems to list. Further ones are counted. */
const maxListed = 10;

/** A problem with one row. The message does not name the row. */
export class RowProblem extends Error {
  readonly sentence: Sentence;
  readonly column: string | undefined;

  constructor(message: Sentence, column?: string) {
    super(textOf(message));
    this.sentence = message;
    this.column = column;
  }
}

export class Problems {
  readonly #listed: Sentence[] = [];
  #count = 0;

  add(message: Sentence): void {
    if (this.#count++ < maxListed) this.#listed.push(message);
  }

  /** Throws a FileError with one line for each problem, if there is any. */
  throwIfAny(): void {
    if (this.#count === 0) return;
    const more = this.#count - this.#listed.length;
    throw new FileError([...this.#listed, ...(more > 0 ? [`… and ${more} more`] : [])]);
  }
}
