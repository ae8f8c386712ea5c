/**
 * Decides what the response to a reconcile call means for a job. A reconcile call asks the upstream whether an earlier call
 * with this key had its effect. It takes the place of the job's own call, with the same permits.
 *
 * Invariants:
 * - A reconcile call spends neither attempts nor throttles.
 * - The job is sent again only after the upstream has said that the effect is absent.
 * - After `max_throttles` reconcile calls in a row without a clear result, the job is held. While the API is down, `for_s` adds time.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import { cancelledCode, type UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { givesUp, hasTime, outlastsThrottle, overtimePauseMs } from './give-up.ts';
import { readAnswer, requestedDelayMs } from './meaning.ts';
import { findVerdict, notListed } from './reconcile-verdict.ts';
import { backoffMs } from './retry-policy.ts';
import {
  exhausted,
  heldUnknown,
  laterOrNow,
  type Next,
  type ReconcileVerdict,
  type SettleContext,
  type SettledCall,
  type SettledJob,
  type Settlement,
  spendNothing,
  stoppedBy,
  throttleOf,
} from './settle.ts';

/** @param job as it was claimed; `asksFirst` is true for it */
export function decideReconciliation(
  job: SettledJob,
  upstream: Upstream,
  result: SettledCall,
  context: SettleContext,
): Settlement {
  const backoff = () => backoffMs(upstream.retry, job.reconcileFailures + 1, context.random01);
  switch (result.kind) {
    case 'permit_expired':
      return spendNothing(job, null);
    case 'not_sent':
      if (result.code === cancelledCode) return spendNothing(job, result.error);
      return unclear(job, upstream, { delayMs: backoff(), error: result.error, whileDown: context });
    case 'no_answer':
      // Ended by a shutdown: another worker can ask at once.
      return unclear(job, upstream, {
        delayMs: result.reason === 'aborted' ? null : backoff(),
        error: result.error,
        whileDown: context,
      });
    case 'lease_expired':
      return unclear(job, upstream, { delayMs: backoff(), error: 'the worker lost its lease', whileDown: context });
    case 'answered':
      return decideAnswer(job, upstream, result.answer, { context, backoff });
  }
}

function decideAnswer(
  job: SettledJob,
  upstream: Upstream,
  answer: UpstreamAnswer,
  { context, backoff }: { readonly context: SettleContext; readonly backoff: () => number },
): Settlement {
  const { meaning, rule, retryAfter, status } = readAnswer(answer, upstream, context.nowWallMs);
  // Precedence: a rule, then the lists of `reconcile`, then the usual meaning of a status.
  const ruled = rule === null ? null : meaning;
  const found =
    status === 429 || upstream.reconcile === null ? notListed : findVerdict(upstream.reconcile, answer, status);
  const applied = found.verdict === 'applied' && (ruled === null || ruled === 'success');
  // A rule that declares a 2xx harmless does not say what the search has found.
  const isHarmless = ruled === 'success' && status >= 200 && status <= 299;
  const absent = found.verdict === 'absent' && (ruled === null || ruled === 'fail' || isHarmless);
  if (meaning === 'throttle' && !applied && !absent) {
    const outlasts = outlastsThrottle(job, upstream, status);
    const next: Next = triedTooOften(job, upstream) && !outlasts ? heldUnknown : { kind: 'ready' };
    return { ...asked(job, 'throttled'), next, throttle: throttleOf(retryAfter, upstream) };
  }
  const answered = { answeredWithoutThrottle: true };
  if (applied) {
    const next: Next = { kind: 'done', state: 'succeeded', reason: null, evidence: 'reconciled' };
    return { ...asked(job, 'applied'), ...answered, next, outcomeUnknown: false };
  }
  if (absent) {
    // The earlier call may have spent the last attempt.
    const next: Next = givesUp(job, upstream, { spent: 0, nextInMs: 0, mayHaveActed: true })
      ? exhausted
      : { kind: 'ready' };
    return { ...asked(job, 'absent'), ...answered, next, outcomeUnknown: false };
  }
  const why = found.verdict === 'unclear' ? found.why : `, which rule ${rule} reads as "${meaning}"`;
  const error = `the reconcile call was answered ${status}${why}`;
  if (meaning === 'stop')
    return {
      ...asked(job, 'unclear'),
      ...answered,
      next: triedTooOften(job, upstream) ? heldUnknown : stoppedBy(upstream, rule),
      error,
    };
  const delayMs = requestedDelayMs(retryAfter) ?? backoff();
  if (meaning === 'unavailable') {
    return { ...unclear(job, upstream, { delayMs, error, whileDown: context }), code: 'unavailable' };
  }
  return { ...unclear(job, upstream, { delayMs, error, whileDown: status >= 500 ? context : undefined }), ...answered };
}

function triedTooOften(job: SettledJob, upstream: Upstream): boolean {
  return job.reconcileFailures + 1 > upstream.retry.max_throttles;
}

interface Unclear {
  /** null: ask again at once. */
  readonly delayMs: number | null;
  readonly error: string;
  /** Given if the call failed as calls do in an outage. */
  readonly whileDown: SettleContext | undefined;
}

function unclear(job: SettledJob, upstream: Upstream, { delayMs, error, whileDown }: Unclear): Settlement {
  const unanswered = { ...asked(job, 'unclear'), error };
  if (!triedTooOften(job, upstream)) return { ...unanswered, next: laterOrNow(delayMs) };
  if (whileDown === undefined) return { ...unanswered, next: heldUnknown };
  const pauseMs = Math.max(delayMs ?? 0, overtimePauseMs(job.failingAgeMs ?? 0, whileDown.random01));
  return { ...unanswered, next: hasTime(job, upstream, pauseMs) ? laterOrNow(pauseMs) : heldUnknown };
}

function asked(job: SettledJob, reconciliation: ReconcileVerdict): Omit<Settlement, 'next'> {
  return { ...spendNothing(job, null), reconciliation };
}
