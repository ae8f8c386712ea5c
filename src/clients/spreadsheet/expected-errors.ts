/** Handlers for `catch` that turn an expected response of the service into undefined, and throw any other error. */
import { SluiceConnectionError, SluiceError } from '../library/index.ts';

/** A key that may only submit shows nothing. */
export const unlessForbidden = unlessStatus(403);
/** Retention can delete a job or a batch after it was listed. */
export const unlessGone = unlessStatus(404, 410);

/** For what is only good to know: a key that may only submit cannot read it, and the service may be gone by now. */
export function unlessUnreadable(error: unknown): undefined {
  if (!(error instanceof SluiceError || error instanceof SluiceConnectionError)) throw error;
}

function unlessStatus(...statuses: number[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof SluiceError && statuses.includes(error.status))) throw error;
  };
}
