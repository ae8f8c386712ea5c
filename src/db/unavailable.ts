/** The error that callers get while PostgreSQL cannot be used. error-meaning.ts says when that is. */
import { areSequencesBehind, isDiskFull, meaningOf } from './error-meaning.ts';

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

  /** For a response. Unlike `message`, it never has the address of the database. */
  get detail(): string {
    if (areSequencesBehind(this.cause)) return this.cause.message;
    return this.isDiskFull
      ? 'the disk of PostgreSQL is full; free up space on the database server, then try again'
      : 'PostgreSQL cannot be reached just now; try again';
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
