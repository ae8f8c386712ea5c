/** Recognises the 404 of something that the service does not have, or has deleted. */
import { SluiceError } from './errors.ts';

export function isNotFound(error: unknown): boolean {
  return error instanceof SluiceError && error.status === 404;
}

/** For `catch`: a 404 becomes undefined, and any other error is thrown again. */
export function ignoreNotFound(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
}
