/**
 * Sluice follows no redirect. This file writes the error that a job shows instead, such as "answered 301 with Location
 * /v2/orders; redirects are not followed".
 *
 * A 302 or 303 gets another text, because many servers send one after they have stored a POST. That text says that the
 * call may have taken effect. It proposes no rule, because an expired login gets the same status.
 */
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';

type Head = Pick<UpstreamAnswer, 'status' | 'headers'>;

/** Leaves room for the advice in a stored message. */
const longestLocation = 1_700;

/** Many servers send these after they have applied a form (RFC 9110, 15.4.3 and 15.4.4). */
export function mayFollowEffect(status: number): boolean {
  return status === 302 || status === 303;
}

/** A guess from the words of a location, such as `/users/sign_in` or `/wp-login.php`. */
export function namesLogin(location: string): boolean {
  return /(?:log|sign)[-_]?[io]n\b|\b(?:o?auth\d?|authorize|sso|saml\d?|sessions?\/new)\b/i.test(location);
}

/** null: the response is no redirect, or names no target. */
export function locationOf({ status, headers: { location } }: Head): string | null {
  if (status < 300 || status > 399 || location === undefined) return null;
  return [location].flat().join(', ').slice(0, longestLocation);
}

export const redirectAdvice: string =
  'An expired login redirects too, so declare each location: docs/reference/responses.md#redirects';

/** For a redirect that leaves the outcome of its call unknown. */
export function unknownRedirectMessage(answer: Head): string {
  const location = locationOf(answer);
  return `Redirected${location === null ? '' : ` to ${location}`}, so the call may have taken effect. ${redirectAdvice}`;
}

/** Names the target of a redirect. */
export function redirectError(answer: Head): string | null {
  const location = locationOf(answer);
  return location === null ? null : `answered ${answer.status} with Location ${location}; redirects are not followed`;
}

/** Whether an error is one of the two texts above, whose starts are a stored format. Any other error of a response is about its body. */
export function isAboutRedirect(error: string): boolean {
  return /^(?:Redirected[ ,]|answered 3\d\d with Location )/.test(error);
}
