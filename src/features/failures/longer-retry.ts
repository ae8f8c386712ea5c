/** Proposes `retry.for_s` for jobs that have failed because their API was unavailable. It only adds time, so it is always safe. */
import { isResolverFailure, lastingFailure, unreadableResponse } from '../../engine/model/jobs/connection-failure.ts';
import type { FailureGroup } from './queries.ts';

/** Longer than nearly any outage, and no longer than most APIs remember an idempotency key. */
const proposedSeconds = 86_400;

/** These say that the server does not support the request. */
const lastingErrors = new Set([501, 505]);

/** The members to add to the upstream's `retry`. null: the jobs have another cause, or have had that time. */
export function longerRetryFor(group: FailureGroup): { readonly for_s: number } | null {
  const { forSeconds } = group;
  const canHelp = forSeconds !== null && forSeconds < proposedSeconds;
  return canHelp && wasUnavailable(group) ? { for_s: proposedSeconds } : null;
}

function wasUnavailable({ reason, status, code, message }: FailureGroup): boolean {
  if (reason === 'throttled_too_long') return status === 503;
  if (reason !== 'attempts_exhausted') return false;
  if (status === null && isResolverFailure(message ?? '')) return true;
  if (status === null) return !lastingFailure(message ?? '') && !unreadableResponse({ status, error: message });
  return code === 'unavailable' || (status >= 500 && !lastingErrors.has(status));
}
