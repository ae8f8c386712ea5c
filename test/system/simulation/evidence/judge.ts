/** Compares what the users have read with the API's records and its log. */
import { type ApiRecord, isPollOf, type Request } from './api.ts';
import { isAskedFor, isHidden, mayNeedPerson } from './excuses.ts';
import { checkKeys } from './judge-keys.ts';
import { badEnds } from './person.ts';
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
  resultsOf,
  searchesOf,
  secondsOf,
} from './run.ts';
import { type Limit, nameOf } from './scenario.ts';

/** A record is current if it waits for the running call, one call of a bad record, and its own. */
const maxLagInCalls = 3;
const tooManyPolls = 50;

export function findComplaints(run: Run): string[] {
  if (run.error) return [run.error];
  const checks = [checkDoubles, checkSuccess, checkDoubt, checkEnd, checkOrder, checkKeys, checkPolls, checkErasure];
  const ofJobs = run.scenario.jobs.flatMap((_, job) =>
    checks.flatMap((check) => [...check(run, job)]).map((text) => `job ${job} ${text}`),
  );
  return [...new Set([...ofJobs, ...checkTraffic(run)])];
}

function* checkDoubles(run: Run, job: number) {
  const effects = effectsOf(run, job);
  const isExcused = (nth: number) =>
    isHidden(run, job, effects[nth]!.call) || isAskedFor(run, effects[nth]!, effects[nth + 1]!.call);
  if (!isRepeatable(run, job) && effects.slice(1).some((_, nth) => !isExcused(nth)))
    yield `exists ${effects.length} times`;
  // Also for a value, and under an idempotency key, where the records would not show the repeat.
  for (const { call, endS } of operationsOf(run, job).filter((each) => isKnown(run, each))) {
    const next = callsOf(run, job).find(({ atS }) => atS > call.atS);
    if (next && next.atS < endS && !isAskedFor(run, { job, call, atS: endS, status: 'done' }, next))
      yield 'is sent again while its operation runs';
  }
}

function* checkSuccess(run: Run, job: number) {
  const { jobs, packs, lookups } = run.scenario;
  const { state, atS, body, evidence, suspect, erased_at } = resultsOf(run, job).at(-1) ?? {};
  const answered = body?.results?.length === 1 && state === 'succeeded' ? body.results[0] : body;
  if ((answered?.job ?? job) !== job) yield 'has the answer of another job';
  if (state !== 'succeeded' || jobs[job]!.flaw === 'exists') return;
  const effects = effectsOf(run, job);
  // Without rules, a lookup can only mark a failed record as suspect.
  if (evidence === 'reconciled' && !lookups?.hasRules && (erased_at || (suspect && body?.status === 'failed'))) return;
  if (effects.length === 0) yield 'has succeeded without its effect';
  else if (effects.every((each) => atS! < each.atS)) yield 'has succeeded before its effect';
  const isUnlisted = isPacked(run, job) && /^errors|nothing/.test(packs!.matchesBy);
  const isShort = callsOf(run, job).at(-1)?.fault?.reply === 'short';
  const needsAnswer = evidence === 'reconciled' || (evidence === 'response' && !isUnlisted && !isShort);
  if (needsAnswer && !erased_at && answered?.job === undefined) yield 'lacks its answer';
}

function* checkDoubt(run: Run, job: number) {
  const views = [...resultsOf(run, job), ...deedsOf(run, job, 'retry').map(({ seen }) => seen), run.shown[job]!];
  for (const { state, in_doubt, atS } of views) {
    const exists = effectsOf(run, job).some(({ call }) => call.endS <= atS && !isHidden(run, job, call, atS));
    if (exists && !in_doubt && [...badEnds, 'held'].includes(state)) yield `is ${state} and not in doubt, but exists`;
  }
  // A person who ends a job gives up its lookup. The cancel of a batch during the call does not.
  const { state, in_doubt } = run.shown[job]!;
  const call = callsOf(run, job).at(-1);
  if (call === undefined || !in_doubt || !badEnds.includes(state) || searchesOf(run, job, call.atS).length > 0) return;
  const isGivenUp = deedsOf(run, job, 'cancel', 'erase', 'replace').some(
    ({ by, seen }) => seen.atS >= call.atS && !(by === 'batch' && seen.state === 'running'),
  );
  const needsLookup = hasLookup(run, job, call.atS) && !isRepeatable(run, job) && !run.scenario.api.keyTtlS;
  const isStopped =
    run.log.some(({ fault }) => fault?.reply === 401) || hasMoved(run, call.atS, Number.POSITIVE_INFINITY);
  if (needsLookup && call.fault?.applies && !isGivenUp && !isStopped) yield `is ${state} in doubt without a lookup`;
}

function* checkEnd(run: Run, job: number) {
  const { jobs, limits, currentFromS } = run.scenario;
  const { flaw, expiresAfterS, atS } = jobs[job]!;
  const { state, reason } = run.shown[job]!;
  const results = resultsOf(run, job);
  const mayBeCancelled = deedsOf(run, job, 'cancel', 'erase').length > 0 || reason === 'superseded';
  if (!['succeeded', 'failed', mayBeCancelled && 'cancelled', expiresAfterS && 'expired'].includes(state))
    yield `is ${state} at the end`;
  else if (results.at(-1)?.state !== state) yield 'lacks its last result';
  if (results.some((each) => each.state === 'failed') && !mayFail(run, job)) yield 'is good, but has failed';
  for (const hold of results.filter((each) => each.state === 'held')) {
    if (!mayNeedPerson(run, hold)) yield `has waited for a person with ${hold.reason}`;
  }
  if (flaw || currentFromS === undefined) return;
  const dueS = Math.max(currentFromS, atS + maxLagInCalls * limits![0]!.per);
  if (!effectsOf(run, job).some((each) => each.atS <= dueS)) yield 'is stored late';
}

/** The jobs of a call share its bad luck: a 403 that names no cause, and the attempts that its faults spend. */
function mayFail(run: Run, job: number): boolean {
  const { jobs, api, packs, upstream, lostLeases } = run.scenario;
  const calls = callsOf(run, job);
  if (jobs[job]!.flaw === 'invalid' || run.records.some((each) => each.job === job && each.status === 'failed'))
    return true;
  if (calls.some(({ fault }) => fault?.cause === 'stored error')) return true;
  // Its own second 401 fails a job if another job has succeeded in between.
  const ownFaults = calls.flatMap((call) => call.jobs.flatMap((each) => jobs[each]!.faults ?? []));
  if (calls.some(({ fault }) => fault && ownFaults.includes(fault) && (fault.reply === 401 || fault.reply === 403)))
    return true;
  const hasBadNeighbour = calls.some((call) => call.jobs.some((each) => jobs[each]!.flaw));
  if (hasBadNeighbour && api.bulk === 'all or nothing' && api.refusal === 403 && !packs?.split_on) return true;
  if ((upstream.retry.for_s ?? 0) > (api.outage?.forS ?? 0) && !api.slow) return false;
  const isInheritor = jobs[job]!.kind === 'value' && run.log.some(({ fault }) => fault);
  const isBusy = calls.some((call) => call.jobs.some((each) => jobs[each]!.flaw === 'busy'));
  return (
    isBusy ||
    isInheritor ||
    lostLeases !== undefined ||
    calls.some(({ fault }) => fault) ||
    (hasBadNeighbour && api.refusal === 500)
  );
}

function* checkOrder(run: Run, job: number) {
  const { jobs, api, isFifo, follow } = run.scenario;
  const { shop, orderingKey } = jobs[job]!;
  // In a FIFO lane, a job that has ended loses its place.
  const hasLostPlace =
    deedsOf(run, job, 'replace').length > 0 || deedsOf(run, job, 'retry').some(({ seen }) => seen.state !== 'held');
  if (isFifo ? hasLostPlace : !orderingKey) return;
  const isLater = (other: number) =>
    other > job && jobs[other]!.shop === shop && jobs[other]!.orderingKey === orderingKey;
  const later = run.records.find(
    (each) => isLater(each.job) && each.status === 'done' && !isHidden(run, each.job, each.call),
  );
  if (later === undefined) return;
  const nextS = later.call.atS;
  if (effectsOf(run, job).some(({ call }) => run.log.indexOf(call) >= run.log.indexOf(later.call)))
    yield 'arrived after a later job';
  const isGivenUp = deedsOf(run, job, 'cancel', 'erase').some(({ seen }) => seen.atS <= nextS);
  const endings = resultsOf(run, job).filter(({ state, atS }) => badEnds.includes(state) && atS <= nextS + 0.001);
  // With idempotency keys, a repeat would have shown that the call still runs.
  const isLate = ({ call, atS }: ApiRecord) => call.atS < nextS && atS > later.atS && !isHidden(run, job, call, nextS);
  const mayRepeat = api.keyTtlS && api.lateS && !isGivenUp && endings.every(({ reason }) => reason === 'superseded');
  if (mayRepeat && effectsOf(run, job).some(isLate)) yield 'took effect after a later job';
  for (const operation of operationsOf(run, job).filter(({ call, endS }) => call.atS <= nextS && nextS < endS)) {
    // After a lost 202, a job may end in doubt, or be superseded.
    const isFollowed =
      isKnown(run, operation) && nextS < operation.call.atS + (follow?.for_s ?? Number.POSITIVE_INFINITY);
    const isWaitedFor =
      isFollowed || !(endings.length > 0 || isRepeatable(run, job) || isHidden(run, job, operation.call));
    if (isWaitedFor && !isGivenUp) yield 'is overtaken while the API works on it';
  }
}

function* checkPolls(run: Run, job: number) {
  const { jobs, follow } = run.scenario;
  const acts = deedsOf(run, job, 'cancel', 'erase', 'retry').filter(({ seen }) => seen.state !== 'running');
  for (const operation of operationsOf(run, job)) {
    const { call, endS } = operation;
    const polls = run.log.filter((each) => isPollOf(operation, each));
    // One more poll reads the end. A person's retry begins the polls anew.
    const count = polls.filter(({ atS }) => atS < Math.min(endS, call.atS + 3600)).length + 1;
    if (count >= tooManyPolls * (1 + acts.length)) yield `costs ${count} polls in an hour`;
    const arrivesS = call.atS + (lossDuring(run, call)?.frozenS ?? Number.NaN);
    const { evidence, atS = 0 } = resultsOf(run, job).at(-1) ?? {};
    const isAwaited =
      !call.fault && callsOf(run, job).at(-1) === call && atS > arrivesS && !hasMoved(run, call.atS, atS);
    if (isAwaited && polls.length === 0 && evidence === 'receipt') yield 'has a late acceptance that is not followed';
    if (!follow || !isKnown(run, operation) || polls.length === 0) continue;
    if (acts.some(({ does, seen }) => does === 'cancel' && seen.atS > call.atS && seen.atS < polls[0]!.atS)) continue;
    const isBefore = (each: Request) => each.atS > call.endS + 2 * follow.every_s && each.atS < polls[0]!.atS;
    const isPeer = (other: number) =>
      jobs[other]!.shop === call.shop && (jobs[other]!.priority ?? 0) <= (jobs[job]!.priority ?? 0);
    const overtakers = run.log.filter(
      (each) => each.kind === 'call' && isBefore(each) && each.jobs.every(isPeer) && !each.fault,
    );
    if (overtakers.length > 2 && !run.scenario.setting?.wrongGet) yield 'has a due poll that waits behind calls';
  }
}

function* checkErasure(run: Run, job: number) {
  if (deedsOf(run, job, 'erase').length === 0) return;
  const { erased_at } = run.shown[job]!;
  if (!erased_at) return yield 'is not erased';
  for (const [other, shown] of run.shown.entries()) {
    if (JSON.stringify([shown, resultsOf(run, other)]).includes(nameOf(job)))
      yield `is erased, but job ${other} quotes it`;
  }
  if (callsOf(run, job).some(({ atS }) => atS > secondsOf(erased_at))) yield 'is sent after its erasure';
}

function* checkTraffic({ scenario, log, operations }: Run) {
  const { jobs, hasHostPerShop, setting, limits = [] } = scenario;
  const requests = log.filter(({ kind, fault }) => kind !== 'token' && fault?.reply !== 'no connection');
  for (const [nth, request] of requests.entries()) {
    const { kind, shop, url } = request;
    const isForeignHost = hasHostPerShop && url.host !== `shop-${shop}.example.test`;
    if (isForeignHost || request.jobs.some((job) => jobs[job]!.shop !== shop))
      yield `a ${kind} has the credentials of another shop`;
    if (kind === 'poll' && !setting?.wrongGet && !operations.some((each) => isPollOf(each, request)))
      yield 'a poll names no operation';
    for (const [at, limit] of limits.entries()) {
      if (!limit.algorithm && exceeds(limit, request, requests.slice(0, nth))) yield `a ${kind} exceeds limit ${at}`;
    }
  }
}

function exceeds(limit: Limit, { shop, atS }: Request, earlier: readonly Request[]): boolean {
  const counted = earlier.filter((each) => !limit.by_partition || each.shop === shop);
  if (counted.filter((each) => each.atS > atS - limit.per).length >= limit.limit) return true;
  return counted.filter(({ endS }) => endS > atS).length >= (limit.max_in_flight ?? Number.POSITIVE_INFINITY);
}
