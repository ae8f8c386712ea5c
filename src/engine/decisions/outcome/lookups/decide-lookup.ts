/**
 * A POST has timed out, so the API may have created its record. Instead of repeating the POST, the job sends a lookup,
 * such as `/orders?reference=A-17`. This file decides what its response means. If the record is there, the job
 * succeeds. If it is surely absent, the POST goes again. Otherwise, the job asks again later, and is finally held for a
 * person. An entry of the upstream's `lookups` describes the GET.
 *
 * Invariants:
 * - A lookup spends neither attempts nor throttles, and its refusal fails no job. Unclear lookups count in `reconcileFailures`.
 * - A job that is unsafe to repeat is sent again only if its record is surely absent, or a person has asked for it.
 * - Every series of lookups ends, at the latest with a hold.
 */
import { isServerFailure } from '../../../../system/job-values.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import { isWithdrawn, type UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { throttleOf } from '../decide-answer.ts';
import { keyMayBeForgotten } from '../doubts/effect.ts';
import { afterDoubt, givesUp, hasTime, longestPauseMs, overtimePauseMs } from '../give-up.ts';
import { type Reading, readAnswer, requestedDelayMs } from '../meaning.ts';
import { backoffMs } from '../retry-policy.ts';
import {
  exhausted,
  heldUnknown,
  laterOrNow,
  type SettleContext,
  type SettledCall,
  type SettledJob,
  type Settlement,
  spendNothing,
} from '../settlement.ts';
import type { LookupResult } from '../step-result.ts';
import { decideRecord, longestWorkMs } from './found-record.ts';
import { type Finding, findLookup, findRecord, type JobLookup } from './lookup.ts';
import { describeStop } from './refused-question.ts';

/** With the default backoff, a slow API has one or two minutes to show the record. */
const maxUnclearLookups = 10;
/** A lookup that is throttled or refused for longer than this and `for_s` will not work without a person. */
const longestRefusalMs = 86_400_000;

/**
 * `record`: the JSON text that a lookup has found. It is the job's answer.
 * `isUncounted`: this lookup does not count towards the number of unclear lookups after which the job is held.
 */
export type LookupDecision = Settlement & LookupResult & { readonly record?: Buffer };
type Verdict = NonNullable<LookupResult['verdict']>;

interface LookupFacts {
  readonly job: SettledJob;
  readonly upstream: Upstream;
  readonly context: SettleContext;
}

interface AnsweredLookup extends LookupFacts {
  readonly lookup: JobLookup;
  /** The pause before another lookup. */
  readonly delayMs: number;
}

/**
 * The entry. `decideAnswer` handles a response: `findEvidence` reads it, and one of the `after…` functions says what
 * the job does next. The helpers for pauses come last.
 */
export function decideLookup(
  job: SettledJob,
  upstream: Upstream,
  result: SettledCall,
  context: SettleContext,
): LookupDecision {
  const facts = { job, upstream, context };
  if (result.kind === 'answered') return decideAnswer(facts, result.answer);
  if (result.kind === 'lease_expired') return afterFailure(facts, backoff(facts), 'the worker lost its lease');
  const error = 'error' in result ? result.error : null;
  if (isWithdrawn(result)) return spendNothing(job, error);
  // Ended by a shutdown: another worker can ask at once.
  const isAborted = result.kind === 'no_answer' && result.reason === 'aborted';
  return afterFailure(facts, isAborted ? null : backoff(facts), error);
}

/** For a job whose lookup is gone from the definition. Its call is made only if a person has asked for it. */
export function withoutLookup(job: SettledJob): Settlement {
  return { ...spendNothing(job, null), asksFirst: false, ...(!job.lastCall?.isRetried && { next: heldUnknown }) };
}

function decideAnswer(asked: LookupFacts, answer: UpstreamAnswer): LookupDecision {
  const { job, upstream, context } = asked;
  const reading = readAnswer(answer, upstream, context.nowWallMs);
  const { meaning, rule, status } = reading;
  const delayMs = requestedDelayMs(reading.retryAfter) ?? backoff(asked);
  const facts = { ...asked, lookup: findLookup(job, upstream)!, delayMs };
  const found = findEvidence(facts, answer, reading);
  const seen = `the lookup was answered ${status}`;
  const answered = { answeredWithoutThrottle: true };
  if (found.verdict === 'unclear') {
    const error = seen + found.why;
    if (meaning === 'stop') return afterRefusal(facts, reading, describeStop(seen, answer, reading, upstream));
    if (meaning === 'throttle') return afterRefusal(facts, reading, error);
    const minMs = rule === null ? longestRefusalMs : 0; // Without a rule, `unavailable` is a spent quota.
    if (meaning === 'unavailable') return { ...afterFailure(facts, delayMs, error, minMs), code: 'unavailable' };
    if (isServerFailure(status)) return { ...afterFailure(facts, delayMs, error), ...answered };
    // An error such as a 425 may pass, so ask again. `afterFinding` could send the call of a job that a person has
    // retried.
    if (meaning === 'retry') return { ...askAgain(facts, delayMs, error), ...answered };
  }
  return { ...afterFinding(facts, found, seen), ...answered, reception: 'answered' };
}

/**
 * Reads whether the response shows the record. The usual meaning of its status does not matter: a 404 can prove an
 * absence. But if one of the upstream's rules calls the response an error, the finding usually becomes `unclear`.
 */
function findEvidence(facts: AnsweredLookup, answer: UpstreamAnswer, { meaning, rule, status }: Reading): Finding {
  const { lookup, upstream } = facts;
  const found = findRecord(lookup, answer, status, upstream.rules);
  if (found.verdict === 'absent' && isStale(facts, answer)) return stale;
  if (rule === null || meaning === 'success' || found.verdict === 'unclear') return found;
  const overruled: Finding = { verdict: 'unclear', why: `, which rule ${rule} reads as "${meaning}"` };
  // An error inside a 2xx can have an empty list too.
  if (found.verdict === 'absent') return meaning === 'fail' && status > 299 ? found : overruled;
  // The rules of the entry know more about a record than those for the response to a call.
  return lookup.entry.rules !== undefined && (meaning === 'fail' || meaning === 'hold') ? found : overruled;
}

const stale: Finding = { verdict: 'unclear', why: ' from a cache, whose copy is too old to prove an absence' };

/**
 * Whether a cache has answered with a copy from before the record could appear, as its Age shows (RFC 9111, 5.1). The
 * cache may never renew that copy, so waiting does not help.
 */
function isStale(facts: AnsweredLookup, { headers }: UpstreamAnswer): boolean {
  const { job, lookup } = facts;
  // The oldest copy that proves an absence. If the call was 90 s ago, and a record appears within 60 s, that is 30 s.
  const spareMs = ageMs(job) - (lookup.entry.absent_after_s === undefined ? 0 : appearsWithinMs(facts));
  return spareMs >= 0 && Number.parseInt(String(headers.age), 10) * 1000 > spareMs;
}

/**
 * How long the record of a call can take to appear. If the upstream has a `follow` rule, the API may have accepted the
 * call for later, and shows the record only when that work ends.
 */
function appearsWithinMs({ upstream, lookup }: AnsweredLookup): number {
  return Math.max((lookup.entry.absent_after_s ?? 0) * 1000, longestWorkMs(upstream));
}

function afterFinding(facts: AnsweredLookup, found: Finding, seen: string): LookupDecision {
  switch (found.verdict) {
    case 'applied':
      return afterRecord(facts, found.record);
    case 'several':
      return askAgain(facts, facts.delayMs, `${seen} with several records that have the job's reference`);
    case 'unclear':
      return withoutEvidence(facts, seen + found.why);
    case 'absent':
      return afterAbsence(facts, `${seen} without the record`);
  }
}

function afterRecord(facts: AnsweredLookup, record: Buffer): LookupDecision {
  const { job, upstream, lookup } = facts;
  const { verdict, next, error, mayBeOld } = decideRecord(job, upstream, lookup.entry, record);
  if (mayBeOld && job.lastCall?.isRetried) return waitForAbsence(facts, error!) ?? sendAgain(facts, verdict, error);
  const decided = { ...baseDecision(facts, verdict, error), next };
  if (next.kind !== 'done') return decided;
  return { ...decided, record, outcomeUnknown: false, ...(verdict === 'failed' && { asksFirst: false }) };
}

/**
 * The record is not there. That is proof only once `absent_after_s` have passed since the call, because
 * a search can lag behind.
 */
function afterAbsence(facts: AnsweredLookup, seen: string): LookupDecision {
  const { job, lookup } = facts;
  if (job.lastCall?.hasOpenRecord) return withoutEvidence(facts, `${seen}, which an earlier lookup has found`);
  if (lookup.entry.absent_after_s !== undefined) {
    return (
      waitForAbsence(facts, `${seen}, which proves nothing before absent_after_s`) ?? sendAgain(facts, 'absent', null)
    );
  }
  // The call got a 5xx, and the lookup only checked whether a gateway had hidden a success. Without a record, the error
  // was probably true, so the job goes on as after any other error.
  if (job.lastCall?.isUnconfirmed) return { ...sendAgain(facts, 'unclear', null), outcomeUnknown: job.outcomeUnknown };
  return withoutEvidence(facts, `${seen}, which proves nothing without absent_after_s`);
}

/**
 * Schedules another lookup if the record can still appear. null: it would have appeared by now, so no wait is needed.
 */
function waitForAbsence(facts: AnsweredLookup, error: string): LookupDecision | null {
  const { job } = facts;
  const leftMs = appearsWithinMs(facts) - ageMs(job);
  if (leftMs <= 0) return null;
  const next = laterOrNow(Math.ceil(Math.min(leftMs, Math.max(1000, 2 * ageMs(job)))));
  return { ...baseDecision(facts, 'unclear', error), next, isUncounted: true };
}

/** The lookup works, but proves nothing. The job's call goes again only if a person has asked for it. */
function withoutEvidence(facts: AnsweredLookup, error: string): LookupDecision {
  const { job, upstream, delayMs } = facts;
  if (job.lastCall?.isRetried && !keyMayBeForgotten(job, upstream)) return sendAgain(facts, 'unclear', error);
  return askAgain(facts, delayMs, error);
}

function sendAgain(facts: LookupFacts, verdict: Verdict, error: string | null): LookupDecision {
  const { job, upstream } = facts;
  // The job fails instead if the earlier call spent the last attempt, or got an error that the API replays for its key.
  const isOver =
    job.lastCall?.isFutile === true ||
    givesUp(afterDoubt(job, upstream), upstream, { spent: 0, nextInMs: 0, mayHaveActed: true });
  const next = isOver ? exhausted : laterOrNow(null);
  return { ...baseDecision(facts, verdict, error), next, outcomeUnknown: verdict !== 'absent', asksFirst: false };
}

/**
 * The API has refused the lookup, as with a 429 or a 401. The credentials may only lack the right to read. So a 401
 * does not stop other jobs, as it would after a call. Only this job waits.
 */
function afterRefusal(facts: LookupFacts, { meaning, retryAfter }: Reading, error: string): LookupDecision {
  const { job, upstream, context } = facts;
  const isThrottle = meaning === 'throttle';
  const refusal: LookupDecision = isThrottle
    ? { ...baseDecision(facts, 'throttled', error), throttle: throttleOf(retryAfter, upstream) }
    : { ...baseDecision(facts, 'unclear', error), answeredWithoutThrottle: true };
  // For a day, or while `retry.for_s` lasts, refusals bring the job no nearer to a hold.
  const isUncounted = ageMs(job) < longestRefusalMs || hasTime(job, upstream);
  const pauseMs = isThrottle ? overtimePauseMs(failingMs(job), context.random01) : growingPauseMs(facts);
  const next = !isUncounted && askedTooOften(facts) ? heldUnknown : laterOrNow(pauseMs);
  return { ...refusal, next, isUncounted, reception: 'refused' };
}

/**
 * The lookup has failed as in an outage, for example with a 5xx or a timeout. While `retry.for_s` lasts, and for at least
 * `minMs` after the call, that does not bring the job nearer to a hold.
 * @param delayMs null: at once
 */
function afterFailure(facts: LookupFacts, delayMs: number | null, error: string | null, minMs = 0): LookupDecision {
  const pauseMs = Math.max(delayMs ?? 0, growingPauseMs(facts));
  if (ageMs(facts.job) >= minMs && !hasTime(facts.job, facts.upstream, pauseMs)) return askAgain(facts, delayMs, error);
  return { ...baseDecision(facts, 'unclear', error), next: laterOrNow(pauseMs), isUncounted: true };
}

function askAgain(facts: LookupFacts, delayMs: number | null, error: string | null): LookupDecision {
  return { ...baseDecision(facts, 'unclear', error), next: askedTooOften(facts) ? heldUnknown : laterOrNow(delayMs) };
}

function askedTooOften({ job }: LookupFacts): boolean {
  return job.reconcileFailures >= maxUnclearLookups - 1;
}

/** A job has few lookups, so the jitter takes at most half of the pause away. */
function backoff({ job, upstream, context: { random01 } }: LookupFacts): number {
  return backoffMs(upstream.retry, job.reconcileFailures + 1, (1 + random01) / 2);
}

/**
 * Uncounted lookups do not lengthen the backoff, so their pause grows with time instead: to a quarter of the wait so
 * far.
 */
function growingPauseMs(facts: LookupFacts): number {
  return Math.max(
    backoff(facts),
    Math.min(longestPauseMs, Math.ceil(Math.min(ageMs(facts.job), failingMs(facts.job)) / 4)),
  );
}

function ageMs({ lastCall }: SettledJob): number {
  return Math.max(0, lastCall?.ageMs ?? 0);
}

function failingMs({ failingAgeMs }: SettledJob): number {
  return failingAgeMs ?? 0;
}

/** What all decisions start from: the lookup's verdict is stored, and the job spends no attempt. */
function baseDecision({ job }: LookupFacts, verdict: Verdict, error: string | null): LookupDecision {
  return { ...spendNothing(job, error), verdict, reception: 'failed' };
}
