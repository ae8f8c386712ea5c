/**
 * Decides what the end of a pack means for each job, and for the call as a whole. Suppose that a pack of three jobs
 * gets a 200 with two elements in `results` and one in `errors`. Each job goes through the usual decision
 * (`outcome/settle.ts`) with its own element, so two succeed and one fails. A job without an element, as after a 400 or
 * a timeout, is decided by the whole response (`table.ts`). Pure.
 *
 * A job is *repeatable* if a second call does no harm.
 *
 * Invariant: after a call that may have applied it, a job that is not repeatable has ended, stays in a sealed pack, is
 * held for a person, or searches the API for its record.
 *
 * The entry is `decidePack`, and its steps follow in order. `readResponse` finds each job's element in the *lists*,
 * which are the arrays such as `results` and `errors`. `decideByElement` or `decideByWholeResponse` decides the job.
 * `withSeal` decides whether it stays in this pack, and `decideCall` sums up the call.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import { listsDecideAt, type PackEntry } from '../../model/definitions/pack-entry.ts';
import type { RunSettings } from '../../model/definitions/run-settings.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { keptBytesOf } from '../outcome/answers/answer-body.ts';
import { answerUtf8, contentTypeOf } from '../outcome/answers/answer-text.ts';
import { type Effect, effectOfError, keyMayBeForgotten, mayActTwice } from '../outcome/doubts/effect.ts';
import { decideDoubt } from '../outcome/doubts/unknown-outcome.ts';
import { attemptsSpent } from '../outcome/give-up.ts';
import { findLookup } from '../outcome/lookups/lookup.ts';
import { readAnswer } from '../outcome/meaning.ts';
import { backoffMs } from '../outcome/retry-policy.ts';
import { decideSettlement, lookFirst } from '../outcome/settle.ts';
import type { InPack } from '../outcome/settle-row.ts';
import {
  heldUnknown,
  laterOrNow,
  type SettleContext,
  type SettledCall,
  type SettledJob,
  type Settlement,
  spendNothing,
  succeeded,
} from '../outcome/settlement.ts';
import { elementAnswer, withListRules } from './element-answer.ts';
import { asSplit, halfOf } from './job-rows.ts';
import { type Element, type PackResults, readResults } from './read-results.ts';
import { fateOf, refusalText, type WholeResponse } from './table.ts';

export interface Pack {
  /** In the order of their elements. */
  readonly jobs: readonly SettledJob[];
  readonly isSealed: boolean;
  readonly isRepeatable: boolean;
  /** Both are needed only for a call that has a response. */
  readonly entry?: PackEntry;
  readonly elements?: readonly Buffer[];
}

export interface JobDecision extends Settlement {
  readonly inPack: InPack;
  /** The job's element, as a response. */
  readonly element?: UpstreamAnswer;
  /** A rule of a list, or another job's element, has explained what looks like an error in the response. */
  readonly isExplained?: boolean;
}

export interface PackDecision {
  /** The outcome of the call as a whole, from which pauses, outages and metrics are computed. */
  readonly call: Settlement;
  readonly jobs: readonly JobDecision[];
}

/**
 * Runs before a sealed pack is sent again. null: it may go. If the API may have forgotten its idempotency key, the
 * repeat could act twice. The jobs then search for their records first (`asksFirst`), or are held for a person.
 */
export function refuseLateRepeat(
  { jobs, isSealed, isRepeatable }: Pack,
  upstream: Upstream,
): JobDecision | Settlement | null {
  if (!isSealed || isRepeatable || !jobs.some((job) => keyMayBeForgotten(job, upstream))) return null;
  const returned = spendNothing(jobs[0]!, null);
  if (!jobs.some((job) => findLookup(job, upstream))) return { ...returned, next: heldUnknown };
  const inPack = { size: jobs.length, maxAttempts: null, isRepeatable, isSealed: false, wasSealed: true };
  return { ...returned, asksFirst: true, inPack };
}

export function decidePack(pack: Pack, upstream: Upstream, result: SettledCall, context: SettleContext): PackDecision {
  const ended: EndedPack = {
    pack,
    upstream: forPack(upstream, pack),
    keptBytes: keptBytesOf(upstream),
    result,
    context,
  };
  const { whole, results } = readResponse(ended);
  const decided = pack.jobs.map((job, at) => {
    // Decide each job by its own element if the response has one, and otherwise by the whole response.
    const member = asOrdinaryJob(job, pack);
    const own = results?.jobs[at];
    let one: Decided;
    if (own?.kind === 'element') one = decideByElement(member, own, ended);
    else if (own?.kind === 'unlisted') one = { ...unlistedSuccess, isExplained: results!.isAboutJobs };
    else one = decideByWholeResponse(member, whole, own?.why, ended);
    // The job would fail, although the API may have applied it. Mark it as held, so that `lookFirst` lets it search for
    // its record.
    if (givesUpInDoubt(one, ended) && findLookup(job, upstream))
      one = { ...one, next: heldUnknown, outcomeUnknown: true };
    return withSeal(job, lookFirst(job, upstream, one, context), ended);
  });
  return { call: decideCall(decided, results !== null, ended), jobs: decided };
}

/**
 * For a pack that the API has accepted and works on later. Polling will show what became of each job, so the seal ends.
 */
export function acceptPack({ jobs, isRepeatable, isSealed: wasSealed }: Pack, call: Settlement): PackDecision {
  const inPack = { size: jobs.length, isRepeatable, isSealed: false, wasSealed };
  return { call, jobs: jobs.map(({ maxAttempts }) => ({ ...call, inPack: { ...inPack, maxAttempts } })) };
}

interface EndedPack {
  readonly pack: Pack;
  readonly upstream: Upstream & RunSettings;
  /** How many bytes of each element are stored. */
  readonly keptBytes: number;
  readonly result: SettledCall;
  readonly context: SettleContext;
}

/** `needsNoSeal`: the API has said what it did with the job, or the job goes on in a smaller pack. */
type Decided = Omit<JobDecision, 'inPack'> &
  Pick<InPack, 'cap' | 'list' | 'splitsIfExcused' | 'isInDoubt'> & { readonly needsNoSeal?: boolean };

/** The decision for a job that counts as a success although no list has an element for it. */
const unlistedSuccess: Decided = { ...succeeded(null, null), code: 'unlisted', needsNoSeal: true };

/**
 * The upstream's settings as they apply to a pack. The whole response is kept. A pack that is not repeatable goes again
 * only under an idempotency key, whatever its method or `on_unknown` says.
 */
function forPack(upstream: Upstream, { isRepeatable }: Pack): Upstream {
  return {
    ...upstream,
    answers: { ...upstream.answers, keep: 'full' },
    on_unknown: !isRepeatable && mayActTwice(upstream, { method: 'POST' }) ? 'hold' : upstream.on_unknown,
    // A search for a record must match the job's own method, which `asOrdinaryJob` changes. So `decidePack` adds the
    // search afterwards.
    lookups: undefined,
  };
}

/**
 * The job as the decision for ordinary calls must see it. A repeatable job gets `supersede`, which allows repeats, and
 * any other job counts as a POST. A new pack has a new key, so the job's earlier calls are left out. The jobs of a
 * sealed pack share their earlier calls, which were loaded only for the first job.
 */
function asOrdinaryJob(job: SettledJob, { jobs, isSealed, isRepeatable }: Pack): SettledJob {
  const member = { ...job, supersede: isRepeatable, method: isRepeatable ? job.method : 'POST' } as const;
  if (!isSealed) return { ...member, firstSentAgeMs: null, outcomeUnknown: false, lastServerError: null };
  const { doubtAgeMs = null, lastServerError = null } = jobs[0]!;
  return { ...member, doubtAgeMs, lastServerError };
}

/**
 * Reads the response as a whole (`whole`; null: the call never left), and its lists of results for single jobs
 * (`results`; null: the lists do not decide).
 */
function readResponse(ended: EndedPack): {
  readonly whole: WholeResponse | null;
  readonly results: PackResults | null;
} {
  const { pack, upstream, result, context } = ended;
  const lost = { whole: { meaning: 'lost', status: 0, rule: null }, results: null } as const;
  if (result.kind === 'no_answer' || result.kind === 'lease_expired') return lost;
  if (result.kind !== 'answered' || !pack.entry || !pack.elements) return { whole: null, results: null };
  const { answer, bodyError } = result;
  const reading = readAnswer(answer, upstream, context.nowWallMs);
  if (bodyError !== undefined) return reading.meaning === 'success' ? lost : { whole: reading, results: null };
  const body = answer.complete ? answerUtf8(answer.body, contentTypeOf(answer)) : null;
  const results = readResults(pack.entry, pack.elements, body);
  const whole = { ...reading, reportsSuccess: results.reportsSuccess };
  // The lists decide if they name jobs, or if the response is a 2xx that no rule explains. A `success` rule does not
  // explain a response that may have elements for several jobs.
  const isOverruled = reading.meaning === 'success' && results.mayHaveElements && pack.jobs.length > 1;
  const isUnexplained = answer.status <= 299 && (reading.rule === null || isOverruled);
  return listsDecideAt(pack.entry, answer.status) && (results.isAboutJobs || isUnexplained)
    ? { whole: { ...whole, meaning: 'unlisted', rule: null }, results }
    : { whole, results: null };
}

function decideByElement(job: SettledJob, { list, bytes, meaning }: Element, ended: EndedPack): Decided {
  const { pack, upstream, keptBytes, context } = ended;
  const answered = ended.result as Extract<SettledCall, { kind: 'answered' }>;
  const element = elementAnswer(answered.answer, bytes, keptBytes);
  // The result is that of the pack's key, so it also ends the doubt about an earlier call with this key.
  const cleared = { ...job, outcomeUnknown: false, firstSentAgeMs: null, lastServerError: null };
  const usual = decideSettlement(cleared, withListRules(upstream, list), { ...answered, answer: element }, context);
  const isNotApplied = usual.outcome === 'error' || usual.outcome === 'throttled';
  return {
    ...usual,
    ...(isNotApplied && { code: 'not_applied', effect: 'none' }),
    ...(meaning === 'split' && pack.jobs.length > 1 && asSplit(usual, pack.jobs.length)),
    // `rule` must be an index into the upstream's rules, but a rule of the list has decided.
    rule: null,
    isExplained: (usual.rule ?? Infinity) < (list.rules?.length ?? 0),
    needsNoSeal: !usual.outcomeUnknown,
    isInDoubt: usual.outcomeUnknown,
    element,
    list: list.list,
  };
}

/**
 * Decides a job without an element of its own. It starts from the decision for an ordinary call, and corrects it by the
 * job's fate (`table.ts`). To *split* is to go again in a pack of half the size. `cap` limits the size of the job's
 * next pack.
 * @param why why the lists leave the job in doubt; undefined: the lists do not decide
 */
function decideByWholeResponse(
  job: SettledJob,
  whole: WholeResponse | null,
  why: string | undefined,
  ended: EndedPack,
): Decided {
  const { pack, upstream, context } = ended;
  const usual = why === undefined ? decideAsCall(job, ended) : decideUnlisted(job, why, ended);
  // A 409 for a sealed pack only says that its earlier call may still be running, so the job waits without spending an
  // attempt. If that wait runs out, a repeatable pack goes on below instead of being held.
  const isConflict = usual.charge === 'none' && usual.effect === 'in_doubt';
  if (whole === null || (isConflict && !(pack.isRepeatable && usual.next.kind === 'held'))) return usual;
  const size = pack.jobs.length;
  const hasOneCall = (job.maxAttempts ?? upstream.retry.max_attempts) === 1;
  // The API only replays a stored error for this key (`isFutile`). A split helps, because the halves get new keys.
  if (usual.isFutile && pack.isRepeatable && usual.next.kind === 'done' && size > 1 && !hasOneCall)
    return { ...asSplit(usual, size, true), needsNoSeal: true };
  const fate = fateOf(whole, { ...pack, splitOn: pack.entry?.split_on ?? [] });
  // `as_the_call`: the response, such as a 429, means the same as for an ordinary call. But if the failed response also
  // reports a success for some job, that may be this one.
  if (fate === 'as_the_call' && whole.reportsSuccess && pack.isRepeatable && usual.outcome !== 'success' && size > 1)
    return { ...usual, outcomeUnknown: true };
  if (fate === 'as_the_call') return usual;
  // A single job cannot split. If it was refused, the next job with its ordering key inherits the cap, and goes alone
  // too.
  if (size === 1) return usual.outcome === 'rejected' ? { ...usual, cap: 1 } : usual;
  // One job may have caused the refusal, and the API may have applied the others. Any later call of these jobs goes
  // alone.
  if (fate === 'refused_in_doubt') {
    const doubt = why === undefined ? inDoubt(job, refusalText(size), ended) : usual;
    return { ...doubt, rule: usual.rule, cap: 1, ...(usual.code === 'replayed' && { code: usual.code }) };
  }
  const mayBeApplied = fate === 'splits_in_doubt' && effectOfError(whole.status) === 'in_doubt';
  if (fate !== 'in_doubt') return { ...asSplit(usual, size, mayBeApplied), needsNoSeal: true };
  // The fate is `in_doubt`, as after a timeout. A repeatable job goes again, and splits instead of spending its last
  // attempt.
  if (!pack.isRepeatable || hasOneCall || usual.next.kind === 'held') return usual;
  // If an outage later gives this attempt back, the last attempt may never come. So a repeated call then splits too.
  if (!attemptsSpent(job, upstream, 1)) return { ...usual, splitsIfExcused: job.calls > 0 };
  const pause = laterOrNow(backoffMs(upstream.retry, job.attemptsUsed + 1, context.random01));
  const next = usual.next.kind === 'done' ? pause : usual.next;
  return { ...usual, next, charge: 'none', cap: halfOf(size), needsNoSeal: true };
}

function decideAsCall(job: SettledJob, ended: EndedPack): Decided {
  const { pack, upstream, result, context } = ended;
  // If each call of the pack has got a 409, none is still running.
  const hasOnlyConflicts = result.kind === 'answered' && result.answer.status === 409 && job.doubtAgeMs == null;
  const usual = decideSettlement(hasOnlyConflicts ? { ...job, outcomeUnknown: false } : job, upstream, result, context);
  if (usual.outcome === 'success') return { ...usual, needsNoSeal: true };
  // After a plain 503, the pack is not sealed, so its jobs would go again under a new key. `mayBeLost` lets them search
  // for their records first.
  const isTurnedAway = usual.effect === 'turned_away' && usual.rule === null;
  if (isTurnedAway && !pack.isRepeatable && !pack.isSealed) return { ...usual, mayBeLost: true };
  const isUnsafe = !pack.isRepeatable && mayActTwice(upstream, { method: 'POST' });
  return isUnsafe && usual.serverError && !usual.outcomeUnknown && effectOfPack(usual, result) === 'in_doubt'
    ? { ...inDoubt(job, usual.error, ended), rule: usual.rule, serverError: true }
    : usual;
}

function decideUnlisted(job: SettledJob, why: string, ended: EndedPack): Decided {
  const { pack, result } = ended;
  // A smaller pack has a shorter response.
  const isTooLong = result.kind === 'answered' && !result.answer.complete && pack.jobs.length > 1;
  const cap = isTooLong ? halfOf(pack.jobs.length) : undefined;
  return { ...inDoubt(job, why, ended), code: 'unlisted', unmet: why, cap };
}

/** A rule can fail a job at a 5xx, but the API may have applied a part of its pack. */
function effectOfPack({ effect, serverError, code }: Settlement, result: SettledCall): Effect {
  return effect === 'refused' && serverError && result.kind === 'answered'
    ? effectOfError(result.answer.status, code === 'of_gateway')
    : effect;
}

/** A repeat with the same key would get the same response, so only a repeatable job is sent again. */
function inDoubt(job: SettledJob, why: string | null, { pack, upstream, context }: EndedPack): Decided {
  const careful: Upstream = pack.isRepeatable ? upstream : { ...upstream, on_unknown: 'hold' };
  return { ...decideDoubt(job, careful, context, why), isInDoubt: true };
}

/**
 * Adds whether the job's next call must repeat this pack, and the other facts about the pack that are stored.
 * @param job as it was claimed
 */
function withSeal(job: SettledJob, decided: Decided, ended: EndedPack): JobDecision {
  const { pack, upstream } = ended;
  const { needsNoSeal, isInDoubt, splitsIfExcused, cap, list, ...settlement } = decided;
  const isSealed = upstream.idempotency_header !== null && !decided.asksFirst && isSealedAfter(decided, ended);
  // An earlier pack or a person's retry may have left a doubt, which this pack's key cannot end.
  const hasOldDoubt = job.outcomeUnknown && settlement.outcome !== 'success' && !(pack.isSealed && needsNoSeal);
  return {
    ...settlement,
    outcomeUnknown: settlement.outcomeUnknown || hasOldDoubt || (isSealed && !pack.isRepeatable),
    inPack: {
      size: pack.jobs.length,
      maxAttempts: job.maxAttempts,
      isRepeatable: pack.isRepeatable,
      isSealed,
      wasSealed: pack.isSealed,
      isInDoubt,
      splitsIfExcused,
      cap,
      list,
    },
  };
}

/** Whether a job that the API may have applied has run out of attempts or time. */
function givesUpInDoubt(decided: Decided, ended: EndedPack): boolean {
  const { next, outcome } = decided;
  const givesUp = next.kind === 'done' && next.state === 'failed' && outcome !== 'rejected';
  return givesUp && !ended.pack.isRepeatable && isSealedAfter(decided, ended);
}

function isSealedAfter(decided: Decided, { pack, upstream, result }: EndedPack): boolean {
  if (decided.needsNoSeal || (decided.isFutile && pack.isRepeatable)) return false;
  if (decided.code === 'still_running') return true;
  if (effectOfPack(decided, result) !== 'in_doubt') return pack.isSealed;
  // A repeatable pack is not sealed if the same key would only get the same response again, or if a job is at its last
  // attempt.
  return !pack.isRepeatable || !(decided.isInDoubt || pack.jobs.some((job) => attemptsSpent(job, upstream, 1)));
}

/**
 * The outcome of the call as a whole. If the lists have decided (`hasResults`), the call is a success, unless an
 * element was throttled or all jobs are in doubt. Otherwise, it is the outcome of the first job.
 */
function decideCall(jobs: readonly JobDecision[], hasResults: boolean, ended: EndedPack): Settlement {
  const { pack, upstream, result, context } = ended;
  const leader = asOrdinaryJob(pack.jobs[0]!, pack);
  const { inPack, element: _, isExplained: __, ...first } = jobs[0]!;
  if (!hasResults) {
    if (inPack.cap === undefined) return first;
    // The pack shrinks, so its jobs' outcomes hide the error. The call must still show it if it stops the calls or
    // suggests an outage. A 500 is the exception, because the split then only searches for one bad job.
    const usual = decideSettlement(leader, upstream, result, context);
    const looksForJob = result.kind === 'answered' && result.answer.status === 500;
    return usual.next.kind === 'stopped' || (pack.isRepeatable && usual.effect === 'in_doubt' && !looksForJob)
      ? usual
      : { ...usual, next: first.next };
  }
  if (jobs.every(({ outcome, element }) => outcome === 'unknown' && element === undefined)) return first;
  const accepted = succeeded(null, null);
  const throttles = jobs.flatMap(({ throttle }) => throttle ?? []);
  if (throttles.length === 0) return accepted;
  const throttle = throttles.reduce((one, other) => ((other.delayMs ?? 0) > (one.delayMs ?? 0) ? other : one));
  const refusal = { outcome: 'throttled', charge: 'throttle', answeredWithoutThrottle: false } as const;
  return { ...accepted, ...refusal, throttle, next: { kind: 'ready' } };
}
