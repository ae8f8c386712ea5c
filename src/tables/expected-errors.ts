/** Handlers for `catch` that turn an expected response of the service into undefined, and throw any other error. */
import { SluiceError } from '../client/index.ts';

/** A key that may only submit shows nothing. */
export const unlessForbidden = unlessStatus(403);
/** A service of an earlier release lacks the route. */
export const unlessEarlierRelease = unlessStatus(404);
/** Retention can delete a job or a batch after it was listed. */
export const unlessGone = unlessStatus(404, 410);

function unlessStatus(...statuses: number[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof SluiceError && statuses.includes(error.status))) throw error;
  };
}
