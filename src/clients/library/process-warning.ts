/** Warns the developer of a program that has given no handler. */

/** A browser has no process. */
export function emitWarning(text: string, code: string): void {
  const { process: node } = globalThis as { process?: { emitWarning?(text: string, options: object): void } };
  node?.emitWarning?.(withoutControls(text), { code });
}

/** For a text that goes to a terminal, and can quote an item. */
export function withoutControls(text: string): string {
  return text.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, ' ');
}
