/** An error that the user can fix. It is printed without a stack. */
export class StartError extends Error {
  readonly lines: readonly string[];

  constructor(lines: readonly string[], options: { cause?: unknown } = {}) {
    super(lines.join('\n'), options);
    this.name = 'StartError';
    this.lines = lines;
  }
}
