/** Checks the starts of calls and the ends of jobs. `waits.ts` checks what happens in between. */
import { Violation } from '../invariants.ts';
import type { Call, History, Job } from './history.ts';
import { isAt, isFailure, isThrottle, type Reply } from './scenario.ts';

export function checkStart(history: History, { job, admittedMs }: Call): void {
  if (job.end !== undefined || [...history.running].some((call) => call.job === job)) {
    throw new Violation('only runnable jobs start', job.name);
  }
  if (job.of.once && history.callsOf(job).some(mayHaveTakenEffect)) throw new Violation('sent at most once', job.name);
  checkRetryAfter(history, job, admittedMs);
}

export function checkRetryAfter(history: History, job: Job, atMs: number): void {
  for (const call of history.ended) {
    if (call.retryAfterS === undefined || atMs >= call.endedMs + call.retryAfterS * 1000) continue;
    if (history.coolDownTogether(call.job, job)) {
      throw new Violation(
        'Retry-After holds',
        `${job.name} starts after ${call.job.name} was throttled at ${call.endedMs} ms`,
      );
    }
  }
}

/** A good job succeeds, unless the API has given it a reason to fail. */
export function checkEnds(history: History): void {
  const lost: Job[] = [];
  for (const job of history.jobs.filter(({ of }) => !of.live)) {
    const calls = history.callsOf(job);
    const hasSucceeded = calls.some(({ status }) => status === 200);
    const wrongEnd = new Violation('right end', `${job.name} is ${job.end?.state}`);
    if (hasSucceeded !== (job.end?.state === 'succeeded')) throw wrongEnd;
    if (hasSucceeded || job.of.bad !== undefined) continue;
    const last = calls.at(-1);
    // A 503 may have counted as a throttle.
    const throttles = calls.filter((call) => isThrottle(call) || call.status === 503).length;
    if (last !== undefined && isThrottle(last) && throttles > history.scenario.definition.retry.max_throttles) continue;
    // Two troubles of the credentials have met the same job.
    if (last?.cause === 'old token' && calls.filter(({ status }) => status === 401).length > 1) continue;
    if (last?.cause === 'outage') lost.push(job);
    else if (last?.cause !== 'lock') throw wrongEnd;
  }
  const promised = lost.filter((job) => isProtected(history, job));
  for (const target of new Set(promised.map((job) => job.target))) {
    checkLosses(
      history,
      promised.filter((job) => job.target === target),
    );
  }
}

/** The manual promises nothing beyond `max_s`, or for one attempt. For a 500 or a timeout, it promises little. */
function isProtected(history: History, job: Job): boolean {
  const calls = history.callsOf(job);
  const first = history.ended.find((call) => call.job.origin === job.origin && isFailure(call))!;
  if (job.of.once || job.end!.atMs - first.admittedMs >= history.scenario.definition.outage.max_s * 1000) return false;
  if (!calls.some(({ status }) => status === 500 || status === 'timeout')) return true;
  return !history.isFifo(job) && wasDownThroughout(history, job, job);
}

/** @param lost the good jobs of one target that have failed in outages */
function checkLosses(history: History, lost: readonly Job[]): void {
  const { troubles, definition } = history.scenario;
  const { target, origin } = lost[0]!;
  const outages = troubles.filter((each) => each.kind === 'outage' && isAt(each, { target, origin }));
  for (const first of lost) {
    const next = lost.find(
      (job) => history.callsOf(job)[0]!.admittedMs > first.end!.atMs && wasDownThroughout(history, first, job),
    );
    if (next !== undefined) throw new Violation('an outage fails one job', `${first.name}, and then ${next.name}`);
  }
  if (lost.length > outages.length * (definition.outage.failures - 1)) {
    throw new Violation('an outage fails no batch', `${lost.length} jobs have failed`);
  }
}

/** Whether the log of the target has no success from the first call of one job to the end of another. */
function wasDownThroughout(history: History, from: Job, to: Job): boolean {
  const fromMs = history.callsOf(from)[0]!.admittedMs;
  return !history.ended.some(
    ({ job, status, writtenMs }) =>
      job.target === to.target && status === 200 && writtenMs >= fromMs && writtenMs <= to.end!.atMs,
  );
}

function mayHaveTakenEffect(reply: Reply): boolean {
  return !isThrottle(reply) && reply.status !== 401 && reply.status !== 'no connection';
}
