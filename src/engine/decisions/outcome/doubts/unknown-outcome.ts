/**
 * Decides about a call that may have taken effect, such as a POST that timed out. The job goes again if a repeat is
 * safe, for example because the API knows its idempotency key. Otherwise, it is held for a person.
 */
import type { Upstream } from '../../../model/definitions/definitions.ts';
import { backoff, retryOrEnd } from '../next-call.ts';
import { heldUnknown, type SettleContext, type SettledJob, type Settlement, withoutAnswer } from '../settlement.ts';
import { isNeverRepeated } from './effect.ts';

/** For a response that does not say what the API has done with the job. */
export function decideDoubt(
  job: SettledJob,
  upstream: Upstream,
  context: SettleContext,
  why: string | null,
): Settlement {
  const seen = { ...withoutAnswer(job, 'unknown', why), answeredWithoutThrottle: true };
  return outcomeUnknown(job, upstream, context, backoff(job, upstream, context), seen);
}

/**
 * @param delayMs the pause before the next request; null: none, and the job keeps its position in the queue
 * @param seen what to record about the call
 */
export function outcomeUnknown(
  job: SettledJob,
  upstream: Upstream,
  context: SettleContext,
  delayMs: number | null,
  seen: Omit<Settlement, 'next'>,
): Settlement {
  const next = isNeverRepeated(job, upstream) ? heldUnknown : retryOrEnd(job, upstream, context, 'in_doubt', delayMs);
  return { ...seen, next, effect: 'in_doubt', outcomeUnknown: true };
}
