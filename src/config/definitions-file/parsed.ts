/** What the parsers of a config file return. Positions are offsets into the text. */

export interface Remark {
  readonly offset: number;
  readonly message: string;
}

export interface Parsed {
  readonly value: unknown;
  /** The first syntax error. Later ones mostly follow from it. */
  readonly error: Remark | undefined;
  readonly warnings: readonly Remark[];
  /** Where the member at this path is written. For a missing member, where its nearest parent is written. */
  offsetOf(path: readonly string[]): number;
}
