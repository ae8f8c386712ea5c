/** The codes that Node and PostgreSQL give their errors. */

/** Empty: the error has none. */
export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : '';
}

/** Whether the error, or one of its causes, has such a code. */
export function hasCode(error: unknown, code: RegExp): boolean {
  return error instanceof Error && (code.test(codeOf(error)) || hasCode(error.cause, code));
}
