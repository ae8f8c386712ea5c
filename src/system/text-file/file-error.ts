/** A file that cannot be used as it is. The message names the cause, the location, and the option that settles it. */
import { quoted } from '../errors.ts';
import { type Sentence, textOf } from './sentence.ts';

export class FileError extends Error {
  override readonly name = 'FileError';
  /** One for each problem. A line break inside one is the user's text, such as a part of a file name. */
  readonly lines: readonly string[];
  /** The same lines, with the options that they name. */
  readonly sentences: readonly Sentence[];

  constructor(problems: Sentence | readonly Sentence[], options?: ErrorOptions) {
    const sentences = [problems].flat();
    const lines = sentences.map(textOf);
    super(lines.join('\n'), options);
    this.lines = lines;
    this.sentences = sentences;
  }
}

/** A part of the user's text, short enough for a message. */
export function excerpt(text: string): string {
  return quoted(text.length > 40 ? `${text.slice(0, 40)}…` : text);
}
