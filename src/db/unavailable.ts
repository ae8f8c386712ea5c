/** The error that callers get while PostgreSQL cannot be used. error-meaning.ts says when that is. */
import { isDiskFull, meaningOf } from './error-meaning.ts';

/** PostgreSQL cannot be reached, is read-only, is shutting down or did not answer in time; `cause` is the original. */
export class DatabaseUnavailableError extends Error {
  constructor(cause: unknown) {
    super(`PostgreSQL is not available: ${cause instanceof Error ? cause.message || cause.name : 'unknown error'}`, {
      cause,
    });
    this.name = 'DatabaseUnavailableError';
  }

  get isDiskFull(): boolean {
    return isDiskFull(this.cause);
  }
}

/** The error as a DatabaseUnavailableError, or undefined for other errors. Also checks the causes of the error. */
export function asUnavailable(error: unknown): DatabaseUnavailableError | undefined {
  for (let each = error; each instanceof Error; each = each.cause) {
    if (each instanceof DatabaseUnavailableError) return each;
  }
  const meaning = meaningOf(error);
  return meaning === 'full' || meaning === 'passing' ? new DatabaseUnavailableError(error) : undefined;
}
