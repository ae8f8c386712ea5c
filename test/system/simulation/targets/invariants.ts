/** Checks the starts of calls and the ends of jobs. `waits.ts` checks what happens in between. */
import { Violation } from '../invariants.ts';
import type { Call, History, Job } from './history.ts';
import { isAt, isFailure, isThrottle, type Reply } from './scenario.ts';

/** A plain 500 or a timeout may be the job's own if a call succeeds that was admitted so long before it. */
const successLeadMs = 250;
/** Failures that last for less than this time are not yet an outage. */
const blipMs = 900;

export function checkStart(history: History, { job, admittedMs }: Call): void {
  if (job.end !== undefined || [...history.running].some((call) => call.job === job)) {
    throw new Violation('only runnable jobs start', job.name);
  }
  if (job.of.once && history.callsOf(job).some(mayHaveTakenEffect)) throw new Violation('sent at most once', job.name);
  for (const call of history.ended) {
    if (call.retryAfterS === undefined || admittedMs >= call.endedMs + call.retryAfterS * 1000) continue;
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
  const { troubles, definition } = history.scenario;
  const lost: Job[] = [];
  for (const job of history.jobs) {
    const calls = history.callsOf(job);
    const hasSucceeded = calls.some(({ status }) => status === 200);
    if (hasSucceeded !== (job.end?.state === 'succeeded'))
      throw new Violation('right end', `${job.name} is ${job.end?.state}`);
    if (hasSucceeded || job.of.bad !== undefined) continue;
    const last = calls.at(-1);
    // A 503 may have counted as a throttle.
    const throttles = calls.filter((call) => isThrottle(call) || call.status === 503).length;
    if (last !== undefined && isThrottle(last) && throttles > definition.retry.max_throttles) continue;
    // Two troubles of the credentials have met the same job, and another job has succeeded between them.
    if (last?.cause === 'old token' && history.isToBlame(last, ({ status }) => status === 401)) continue;
    if (last?.cause === 'outage') lost.push(job);
    else if (last?.cause !== 'lock') throw new Violation('right end', `${job.name} is ${job.end?.state}`);
  }
  const counted = lost.filter((job) => isProtected(history, job));
  for (const job of counted) {
    const ofTarget = counted
      .filter(({ target }) => target === job.target)
      .sort((one, other) => one.end!.atMs - other.end!.atMs);
    const failed = ofTarget.filter((each, nth) => nth === 0 || !mayBeBad(history, each, ofTarget[0]!));
    const { target, origin } = job;
    if (failed.length > troubles.filter((each) => each.kind === 'outage' && isAt(each, { target, origin })).length) {
      throw new Violation('an outage fails one job', failed.map(({ name }) => name).join(' and '));
    }
  }
}

/** Whether an outage must not use up the attempts of this job, unless it is the first. */
function isProtected(history: History, job: Job): boolean {
  const last = history.callsOf(job).at(-1)!;
  const first = history.ended.find((call) => call.job.origin === job.origin && isFailure(call))!;
  if (job.of.once || last.writtenMs - first.admittedMs >= history.scenario.definition.outage.max_s * 1000) return false;
  return !history.isToBlame(last, isFailure, isAmbiguous(last) ? successLeadMs : 0);
}

/** Whether a job that has failed after `first` looks like a second bad job, because too few have failed for an outage. */
function mayBeBad(history: History, job: Job, first: Job): boolean {
  const failures = history.callsOf(job).filter(isFailure);
  const sinceMs = failures[0]!.admittedMs;
  const failedTogether = sinceMs <= first.end!.atMs;
  if (failures.some(isAmbiguous)) return failedTogether || history.isFifo(job);
  return failedTogether && job.end!.atMs - sinceMs < blipMs;
}

function isAmbiguous({ status }: Reply): boolean {
  return status === 500 || status === 'timeout';
}

function mayHaveTakenEffect(reply: Reply): boolean {
  return !isThrottle(reply) && reply.status !== 401 && reply.status !== 'no connection';
}
