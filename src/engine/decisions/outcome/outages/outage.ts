/** Which calls count towards an outage of their upstream. Whether there is one is decided across all replicas, in src/engine/decisions/targets/outages/outage.ts. */
import type { Step } from '../../../model/jobs/job.ts';
import { cancelledCode, missingSecretCode } from '../../../model/jobs/outcome.ts';
import type { SettledCall, Settlement } from '../settlement.ts';

/** Codes of calls that were not sent for reasons of our own: a drain, the definition, or the job. */
const ownErrors: ReadonlySet<string> = new Set([
  cancelledCode,
  missingSecretCode,
  'address_refused',
  'invalid_body',
  'invalid_header',
  'invalid_path',
]);

/** Whether a call failed as calls do in an outage: with a 5xx that is no refusal of the job, an `unavailable`, a timeout or no connection. */
export function failedAsInOutage(
  result: SettledCall,
  { outcome, verdict, serverError, code }: Settlement & { readonly verdict?: string },
  step: Step,
): boolean {
  // It says nothing about the job whose place it took.
  if (step === 'probe') return false;
  if (result.kind !== 'answered') return lacksResponse(result);
  if (code === 'unavailable') return true;
  if (step === 'lookup' || step === 'poll') return verdict === 'unclear' && result.answer.status >= 500;
  return outcome === 'timeout' || (serverError === true && (outcome === 'error' || outcome === 'unknown'));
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
