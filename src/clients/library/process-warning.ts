/** Warns the developer of a program that has given no handler. */

/** A browser has no process. The warning goes to a terminal, and its text can quote an item. */
export function emitWarning(text: string, code: string): void {
  const { process: node } = globalThis as { process?: { emitWarning?(text: string, options: object): void } };
  node?.emitWarning?.(text.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, ' '), { code });
}
