/** Handlers for `catch` that turn an expected response of the service into undefined, and throw any other error. */
import { SluiceConnectionError, SluiceError } from '../library/index.ts';

/** An API key that may only submit gets a 403 when it reads. */
export const unlessForbidden = unlessStatus((status) => status === 403);
/** Retention can delete a job or a batch after it was listed. */
export const unlessGone = unlessStatus((status) => status === 404 || status === 410);
export const unlessRefused = unlessStatus((status) => status < 500);

/** For optional information. Ignores any error response of the service, and a failed connection. */
export function unlessUnreadable(error: unknown): undefined {
  if (!(error instanceof SluiceError || error instanceof SluiceConnectionError)) throw error;
}

function unlessStatus(isExpected: (status: number) => boolean): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof SluiceError && isExpected(error.status))) throw error;
  };
}
