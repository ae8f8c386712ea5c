/**
 * Decides what the end of a pack's call means for each of its jobs, and for the call as a whole. Pure. Each job goes through the
 * usual decision (`outcome/settle.ts`), with its own element or with the whole response. This file adds splits and seals.
 *
 * Invariant: after a call that may have applied it, a job that is not repeatable is sealed, held or asked for, or it has ended.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import { listsDecideAt, type PackEntry } from '../../model/definitions/pack-entry.ts';
import type { RunTerms } from '../../model/definitions/run-terms.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { keptBytesOf } from '../outcome/answer-body.ts';
import { answerUtf8, contentTypeOf } from '../outcome/answer-text.ts';
import { effectOfError, keyMayBeForgotten, mayActTwice } from '../outcome/effect.ts';
import { attemptsSpent } from '../outcome/give-up.ts';
import { readAnswer } from '../outcome/meaning.ts';
import {
  askInsteadOfHolding,
  decideDoubt,
  decideSettlement,
  type SettleContext,
  type SettledCall,
  type SettledJob,
  type Settlement,
  succeeded,
} from '../outcome/settle.ts';
import type { InPack } from '../outcome/settle-row.ts';
import { elementAnswer, withListRules } from './element-answer.ts';
import { type Element, type JobResult, type PackResults, readResults } from './read-results.ts';
import { asSplit } from './riders.ts';

export interface Pack {
  /** In the order of their elements. */
  readonly jobs: readonly SettledJob[];
  readonly isSealed: boolean;
  readonly isRepeatable: boolean;
  /** Both are needed only for a call that has a response. */
  readonly entry?: PackEntry;
  readonly keys?: readonly (string | null)[];
}

export interface JobDecision extends Settlement {
  readonly inPack: InPack;
  /** The job's element, as a response. */
  readonly element?: UpstreamAnswer;
  /** A rule of a list, or another job's element, has explained what looks like an error in the response. */
  readonly isExplained?: boolean;
}

export interface PackDecision {
  /** What the controller and the metrics see. */
  readonly call: Settlement;
  readonly jobs: readonly JobDecision[];
}

/** With these statuses, some APIs refuse a whole call because of one element, and some store the other elements anyway. */
const refusals = [400, 409, 422];
const tooLarge = 413;

/** Whether a repeat of a sealed pack could apply it twice, because the API may have forgotten its key. */
export function isTooLateToRepeat({ jobs, isSealed, isRepeatable }: Pack, upstream: Upstream): boolean {
  return isSealed && !isRepeatable && jobs.some((job) => keyMayBeForgotten(job, upstream));
}

export function decidePack(pack: Pack, upstream: Upstream, result: SettledCall, context: SettleContext): PackDecision {
  const terms: Terms = { pack, upstream: forPack(upstream, pack), keptBytes: keptBytesOf(upstream), result, context };
  const results = resultsThatDecide(terms);
  const decided = pack.jobs.map((job, at) => {
    const member = asMember(job, pack);
    const own = results && decideByResult(member, results.jobs[at]!, results.isAboutJobs, terms);
    return withSeal(job, askInsteadOfHolding(job, upstream, own ?? decideByWhole(member, terms), context), terms);
  });
  return { call: decideCall(decided, results !== null, terms), jobs: decided };
}

interface Terms {
  readonly pack: Pack;
  readonly upstream: Upstream & RunTerms;
  /** Of each element. */
  readonly keptBytes: number;
  readonly result: SettledCall;
  readonly context: SettleContext;
}

/** `isSettled`: the API has said what it did with the job, so no repeat is needed to find out. */
type Decided = Omit<JobDecision, 'inPack'> &
  Pick<InPack, 'cap' | 'list'> & { readonly isSettled?: boolean; readonly isInDoubt?: boolean };

/** A pack needs its whole response. Only its key, and never its method or `on_unknown`, makes a repeat safe. */
function forPack(upstream: Upstream, { isRepeatable }: Pack): Upstream {
  return {
    ...upstream,
    answers: { ...upstream.answers, keep: 'full' },
    on_unknown: !isRepeatable && mayActTwice(upstream, 'POST') ? 'hold' : upstream.on_unknown,
    reconcile: upstream.idempotency_header === null ? upstream.reconcile : null,
    // A lookup matches the job as it was submitted, and not as a member.
    lookups: undefined,
  };
}

/** A new pack has a new key, so the earlier calls of its jobs say nothing about that key. */
function asMember(job: SettledJob, { isSealed, isRepeatable }: Pack): SettledJob {
  const member = { ...job, supersede: isRepeatable, method: isRepeatable ? job.method : 'POST' } as const;
  return isSealed ? member : { ...member, firstSentAgeMs: null, outcomeUnknown: false };
}

/** null: the response is judged as that of one call. */
function resultsThatDecide({ pack: { entry, keys }, upstream, result, context }: Terms): PackResults | null {
  if (result.kind !== 'answered' || result.bodyError !== undefined || !entry || !keys) return null;
  const { answer } = result;
  const is2xx = answer.status >= 200 && answer.status <= 299;
  if (!listsDecideAt(entry, answer.status)) return null;
  const results = readResults(entry, keys, answer.complete ? answerUtf8(answer.body, contentTypeOf(answer)) : null);
  return results.isAboutJobs || (is2xx && readAnswer(answer, upstream, context.nowWallMs).rule === null)
    ? results
    : null;
}

function decideByResult(job: SettledJob, own: JobResult, isAboutJobs: boolean, terms: Terms): Decided {
  const { pack, result } = terms;
  const answered = result as Extract<SettledCall, { kind: 'answered' }>;
  if (own.kind === 'element') return decideByElement(job, own, answered, terms);
  if (own.kind === 'doubt') {
    // A smaller pack has a shorter response.
    const cap = !answered.answer.complete && pack.jobs.length > 1 && { cap: Math.floor(pack.jobs.length / 2) };
    return { ...inDoubt(job, own.why, terms), code: 'unlisted', unmet: own.why, ...cap };
  }
  return { ...succeeded(null, null), code: 'unlisted', isSettled: true, isExplained: isAboutJobs };
}

function decideByElement(
  job: SettledJob,
  { list, bytes }: Element,
  answered: Extract<SettledCall, { kind: 'answered' }>,
  { upstream, keptBytes, context }: Terms,
): Decided {
  const element = elementAnswer(answered.answer, bytes, keptBytes);
  // The result is that of the pack's key, so it also ends the doubt about an earlier call with this key.
  const informed = { ...job, outcomeUnknown: false, firstSentAgeMs: null };
  const usual = decideSettlement(informed, withListRules(upstream, list), { ...answered, answer: element }, context);
  const isNotApplied = usual.outcome === 'error' || usual.outcome === 'throttled';
  return {
    ...usual,
    ...(isNotApplied && { code: 'not_applied', effect: 'none' }),
    // `rule` counts the rules of the upstream.
    rule: null,
    isExplained: (usual.rule ?? Infinity) < (list.rules?.length ?? 0),
    isSettled: !usual.outcomeUnknown,
    isInDoubt: usual.outcomeUnknown,
    element,
    list: list.list,
  };
}

function decideByWhole(job: SettledJob, terms: Terms): Decided {
  const { pack, upstream, result, context } = terms;
  const usual = decideSettlement(job, upstream, result, context);
  if (usual.outcome === 'success') return { ...usual, isSettled: true };
  if (result.kind !== 'answered' || usual.effect === 'none') return usual;
  const { status } = result.answer;
  const size = pack.jobs.length;
  const fails = usual.outcome === 'rejected';
  const isServerError = usual.serverError === true && effectOfError(status) === 'in_doubt';
  const isDeclared = status === tooLarge || pack.entry?.split_on.includes(status) === true;
  // A seal keeps a repeatable pack whole only while a repeat can show more.
  const isBound = pack.isSealed && !(pack.isRepeatable && (fails || hasNoAttemptLeft(terms)));
  if (size > 1 && !isBound && (fails || (isServerError && usual.rule === null))) {
    if (isDeclared) return { ...asSplit(usual, size), isSettled: true };
    if (pack.isRepeatable && (refusals.includes(status) || status === 500))
      return { ...asSplit(usual, size, true), isSettled: true };
  }
  if (size > 1 && fails && (isDeclared || refusals.includes(status))) {
    const why = `the API has refused a pack of ${size} jobs, and may have applied some of them`;
    return { ...inDoubt(job, why, terms), rule: usual.rule };
  }
  if (isServerError && !usual.outcomeUnknown && !pack.isRepeatable && mayActTwice(upstream, 'POST'))
    return { ...inDoubt(job, usual.error, terms), rule: usual.rule, serverError: true };
  return usual;
}

/** A repeat with the same key would get the same response, so only a repeatable job is sent again. */
function inDoubt(job: SettledJob, why: string | null, { pack, upstream, context }: Terms): Decided {
  const careful: Upstream = pack.isRepeatable ? upstream : { ...upstream, on_unknown: 'hold' };
  return { ...decideDoubt(job, careful, context, why), isInDoubt: true };
}

function hasNoAttemptLeft({ pack, upstream }: Terms): boolean {
  return pack.jobs.some((job) => attemptsSpent(job, upstream, 1));
}

/** @param job as it was claimed */
function withSeal(job: SettledJob, decided: Decided, terms: Terms): JobDecision {
  const { pack, upstream } = terms;
  const { isSettled, isInDoubt, cap, list, ...settlement } = decided;
  const isSealed = upstream.idempotency_header !== null && !decided.asksFirst && isSealedAfter(decided, terms);
  // An earlier pack or a person's retry may have left a doubt, which this pack's key cannot end.
  const hasOldDoubt = job.outcomeUnknown && settlement.outcome !== 'success' && !(pack.isSealed && isSettled);
  return {
    ...settlement,
    outcomeUnknown: settlement.outcomeUnknown || hasOldDoubt || (isSealed && !pack.isRepeatable),
    inPack: {
      size: pack.jobs.length,
      maxAttempts: job.maxAttempts,
      isRepeatable: pack.isRepeatable,
      isSealed,
      wasSealed: pack.isSealed,
      cap,
      list,
    },
  };
}

function isSealedAfter({ isSettled, isInDoubt, effect, serverError }: Decided, terms: Terms): boolean {
  const { pack, result } = terms;
  if (isSettled) return false;
  // A rule can fail a job at a 5xx, but the API may have applied a part of its pack.
  const ofPack =
    effect === 'refused' && serverError && result.kind === 'answered' ? effectOfError(result.answer.status) : effect;
  if (ofPack !== 'in_doubt') return pack.isSealed;
  return !pack.isRepeatable || !(isInDoubt || hasNoAttemptLeft(terms));
}

/** @param hasResults the lists have decided */
function decideCall(jobs: readonly JobDecision[], hasResults: boolean, terms: Terms): Settlement {
  const { pack, upstream, result, context } = terms;
  const leader = asMember(pack.jobs[0]!, pack);
  const { inPack, element: _, isExplained: __, ...first } = jobs[0]!;
  if (!hasResults) {
    return inPack.cap === undefined
      ? first
      : { ...decideSettlement(leader, upstream, result, context), next: first.next };
  }
  if (jobs.every(({ outcome, element }) => outcome === 'unknown' && element === undefined)) return first;
  const accepted = succeeded(null, null);
  const throttles = jobs.flatMap(({ throttle }) => throttle ?? []);
  if (throttles.length === 0) return accepted;
  const throttle = throttles.reduce((one, other) => ((other.delayMs ?? 0) > (one.delayMs ?? 0) ? other : one));
  const refusal = { outcome: 'throttled', charge: 'throttle', answeredWithoutThrottle: false } as const;
  return { ...accepted, ...refusal, throttle, next: { kind: 'ready' } };
}
