/**
 * Decides what the search for a job's record means for the job. An entry of `lookups` describes that search, or else `reconcile`,
 * its older form. The search takes the place of the job's own call.
 *
 * Invariants:
 * - A search spends neither attempts nor throttles, and its refusal fails no job. Unclear searches count in `reconcileFailures`.
 * - A job that is unsafe to repeat is sent again only if its record is surely absent, or a person has asked for it.
 * - Every series of searches ends, at the latest with a hold.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import { isWithdrawn, type UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { keyMayBeForgotten, repeatRisk } from './effect.ts';
import { applied, decideRecord, longestWorkMs } from './found-record.ts';
import { givesUp, hasTime, longestPauseMs, outlastsThrottle, overtimePauseMs } from './give-up.ts';
import { findLookup, findRecord, type JobLookup } from './lookup.ts';
import { type Reading, readAnswer, requestedDelayMs } from './meaning.ts';
import { type Finding, findVerdict, notListed } from './reconcile-verdict.ts';
import { backoffMs } from './retry-policy.ts';
import { stoppedBy, throttleOf } from './settle.ts';
import {
  exhausted,
  heldUnknown,
  laterOrNow,
  type SettleContext,
  type SettledCall,
  type SettledJob,
  type Settlement,
  spendNothing,
} from './settlement.ts';
import type { LookupResult } from './step-result.ts';

/** With the default backoff, a slow search has one or two minutes to show the record. */
const maxUnclearLookups = 10;
/** A lookup that is throttled or refused for longer than this and `for_s` will not work without a person. */
const longestRefusalMs = 86_400_000;

/** `record`: the JSON text that a lookup has found. It is the job's answer. */
export type Searched = Settlement & LookupResult & { readonly record?: Buffer };
type Verdict = NonNullable<LookupResult['verdict']>;

interface Search {
  readonly job: SettledJob;
  readonly upstream: Upstream;
  readonly context: SettleContext;
  /** null: `reconcile` describes it. */
  readonly lookup: JobLookup | null;
  readonly isBlind: boolean;
}

/**
 * @param isBlind `reconcile` searches for a key that the job's request does not contain
 */
export function decideReconciliation(
  job: SettledJob,
  upstream: Upstream,
  result: SettledCall,
  context: SettleContext,
  isBlind = false,
): Searched {
  const search = { job, upstream, context, lookup: findLookup(job, upstream), isBlind };
  if (result.kind === 'answered') return decideAnswer(search, result.answer);
  if (result.kind === 'lease_expired') return afterFailure(search, backoff(search), 'the worker lost its lease');
  const error = 'error' in result ? result.error : null;
  if (isWithdrawn(result)) return spendNothing(job, error);
  // Ended by a shutdown: another worker can ask at once.
  const isAborted = result.kind === 'no_answer' && result.reason === 'aborted';
  return afterFailure(search, isAborted ? null : backoff(search), error);
}

/** For a job whose search is gone from the definition. Its call is made only if it is safe, or a person has asked for it. */
export function withoutSearch(job: SettledJob): Settlement {
  const isHeld = job.asksFirst && !job.lastCall?.isRetried;
  return { ...spendNothing(job, null), asksFirst: false, ...(isHeld && { next: heldUnknown }) };
}

function decideAnswer(search: Search, answer: UpstreamAnswer): Searched {
  const { upstream, context, lookup } = search;
  const reading = readAnswer(answer, upstream, context.nowWallMs);
  const { meaning, status } = reading;
  const found = findEvidence(search, answer, reading);
  const seen = `the ${lookup ? 'lookup' : 'reconcile call'} was answered ${status}`;
  const delayMs = requestedDelayMs(reading.retryAfter) ?? backoff(search);
  const answered = { answeredWithoutThrottle: true };
  if (found.verdict === 'unclear') {
    const error = seen + found.why;
    if (meaning === 'throttle' || meaning === 'stop') return afterRefusal(search, reading, error);
    if (meaning === 'unavailable') return { ...afterFailure(search, delayMs, error), code: 'unavailable' };
    if (status >= 500) return { ...afterFailure(search, delayMs, error), ...answered };
    // Such an error may pass, so it is too early to send the call that a person has retried.
    if (lookup && meaning === 'retry') return { ...askAgain(search, delayMs, error), ...answered };
  }
  return {
    ...afterFinding(search, found, { seen, status, delayMs }),
    ...answered,
    ...(lookup && { reception: 'answered' }),
  };
}

/** A rule of the upstream goes before what the search has found, and that goes before the usual meaning of a status. */
function findEvidence({ upstream: { reconcile }, lookup }: Search, answer: UpstreamAnswer, reading: Reading): Finding {
  const { meaning, rule, status } = reading;
  let found = notListed;
  if (lookup !== null) found = findRecord(lookup, answer, status);
  else if (reconcile !== null && status !== 429) found = findVerdict(reconcile, answer, status);
  if (rule === null || found.verdict === 'unclear') return found;
  const overruled: Finding = { verdict: 'unclear', why: `, which rule ${rule} reads as "${meaning}"` };
  // The rules of the entry know more about a record than those for the response to a call.
  const isJudged = lookup?.entry.rules !== undefined && (meaning === 'fail' || meaning === 'hold');
  if (found.verdict !== 'absent') return meaning === 'success' || isJudged ? found : overruled;
  // An error inside a 2xx can have an empty list too. Only `absent_when` can name such an error as an absence.
  if (meaning === 'fail') return lookup === null || status > 299 ? found : overruled;
  return meaning === 'success' && (lookup !== null || status <= 299) ? found : overruled;
}

function afterFinding(
  search: Search,
  found: Finding,
  { seen, status, delayMs }: { readonly seen: string; readonly status: number; readonly delayMs: number },
): Searched {
  const { lookup, isBlind } = search;
  switch (found.verdict) {
    case 'applied':
      return afterRecord(search, found.record);
    case 'several':
      return askAgain(search, delayMs, `${seen} with several records that have the job's reference`);
    case 'unclear':
      if (isBlind && status <= 299) return withoutEvidence(search, delayMs, seen + blindText);
      return (lookup || endsRetry(search, status) ? withoutEvidence : askAgain)(search, delayMs, seen + found.why);
    case 'absent':
      if (isBlind) return withoutEvidence(search, delayMs, seen + blindText);
      return afterAbsence(search, delayMs, `${seen} without the record`);
  }
}

/** @param record undefined: `reconcile` has no record */
function afterRecord(search: Search, record: Buffer | undefined): Searched {
  const { job, upstream, lookup } = search;
  const { verdict, next, error, mayBeOld } =
    lookup && record ? decideRecord(job, upstream, lookup.entry, record) : applied;
  if (mayBeOld && job.lastCall?.isRetried) return waitForAbsence(search, error!) ?? sendAgain(search, verdict, error);
  const decided = { ...asked(search, verdict, error), next };
  if (next.kind !== 'done') return decided;
  return {
    ...decided,
    outcomeUnknown: false,
    ...(verdict === 'failed' && { asksFirst: false }),
    ...(record && { record }),
  };
}

function afterAbsence(search: Search, delayMs: number, seen: string): Searched {
  const { job, lookup } = search;
  if (job.lastCall?.hasOpenRecord)
    return withoutEvidence(search, delayMs, `${seen}, which an earlier lookup has found`);
  if (lookup === null || lookup.entry.absent_after_s !== undefined) {
    return (
      waitForAbsence(search, `${seen}, which proves nothing before absent_after_s`) ?? sendAgain(search, 'absent', null)
    );
  }
  // The error of the call was probably true.
  if (job.lastCall?.isUnconfirmed) return { ...sendAgain(search, 'unclear', null), outcomeUnknown: job.outcomeUnknown };
  return withoutEvidence(search, delayMs, `${seen}, which proves nothing without absent_after_s`);
}

/** null: the record of the last call would have appeared by now. */
function waitForAbsence(search: Search, error: string): Searched | null {
  const { job, upstream, lookup } = search;
  // The lost response may have named an operation, whose record appears only when it ends.
  const leftMs = Math.max((lookup?.entry.absent_after_s ?? 0) * 1000, longestWorkMs(upstream)) - ageMs(job);
  if (leftMs <= 0) return null;
  const next = laterOrNow(Math.ceil(Math.min(leftMs, Math.max(1000, 2 * ageMs(job)))));
  return { ...asked(search, 'unclear', error), next, isUncounted: true };
}

/** Without `absent_when` for a 2xx, `reconcile` would hold a job again after each retry, so that no person could send it. */
function endsRetry(search: Search, status: number): boolean {
  return search.job.lastCall?.isRetried === true && status <= 299 && askedTooOften(search);
}

const blindText = ', but it searches for a key that the request does not contain; use lookups';

/** The search works, but proves nothing. */
function withoutEvidence(search: Search, delayMs: number, error: string): Searched {
  const { job, upstream, isBlind } = search;
  const { isRetried = false, isRepeatable = null } = job.lastCall ?? {};
  const isSafe = !job.asksFirst && (isRepeatable ?? repeatRisk(job, upstream) === null);
  if ((isSafe || isRetried) && !keyMayBeForgotten(job, upstream)) return sendAgain(search, 'unclear', error);
  return isBlind ? { ...asked(search, 'unclear', error), next: heldUnknown } : askAgain(search, delayMs, error);
}

function sendAgain(search: Search, verdict: Verdict, error: string | null): Searched {
  const { job, upstream } = search;
  // The earlier call may have spent the last attempt.
  const isOver = givesUp(job, upstream, { spent: 0, nextInMs: 0, mayHaveActed: true });
  return {
    ...asked(search, verdict, error),
    next: isOver ? exhausted : { kind: 'ready' },
    // With `reconcile`, a job that stays in doubt would search again instead.
    outcomeUnknown: verdict !== 'absent' && (isOver || upstream.reconcile === null),
    ...(job.asksFirst && { asksFirst: false }),
  };
}

/** A throttle or a stop. The credentials may only lack the right to read, so a lookup stops no lane, and waits by itself. */
function afterRefusal(search: Search, { meaning, rule, status, retryAfter }: Reading, error: string): Searched {
  const { job, upstream, context, lookup } = search;
  const isThrottle = meaning === 'throttle';
  const refusal: Searched = isThrottle
    ? { ...asked(search, 'throttled', lookup && error), throttle: throttleOf(retryAfter, upstream) }
    : { ...asked(search, 'unclear', error), answeredWithoutThrottle: true, next: stoppedBy(upstream, rule) };
  if (lookup === null) {
    const outlasts = isThrottle && outlastsThrottle(job, upstream, status);
    return askedTooOften(search) && !outlasts ? { ...refusal, next: heldUnknown } : refusal;
  }
  const isUncounted = ageMs(job) < longestRefusalMs || hasTime(job, upstream);
  const pauseMs = isThrottle ? overtimePauseMs(failingMs(job), context.random01) : growingPauseMs(search);
  const next = !isUncounted && askedTooOften(search) ? heldUnknown : laterOrNow(pauseMs);
  return { ...refusal, next, isUncounted, reception: 'refused' };
}

/** The search has failed as calls do in an outage, so `for_s` adds time. @param delayMs null: at once */
function afterFailure(search: Search, delayMs: number | null, error: string | null): Searched {
  const { job, upstream, context, lookup } = search;
  const pauseMs = Math.max(
    delayMs ?? 0,
    lookup ? growingPauseMs(search) : overtimePauseMs(failingMs(job), context.random01),
  );
  const usesTime = (lookup !== null || askedTooOften(search)) && hasTime(job, upstream, pauseMs);
  if (!usesTime) return askAgain(search, delayMs, error);
  return { ...asked(search, 'unclear', error), next: laterOrNow(pauseMs), isUncounted: true };
}

function askAgain(search: Search, delayMs: number | null, error: string | null): Searched {
  return { ...asked(search, 'unclear', error), next: askedTooOften(search) ? heldUnknown : laterOrNow(delayMs) };
}

function askedTooOften({ job, upstream, lookup }: Search): boolean {
  return job.reconcileFailures >= (lookup === null ? upstream.retry.max_throttles : maxUnclearLookups - 1);
}

/** A lookup has few tries, so chance may only halve its pause. */
function backoff({ job, upstream, context: { random01 }, lookup }: Search): number {
  return backoffMs(upstream.retry, job.reconcileFailures + 1, lookup === null ? random01 : (1 + random01) / 2);
}

/** For results that do not count, and so do not lengthen the backoff. */
function growingPauseMs(search: Search): number {
  return Math.max(
    backoff(search),
    Math.min(longestPauseMs, Math.ceil(Math.min(ageMs(search.job), failingMs(search.job)) / 4)),
  );
}

function ageMs({ lastCall }: SettledJob): number {
  return Math.max(0, lastCall?.ageMs ?? 0);
}

function failingMs({ failingAgeMs }: SettledJob): number {
  return failingAgeMs ?? 0;
}

function asked({ job, lookup }: Search, verdict: Verdict, error: string | null): Searched {
  return { ...spendNothing(job, error), verdict, ...(lookup && { reception: 'failed' }) };
}
