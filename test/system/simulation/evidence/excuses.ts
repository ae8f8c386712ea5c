/** The doubles that the guarantees list or that a person has asked for, and the holds for which no evidence was to be had. */
import { type ApiRecord, isPollOf, isSameStore, type Operation, type Request } from './api.ts';
import type { Deed, View } from './person.ts';
import {
  callsOf,
  deedsOf,
  effectsOf,
  hasLookup,
  hasMoved,
  isKnown,
  isPacked,
  isRepeatable,
  lossDuring,
  operationsOf,
  type Run,
  searchesOf,
} from './run.ts';
import { isOrder, referenceOf, settingAt } from './scenario.ts';

/**
 * The guarantees list this: without a lookup that decides, Sluice believes a 503 or a status in `retry_statuses`.
 * With idempotency keys, it believes only a 503, and only until a 409 shows that the call runs.
 */
export function isHidden(run: Run, job: number, call: Request, atS = Number.POSITIVE_INFINITY): boolean {
  const { upstream, lookups, api } = run.scenario;
  const { reply, applies } = call.fault ?? {};
  if (!upstream.retry_statuses?.includes(Number(reply)) && !(reply === 503 && applies === 'all')) return false;
  const showsCall = (each: Request) =>
    each.fault?.cause === 'running call' && each.key === call.key && each.endS < atS && !lossDuring(run, each);
  if (api.keyTtlS && !isPacked(run, job)) return reply === 503 && !run.log.some(showsCall);
  if (!hasLookup(run, job, call.atS) || isRepeatable(run, job)) return true;
  const isMissed = searchesOf(run, job, call.atS).some(({ shows }) => shows === 'nothing' || shows === 'unclear');
  return lookups!.absentAfterS === undefined && isMissed;
}

/** The person has seen the doubt and named the job, and no operation, key or lookup could have prevented the second call. */
export function isAskedFor(run: Run, { job, call }: ApiRecord, second: Request): boolean {
  const { api, jobs, lookups, packs } = run.scenario;
  // The manual says that the replacement of a rejected or repeatable job is sent.
  const isWarned = ({ seen, isNamed }: Deed) => isNamed && seen.reason === 'rejected_by_upstream';
  const isUpsert = packs?.repeatable && isOrder(jobs[job]!);
  if (deedsOf(run, job, 'replace').some((deed) => isUpsert || isWarned(deed))) return true;
  const retry = deedsOf(run, job, 'retry').findLast(
    ({ seen, isNamed }) => isNamed && seen.in_doubt && seen.atS > call.atS && seen.atS < second.endS,
  );
  if (retry === undefined) return false;
  const { atS } = retry.seen;
  if (!isSameStore(call, second) || hasMoved(run, atS, atS)) return true;
  const operation = operationsOf(run, job).find((each) => each.call === call);
  const isOwn = !deedsOf(run, job, 'replace').some(({ seen }) => seen.atS > call.atS && seen.atS < atS);
  if (isOwn && operation && isKnown(run, operation) && !settingAt(run.scenario, atS).wrongGet) return false;
  // A person who retries an ended job while the API knows its key relies on that key.
  const reliesAtS = retry.seen.state === 'held' ? second.atS : atS;
  if (isOwn && !isPacked(run, job) && reliesAtS < call.atS + (api.keyTtlS ?? 0)) return false;
  const provesNothing = ({ shows }: Request) =>
    shows === 'unclear' || (shows === 'nothing' && lookups!.absentAfterS === undefined);
  // An edit or a search can follow at the very time of the retry.
  const beforeS = atS - 0.001;
  return !hasLookup(run, job, beforeS) || searchesOf(run, job, beforeS, second.atS).some(provesNothing);
}

/** Whether the API and the definition have left the job's effect open. */
export function mayNeedPerson(run: Run, { job, atS, reason }: View): boolean {
  const { jobs, api, lostLeases, on5xx } = run.scenario;
  if (reason === 'replaced_outcome_unknown') return deedsOf(run, job, 'replace').some(({ seen }) => seen.in_doubt);
  const calls = callsOf(run, job).filter((each) => each.atS <= atS);
  const call = calls.at(-1);
  if (hasMoved(run, calls[0]?.atS ?? 0, atS)) return true;
  // A worker can lose its lease between the claim and the call.
  if (call === undefined) return lostLeases !== undefined && !canLookUp(run, job, 0);
  if (on5xx === 'hold' && Number(call.fault?.reply ?? (jobs[job]!.flaw && api.refusal)) >= 500) return true;
  if (call.fault?.reply === 202 || calls.some((each) => settingAt(run.scenario, each.atS).wrongGet)) return true;
  const operation = operationsOf(run, job).findLast((each) => each.call.atS <= atS);
  const verdict = operation && isOperationOpen(run, operation, call, atS);
  if (verdict !== undefined) return verdict;
  const hasBadNeighbour = calls.some((each) => each.jobs.length > 1 && each.jobs.some((other) => jobs[other]!.flaw));
  const isAmbiguous =
    (jobs[job]!.flaw && api.refusal === 500) || (api.reorders && run.scenario.packs?.matchesBy === 'echo');
  if (!lostLeases && !calls.some(({ fault }) => fault) && !hasBadNeighbour && !isAmbiguous) return false;
  if (canLookUp(run, job, call.atS)) return false;
  // An expiry forbids the repeat that would have ended the doubt.
  if (jobs[job]!.expiresAfterS !== undefined) return true;
  // So does the cancel of its batch during the call, after which the job only searches.
  if (deedsOf(run, job, 'cancel').some(({ by, seen }) => by === 'batch' && seen.state === 'running')) return true;
  if (isRepeatable(run, job)) return jobs[job]!.flaw !== undefined;
  if (api.keyTtlS) return isPacked(run, job) || api.keyTtlS < 3600 || jobs[job]!.flaw !== undefined;
  return true;
}

/** undefined: no poll has followed the call, or a lookup may have. */
function isOperationOpen(run: Run, operation: Operation, call: Request, atS: number): boolean | undefined {
  const { follow, upstream } = run.scenario;
  const poll = run.log.findLast((each) => isPollOf(operation, each) && each.atS <= atS);
  if (poll === undefined || poll.atS < call.atS) return undefined;
  const isRefused = poll.fault && ![403, 404, 'page'].includes(poll.fault.reply);
  const forS = Math.max(follow!.for_s, isRefused ? (upstream.retry.for_s ?? 0) : 0);
  if (poll.fault || lossDuring(run, poll) || poll.atS < operation.endS || poll.atS >= operation.forgottenS)
    return atS > operation.call.atS + forS;
  // An erased job takes its key with it, so a result could belong to any job.
  return operation.call.jobs.some((job) => deedsOf(run, job, 'erase').length > 0) || undefined;
}

/** Whether a lookup after this time must decide the job. */
function canLookUp(run: Run, job: number, atS: number): boolean {
  const { api, lookups } = run.scenario;
  if (!hasLookup(run, job, atS) || !isSearchSound(run)) return false;
  if (run.records.some((each) => each.job === job && each.status === 'failed') && callsOf(run, job).length > 1)
    return false;
  if (effectsOf(run, job).length > 1) return false;
  const isRouted = api.search === 'path' && !referenceOf(run.scenario, job).includes('/');
  const isComplete =
    api.search === 'exact' || api.search === 'single' || isRouted || (api.search === 'paged' && job % 2 === 1);
  const isShownAtOnce = effectsOf(run, job).some(
    (each) => each.call.atS <= atS && each.atS + (api.searchLagS ?? 0) <= each.call.endS,
  );
  return isShownAtOnce ? isComplete || api.search === 'fuzzy' : isComplete && lookups!.absentAfterS !== undefined;
}

/** Without `for_s`, an outage can use up the searches. */
function isSearchSound({ scenario: { api, upstream } }: Run): boolean {
  return api.outage === undefined || upstream.retry.for_s !== undefined;
}
