/** A file that cannot be used as it is. The message names the cause, the location, and the option that settles it. */
export class FileError extends Error {
  override readonly name = 'FileError';
  /** One for each problem. A line break inside one is the user's text, such as a part of a file name. */
  readonly lines: readonly string[];

  constructor(lines: string | readonly string[], options?: ErrorOptions) {
    super([lines].flat().join('\n'), options);
    this.lines = [lines].flat();
  }
}

/** A part of the user's text, short enough for a message. */
export function excerpt(text: string): string {
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text);
}
