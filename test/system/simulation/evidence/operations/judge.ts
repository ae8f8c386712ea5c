/** Compares what the users have read with the API's operations and its log. It reads no table of Sluice. */
import type { Judged } from '../../service/judge-stories.ts';
import { type Played, play, type Service } from '../../service/story.ts';
import { isPollOf, type LoggedRequest, type Operation, OperationApi } from './api.ts';
import { nameOf, type OperationScenario, storyOf } from './scenario.ts';
import { checkTraffic } from './traffic.ts';
import { actsOf, personOf, readJobs } from './users.ts';

interface Run extends Played, Pick<OperationApi, 'operations' | 'log'> {
  readonly scenario: OperationScenario;
  /** Each job at the end. */
  readonly shown: Awaited<ReturnType<typeof readJobs>>;
}

export async function judgeOperations(service: Service, scenario: OperationScenario): Promise<Judged & Run> {
  const api = new OperationApi(scenario);
  const { operations, log } = api;
  const story = { ...storyOf(scenario), acts: actsOf(service, scenario) };
  const played = await play(service, story, api, personOf(service, scenario, operations));
  const run = { ...played, scenario, operations, log, shown: await readJobs(service, scenario) };
  return { ...run, complaints: findComplaints(run) };
}

export function findComplaints(run: Run): string[] {
  const checks = [checkEffect, checkRepeats, checkAnswer, checkEnd, checkOrder, checkErasure];
  const ofJobs = run.scenario.jobs.flatMap((_, job) =>
    checks.flatMap((check) => [...check(run, job)]).map((text) => `job ${job} ${text}`),
  );
  return [...new Set([...ofJobs, ...checkTraffic(run.scenario, run)])];
}

function* checkEffect(run: Run, job: number) {
  const { state, at } = resultsOf(run, job).at(-1) ?? {};
  const own = run.operations.filter(({ applied }) => applied.includes(job));
  const counted = own.filter((operation) => !isOverruled(run, job, operation));
  if (state === 'failed' && counted.length > 0) yield 'has failed, but exists';
  if (run.scenario.writes === 'create' && counted.length > 1) yield `exists ${own.length} times`;
  if (state !== 'succeeded') return;
  if (own.length === 0) yield 'has succeeded without its effect';
  else if (own.every(({ endS }) => secondsOf(run, at!) < endS)) yield 'has succeeded before its effect';
}

/** Without an address, a key or a lookup, a user's retry of an ordinary call is that user's word that it had no effect. */
function isOverruled(run: Run, job: number, operation: Operation): boolean {
  const { jobs, endpoint, recovery } = run.scenario;
  const { atS, act } = jobs[job]!;
  const isRetried = act?.kind === 'cancel' && operation.atS <= atS + act.afterS;
  return isRetried && endpoint === 'single' && recovery === 'person' && !isKnown(run, operation);
}

/** Also for a value, and under an idempotency key, where the records would not show the repeat. */
function* checkRepeats(run: Run, job: number) {
  const lastS = callsOf(run, job).at(-1)?.atS;
  for (const operation of operationsOf(run, job).filter((each) => isKnown(run, each))) {
    const { atS, endS, applied } = operation;
    const isEarly = callsOf(run, job).some((call) => call.atS > atS && call.atS < endS);
    if (isEarly || (applied.includes(job) && lastS! > atS)) yield 'is sent again after its 202';
  }
}

function* checkAnswer(run: Run, job: number) {
  const { state, body, evidence, erased_at } = resultsOf(run, job).at(-1) ?? {};
  if ((body?.job ?? job) !== job) yield 'has the answer of another job';
  const isListed = /^(single|lists by)/.test(run.scenario.endpoint) || evidence === 'reconciled';
  if (state === 'succeeded' && isListed && evidence !== 'receipt' && !erased_at && body?.job === undefined)
    yield 'lacks its answer';
}

function* checkEnd(run: Run, job: number) {
  const { jobs, upstream, lostLeases } = run.scenario;
  const { flaw, act } = jobs[job]!;
  const { state, reason } = run.shown[job];
  const results = resultsOf(run, job);
  const holds = results.filter((result) => result.state === 'held');
  const mayBeCancelled = act !== undefined || reason === 'superseded' || holds.length >= 3;
  if (!['succeeded', 'failed', mayBeCancelled && 'cancelled'].includes(state)) yield `is ${state} at the end`;
  else if (results.at(-1)?.state !== state) yield 'lacks its last result';
  const isUnlucky = flaw === 'busy' || lostLeases || callsOf(run, job).some(({ fault }) => fault);
  const maySpendAttempts = upstream.retry.for_s === undefined && isUnlucky;
  if (state === 'failed' && flaw !== 'invalid' && !maySpendAttempts) yield 'is good, but has failed';
  for (const hold of holds) {
    if (!mayNeedPerson(run, job, secondsOf(run, hold.at))) yield `has waited for a person with ${hold.reason}`;
  }
}

/** Whether the API and the definition have left the job's effect open at this time. */
function mayNeedPerson(run: Run, job: number, atS: number): boolean {
  const { jobs, endpoint, recovery, follow, upstream, lostLeases } = run.scenario;
  const call = callsOf(run, job).findLast((each) => each.atS <= atS);
  const operation = operationsOf(run, job).findLast((each) => each.atS <= atS);
  if (call?.fault?.reply === 202) return true;
  const poll = operation && run.log.findLast((each) => isPollOf(operation, each) && each.atS <= atS);
  if (poll && poll.atS > call!.atS) {
    const isRefused = poll.fault && ![403, 404, 'page'].includes(poll.fault.reply);
    const forS = Math.max(follow!.for_s, isRefused ? (upstream.retry.for_s ?? 0) : 0);
    if (poll.fault || poll.atS < operation.endS || !operation.report) return atS > operation.atS + forS;
    // The key of an erased job is gone, so its error could belong to any job.
    const isErasedError = (each: number) => jobs[each]!.act?.kind === 'erase' && !operation.applied.includes(each);
    if (endpoint === 'lists errors by key' && operation.jobs.some(isErasedError)) return true;
    const hasFailed = operation.applied.length === 0 && operation.jobs.length > 1;
    if (hasFailed && endpoint === 'all or nothing, undeclared') return true;
    if (!lostLeases) return false;
  }
  const isLost = lostLeases !== undefined || callsOf(run, job).some(({ fault }) => fault);
  // A pack that has lost a job cannot be repeated under its key.
  const isBroken = endpoint !== 'single' && (call?.jobs ?? [...jobs.keys()]).some((each) => jobs[each]!.act);
  return isLost && (recovery === 'person' || (recovery === 'keys' && isBroken));
}

function* checkOrder(run: Run, job: number) {
  const { jobs, isFifo, writes, follow } = run.scenario;
  const { shop, record, act } = jobs[job]!;
  // A cancel gives up the place in a FIFO lane.
  if (isFifo ? act : !record) return;
  const isLater = (other: number) => other > job && jobs[other]!.shop === shop && jobs[other]!.record === record;
  const nextS = run.operations.find((each) => each.jobs.some(isLater))?.atS ?? Number.POSITIVE_INFINITY;
  if (act === undefined || nextS < jobs[job]!.atS + act.afterS) {
    for (const operation of operationsOf(run, job).filter(({ atS, endS }) => atS <= nextS && nextS < endS)) {
      // A newer value waits only for an operation that Sluice can follow.
      const isFollowed = isKnown(run, operation) && nextS < operation.atS + (follow?.for_s ?? 0);
      if (writes === 'create' || isFollowed) yield 'is overtaken while the API works on it';
    }
  }
  const laterS = run.operations.find(({ applied }) => applied.some(isLater))?.atS;
  if (operationsOf(run, job).some(({ atS }) => atS > laterS!)) yield 'arrived after a later job';
}

function* checkErasure(run: Run, job: number) {
  if (run.scenario.jobs[job]!.act?.kind !== 'erase') return;
  const { erased_at } = run.shown[job];
  if (!erased_at) return yield 'is not erased';
  for (const [other, shown] of run.shown.entries()) {
    if (JSON.stringify([shown, resultsOf(run, other)]).includes(nameOf(job)))
      yield `is erased, but job ${other} quotes it`;
  }
  if (callsOf(run, job).some(({ atS }) => atS > secondsOf(run, erased_at))) yield 'is sent after its erasure';
}

/** Whether its first 202 has reached a worker that kept its lease. */
function isKnown({ scenario, log }: Run, { jobs, atS }: Operation): boolean {
  const call = log.find((each) => each.jobs.includes(jobs[0]!) && each.atS === atS)!;
  const lossesS = (scenario.lostLeases ?? []).map(({ request }) => log[request - 1]?.atS);
  return !call.fault && !lossesS.some((lossS) => lossS! >= call.atS && lossS! <= call.endS);
}

const resultsOf = ({ results }: Run, job: number) => results.get(String(job))!;
const operationsOf = ({ operations }: Run, job: number) => operations.filter(({ jobs }) => jobs.includes(job));
const callsOf = ({ log }: Run, job: number): LoggedRequest[] => log.filter(({ jobs }) => jobs.includes(job));
const secondsOf = ({ beginMs }: Run, instant: string) => (Date.parse(instant) - beginMs) / 1000;
