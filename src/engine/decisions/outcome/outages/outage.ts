/**
 * Decides whether one failed call is a sign that its API is down. A 502, a timeout or a refused connection is such a
 * sign. A 400 is not, and neither is a call that Sluice could not send because a secret is missing.
 *
 * src/engine/decisions/targets/outages/outage.ts decides from the signs of all replicas whether there is an outage.
 */
import { isServerFailure } from '../../../../system/job-values.ts';
import type { Step } from '../../../model/jobs/job.ts';
import { cancelledCode, missingSecretCode, type UpstreamAnswer, unfitBodyCode } from '../../../model/jobs/outcome.ts';
import { locationOf, mayFollowEffect } from '../redirect.ts';
import type { SettledCall, Settlement } from '../settlement.ts';

/** Codes of calls that were not sent for Sluice's own reasons: a shutdown, or an error in the definition or the job. */
const ownErrors: ReadonlySet<string> = new Set([
  cancelledCode,
  missingSecretCode,
  unfitBodyCode,
  'address_refused',
  'invalid_body',
  'invalid_header',
  'invalid_path',
]);

/**
 * Whether a call failed as calls do in an outage: with a timeout, no connection, a 5xx that does not reject the job
 * itself, or a response that means `unavailable`, such as a spent quota.
 */
export function failedAsInOutage(
  result: SettledCall,
  { outcome, verdict, serverError, code }: Settlement & { readonly verdict?: string },
  step: Step,
): boolean {
  // A probe is a GET that tests whether the API is back. It only borrows a job's lease, so that job has not failed.
  if (step === 'probe') return false;
  if (result.kind !== 'answered') return lacksResponse(result);
  if (code === 'unavailable') return true;
  // These GETs ask about an earlier call, and have a verdict instead of an outcome.
  if (step === 'lookup' || step === 'poll') return verdict === 'unclear' && isServerFailure(result.answer.status);
  return outcome === 'timeout' || (serverError === true && (outcome === 'error' || outcome === 'unknown'));
}

/**
 * The path to which a redirect leads, if that redirect holds its job. null: the call has ended otherwise. A login page
 * often has the requested address in its query, or a session after a semicolon, so both are left out.
 */
export function heldRedirectPath(
  answer: UpstreamAnswer,
  { next, outcome, rule }: Settlement,
  step: Step,
): string | null {
  // The application that makes a live call gets the redirect itself.
  const isHeld = next.kind === 'held' && outcome === 'unknown' && rule === null && step !== 'live';
  return isHeld && mayFollowEffect(answer.status) ? (locationOf(answer)?.replace(/[?#;].*/, '') ?? null) : null;
}

/** Whether the API or the network has left a call without a response. */
export function lacksResponse(result: SettledCall): boolean {
  if (result.kind === 'not_sent') return !ownErrors.has(result.code);
  return result.kind === 'no_answer' && result.reason !== 'aborted';
}

/**
 * Whether a call ran into a time limit of its job that is under a tenth of the upstream's. This says nothing about the upstream,
 * and one client could use it to close the upstream for all tenants.
 */
export function gaveUpEarly(
  job: { readonly timeoutMs: number | null },
  upstream: { readonly timeout_ms: number },
  { outcome }: Pick<Settlement, 'outcome'>,
  tookMs: number,
): boolean {
  if (!hasOwnShortTimeout(job, upstream)) return false;
  return tookMs >= job.timeoutMs! && (outcome === 'timeout' || outcome === 'not_sent' || outcome === 'unknown');
}

export function hasOwnShortTimeout(
  { timeoutMs }: { readonly timeoutMs: number | null },
  upstream: { readonly timeout_ms: number },
): boolean {
  return timeoutMs !== null && timeoutMs < upstream.timeout_ms / 10;
}
