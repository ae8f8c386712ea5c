/**
 * Reduces the job of a create, update or delete to the facts from which `sluice sync` decides its next action for that
 * record. For example, an update that has ended with a 404 becomes `missing`, a job that waits for its retry after a
 * 500 becomes `failing`, and a job in a paused queue becomes `blocked`. It is pure; `open-jobs.ts` reads the jobs.
 */

import { mayFollowEffect } from '../../engine/decisions/outcome/redirect.ts';
import { findPage } from '../../engine/decisions/outcome/suspects/suspect-page.ts';
import type { AnswerText, BatchProgress, Job, JobSummary } from '../library/index.ts';
import { needsPerson } from '../library/stops.ts';
import type { Action, OpenJob } from './record.ts';
import { type GoneStatus, saysMissing } from './response.ts';

/** @param poll the latest progress of the job's batch, which shows whether a pause or a stop blocks it */
export function describeJob(
  job: JobSummary,
  { answer }: AnswerText,
  action: Action,
  poll: BatchProgress | undefined,
  goneStatus: GoneStatus | undefined,
): OpenJob {
  const { state, suspect, method, evidence } = job;
  const status = job.response?.status ?? job.last_call?.status ?? null;
  const isErased = job.erased_at !== null;
  const isDismissed = job.dismissed_at !== null;
  const isWaiting = state === 'scheduled' || state === 'ready';
  const facts = {
    state,
    status,
    method,
    idempotencyKey: job.idempotency_key,
    message: suspect?.message ?? answer.message ?? (isErased ? 'its answer was erased' : job.reason),
    lastCallAt: job.last_call?.ended_at,
    isInDoubt: job.in_doubt,
    wasAccepted: status === 202,
    // The outcome is known from a later report or lookup, and not from the response to the call.
    isIndirect: evidence === 'receipt' || evidence === 'reconciled',
    isUnsent: isWaiting && job.first_sent_at === null && !job.in_doubt,
    isClosed: state === 'succeeded' || isErased || (isDismissed && state !== 'held'),
  };
  if (isWaiting || state === 'running') {
    if (poll !== undefined && needsPerson(poll))
      return { ...facts, is: 'blocked', message: poll.condition.cause ?? poll.advice ?? null };
    // One throttled attempt, such as a 429, is normal, so it takes two to count as failing. A job also counts as
    // failing if it only waits behind failing jobs.
    const isFailing = job.failing_since !== null || job.throttles > 1 || poll?.only_failing === true;
    return { ...facts, is: isFailing ? 'failing' : 'going', isClosed: false };
  }
  // The job and its answer come from two requests, and its state has changed between them. The next poll will tell.
  if (answer.state !== state) return { is: 'going' };
  if (state === 'held' && !isDismissed) return { ...facts, is: 'held' };
  const endingStatus = state === 'succeeded' ? job.response?.status : status;
  if (action !== 'create' && saysMissing(endingStatus, goneStatus)) return { ...facts, is: 'missing' };
  if (state !== 'succeeded') return { ...facts, is: 'failed' };
  // A "suspect" is a success whose body looks like an error. Erasing a job's data removes that mark too, so an erased
  // success cannot be trusted either.
  return { ...facts, is: suspect !== null || isErased ? 'suspect' : 'succeeded' };
}

/** undefined: the answer is no whole HTML document. */
export function pageMessageOf({ answer: { body } }: AnswerText): string | undefined {
  const page = typeof body === 'string' ? findPage({ headers: {}, body: Buffer.from(body) }) : null;
  return page === null ? undefined : `an HTML page${page.title && `: ${page.title}`}`;
}

/** Whether a failed call has a status that servers send after they have applied a call. */
export function soundsApplied(status: number | null | undefined): boolean {
  return status != null && ((status >= 200 && status <= 299) || mayFollowEffect(status));
}

/**
 * Whether the user's configuration, and not just the status code, has decided the job's outcome. That is a response
 * rule, the result for this job in the response to a bulk call, or a later request that has asked the API for the
 * outcome.
 */
export function isJudgedByUser({ attempts, reconciliations }: Job): boolean {
  const { rule = null, pack_id = null, status = null } = attempts.at(-1) ?? {};
  const isListed = pack_id !== null && status !== null && status < 300;
  return rule !== null || isListed || ['ended', 'failed'].includes(reconciliations.at(-1)?.verdict ?? '');
}
