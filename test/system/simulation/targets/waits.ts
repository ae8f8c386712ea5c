/**
 * Finds a good job or a live call that waits without a reason. A reason is something that a user could point to: a full limit of
 * the scenario, or a refusal in the API's log. The bounds say what a user would accept, not how Sluice computes its pauses.
 */
import { type Promised, Violation } from '../invariants.ts';
import type { Worker } from '../worker.ts';
import type { Call, EndedCall, History, Job } from './history.ts';
import { isFailure, isThrottle } from './scenario.ts';

/** For token requests, and for claims that are told to look again. Half of the shortest Retry-After. */
const slackMs = 500;
/** After trouble, calls may return one by one, with this time between them. */
const stepMs = 1000;
/** If the API names no time, a pause may last for this time, plus some multiple of the time that the trouble has lasted. */
const firstPauseMs = 400;
const pausePerTrouble = 3;
/** A sliding window keeps a margin. */
const windowMsPerS = 1200;
/** A reason without a known end. */
const open = Number.POSITIVE_INFINITY;

export class Waits {
  readonly #history: History;
  /** Since when a job has been first in line. */
  readonly #inLineMs = new Map<Job, number>();
  /** When its last reason without a known end was over. */
  readonly #freeMs = new Map<Job, number>();
  #watchedUntilMs = 0;
  #resumedMs = 0;

  constructor(history: History) {
    this.#history = history;
  }

  /** Nothing happens between these times. */
  rest(workers: readonly Worker[], fromMs: number, untilMs: number): void {
    // After the fleet has skipped some time, Sluice gets its slack again, unless the fleet skips once more.
    if (fromMs > this.#watchedUntilMs) this.#resumedMs = fromMs;
    this.#watchedUntilMs = untilMs;
    const earliestMs = untilMs > fromMs ? this.#resumedMs : 0;
    // A worker keeps some slots for other groups.
    const hasSlot = workers.some(({ held, slots }) => held.size < slots / 2);
    for (const job of this.#history.jobs) {
      if (!this.#isInLine(job)) this.#inLineMs.delete(job);
      else if (!this.#inLineMs.has(job)) this.#inLineMs.set(job, fromMs);
      const reasonEndsMs = this.#inLineMs.has(job) && (hasSlot || job.of.live) ? this.#reasonEndsMs(job) : open;
      if (reasonEndsMs === open) this.#freeMs.delete(job);
      else if (!this.#freeMs.has(job)) this.#freeMs.set(job, fromMs);
      const sinceMs = Math.max(earliestMs, reasonEndsMs, this.#freeMs.get(job) ?? open);
      if (untilMs <= sinceMs + slackMs) continue;
      throw new Violation(this.#promiseTo(job), `${job.name} waits for no reason from ${sinceMs} to ${untilMs} ms`);
    }
  }

  /** Sluice has refused this live call without asking the API. */
  refused(job: Job, nowMs: number, cause: string): void {
    if (this.#reasonEndsMs(job) < nowMs) throw new Violation('live calls pass', `${job.name} is refused: ${cause}`);
  }

  #isInLine(job: Job): boolean {
    const history = this.#history;
    const isFifo = history.isFifo(job);
    if (job.end !== undefined || job.of.bad !== undefined) return false;
    if ([...history.running].some((call) => call.job === job || (isFifo && call.job.lane === job.lane))) return false;
    return !isFifo || history.jobs.find(({ lane, end }) => lane === job.lane && end === undefined) === job;
  }

  #reasonEndsMs(job: Job): number {
    return Math.max(this.#credentials(job), this.#refusals(job), this.#host(job), this.#quota(job), this.#limits(job));
  }

  #promiseTo(job: Job): Promised {
    if (job.of.live) return 'live calls pass';
    const refusals = this.#history.ended.filter(
      (call) => call.status !== 200 && this.#history.coolDownTogether(call.job, job),
    );
    if (refusals.length === 0) return 'targets are separate';
    return refusals.every(({ cause }) => cause === 'bad job') ? 'a bad job stops no other' : 'calls return';
  }

  /** A 401 may stop a lane of jobs, unless one bad job outside a FIFO lane is the only cause. A token that has ended is simply replaced. */
  #credentials(job: Job): number {
    const { ended, running, failedFetches } = this.#history;
    if (failedFetches.has(job.credentials)) return open;
    if (job.of.live) return 0;
    const refusals = ended.filter((call) => call.status === 401 && !call.job.of.live && call.job.lane === job.lane);
    if (refusals.length === 0) return 0;
    const isTrying = [...running].some((call) => call.job.lane === job.lane);
    const isHarmless =
      refusals.every(({ cause }) => cause === 'old token') ||
      (!this.#history.isFifo(job) &&
        refusals.every((call) => call.cause === 'bad job' && call.job === refusals[0]!.job));
    return isHarmless && !isTrying ? 0 : open;
  }

  #refusals(job: Job): number {
    const history = this.#history;
    const { pace, retry } = history.scenario.definition;
    const isNear = (call: Call) => history.coolDownTogether(call.job, job);
    const all = history.ended.filter((call) => isNear(call) && (isThrottle(call) || isFailure(call)));
    const isOfOneBadJob = all.every((call) => call.cause === 'bad job' && call.job === all[0]!.job);
    // Sluice may have learned a pace, which pace.test.ts judges.
    const forRate = all.filter((call) => isThrottle(call) || call.status === 503);
    if (pace !== 'off' && !isOfOneBadJob && forRate.length > 1) return open;
    // From outside, this job looks like a bad one.
    if (history.callsOf(job).filter(isThrottle).length > 1) return open;
    const refusals = job.of.live ? all.filter(isThrottle) : all;
    if (refusals.length === 0) return 0;
    // A call to an API that has failed may still time out.
    if (refusals.some(isFailure) && [...history.running].some(isNear)) return open;
    const pausesEndMs = refusals.map((call, nth) => {
      if (call.retryAfterS !== undefined) return call.writtenMs + call.retryAfterS * 1000;
      const wasPassedOver = call.job.target === job.target && this.#inLineMs.get(job)! < call.admittedMs;
      // One bad job costs another job one pause at most.
      if (isOfOneBadJob && (isFailure(call) || (nth > 0 && wasPassedOver))) return 0;
      return pauseEndsMs(all[0]!, call) + (call.job === job ? retry.cap_ms : 0);
    });
    const stepsEndMs = [...history.running].filter(isNear).map(({ admittedMs }) => admittedMs + stepMs);
    const answeredMs = history.ended.findLast(isNear)!.writtenMs;
    return Math.max(...pausesEndMs, ...stepsEndMs, answeredMs);
  }

  /** If several targets with the job's origin have failed, its host may be down. The targets then ask it in turn. */
  #host({ origin, of }: Job): number {
    const { ended, running } = this.#history;
    const isAtHost = ({ job }: Call) => job.origin === origin && job.of.upstream === of.upstream;
    const failures = ended.filter((call) => isAtHost(call) && isFailure(call));
    if (of.live || new Set(failures.map(({ job }) => job.target)).size < 2) return 0;
    return [...running].some(isAtHost) ? open : failures.at(-1)!.writtenMs + stepMs;
  }

  /** The first call to an upstream or after a reset asks alone, and a quota that is used up holds until its reset. */
  #quota(job: Job): number {
    const history = this.#history;
    const { scenario, ended, running } = history;
    if (scenario.definition.rate_headers === undefined) return 0;
    const reports = ended.filter((call) => call.quota !== undefined && history.coolDownTogether(call.job, job));
    const isAtHost = ({ job: other }: Call) => other.origin === job.origin && other.of.upstream === job.of.upstream;
    const isKnown = ended.some((call) => isAtHost(call) && call.status === 200);
    const asks = (call: Call) => (reports.length > 0 && call.job.target === job.target) || (!isKnown && isAtHost(call));
    if ([...running].some(asks)) return open;
    return Math.max(
      0,
      ...reports.map(({ quota, writtenMs }) => (quota!.left > 0 ? 0 : writtenMs + quota!.resetS * 1000)),
    );
  }

  /** From when on the limits, and the even spread of the upstream, surely have room for the job. */
  #limits(job: Job): number {
    const history = this.#history;
    const calls = [...history.ended, ...history.running].sort((one, other) => other.admittedMs - one.admittedMs);
    const opensMs = history.commonLimits(job, job).map((limit) => {
      if (limit.limit === null) return 0;
      const windowMs = limit.per * windowMsPerS;
      const counted = calls.filter((call) => history.commonLimits(call.job, job).includes(limit));
      const isEven = history.scenario.definition.pace === 'even';
      const spreadMs = isEven ? (calls[0]?.admittedMs ?? 0) + windowMs / limit.limit : 0;
      return Math.max(spreadMs, (counted[limit.limit - 1]?.admittedMs ?? -windowMs) + windowMs);
    });
    return Math.max(0, ...opensMs);
  }
}

function pauseEndsMs(first: EndedCall, last: EndedCall): number {
  return last.writtenMs + firstPauseMs + pausePerTrouble * (last.writtenMs - first.writtenMs);
}
