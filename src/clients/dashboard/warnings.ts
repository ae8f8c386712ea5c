/** The service can carry out a change and warn about it. The dashboard shows the warnings with its confirmation. */
export interface Warned {
  readonly warnings?: readonly string[];
}

export function withWarnings(text: string, { warnings = [] }: Warned): string {
  return [text, ...warnings.map((warning) => `Warning: ${warning}.`)].join(' ');
}
