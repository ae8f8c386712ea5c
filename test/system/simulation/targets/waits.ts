/**
 * Adds up the time for which a good job waits without a reason. It watches the jobs that have no trouble of their own: their
 * target, their lane and their credentials have had none, or only that of one bad job.
 */
import { Violation } from '../invariants.ts';
import type { Worker } from '../worker.ts';
import type { EndedCall, History, Job } from './history.ts';
import { isFailure, isThrottle } from './scenario.ts';

/** For token requests, and for claims that are told to look again. Half of the shortest Retry-After. */
const slackMs = 500;
/** In an outage of its host, a target that has not failed may probe once a second. */
const hostProbeMs = 1000;
/** A sliding window of a second keeps a margin. */
const windowMs = 1200;

export class Waits {
  readonly #history: History;
  readonly #waitedMs = new Map<Job, number>();
  /** Since when a job could have been the probe. */
  readonly #firstInLineMs = new Map<Job, number>();

  constructor(history: History) {
    this.#history = history;
  }

  /** Nothing happens between these times. */
  rest(workers: readonly Worker[], fromMs: number, untilMs: number): void {
    const history = this.#history;
    // A worker keeps some slots for other groups.
    const hasSlot = workers.some(({ held, slots }) => held.size < slots / 2);
    for (const job of history.jobs) {
      if (!this.#isRunnable(job)) {
        this.#firstInLineMs.delete(job);
        continue;
      }
      if (!this.#firstInLineMs.has(job)) this.#firstInLineMs.set(job, fromMs);
      const troubles = history.ended.filter((call) => this.#concerns(call, job));
      const isOfOneBadJob = troubles.every((call) => call.cause === 'bad job' && call.job === troubles[0]!.job);
      if (!hasSlot || !isOfOneBadJob || history.failedFetches.has(job.credentials)) continue;
      if (this.#mayWaitForQuota(job, fromMs)) continue;
      // A job that was refused itself looks like a second bad one, and those get one token a minute.
      if (troubles[0]?.status === 401 && history.callsOf(job).at(-1)?.cause === 'old token') continue;
      const hostMayBeDown = this.#hostMayBeDown(job);
      // After a pause, calls return one by one.
      const mayRamp = ({ job: other }: { job: Job }) =>
        (troubles.length > 0 && history.coolDownTogether(job, other)) || (hostMayBeDown && other.origin === job.origin);
      if ([...history.running].some(mayRamp)) continue;
      const freeMs = Math.max(fromMs, this.#limitsOpenMs(job), ...troubles.map((call) => this.#pauseEndsMs(call, job)));
      const waitedMs = (this.#waitedMs.get(job) ?? 0) + Math.max(0, untilMs - freeMs);
      this.#waitedMs.set(job, waitedMs);
      if (waitedMs <= slackMs + (hostMayBeDown ? hostProbeMs * this.#targetsAt(job.origin) : 0)) continue;
      const detail = `${job.name} has waited ${Math.round(waitedMs)} ms for no reason at ${untilMs} ms`;
      throw new Violation(troubles.length === 0 ? 'targets are separate' : 'a bad job stops no other', detail);
    }
  }

  #isRunnable(job: Job): boolean {
    const history = this.#history;
    const isFifo = history.isFifo(job);
    if (job.end !== undefined || job.of.bad !== undefined) return false;
    if ([...history.running].some((call) => call.job === job || (isFifo && call.job.lane === job.lane))) return false;
    // The job after a refused one tries in its place.
    const isInLine = (each: Job) => each.end === undefined && history.callsOf(each).at(-1)?.status !== 401;
    return !isFifo || history.jobs.find((each) => each === job || (each.lane === job.lane && isInLine(each))) === job;
  }

  /** Whether this answer may delay the job. A token that has ended is simply replaced. */
  #concerns(call: EndedCall, job: Job): boolean {
    if (call.cause === undefined || call.cause === 'old token') return false;
    return call.status === 401 ? call.job.lane === job.lane : this.#history.coolDownTogether(call.job, job);
  }

  /** The first call to an upstream or after a reset asks alone, and a quota that is used up holds until its reset. */
  #mayWaitForQuota(job: Job, nowMs: number): boolean {
    const { scenario, ended, running } = this.#history;
    if (scenario.definition.rate_headers === undefined) return false;
    const reports = ended.filter((call) => call.quota !== undefined && call.job.target === job.target);
    if (reports.some(({ quota, writtenMs }) => quota!.left === 0 && nowMs < writtenMs + quota!.resetS * 1000))
      return true;
    const isAtHost = ({ job: other }: { job: Job }) =>
      other.origin === job.origin && other.of.upstream === job.of.upstream;
    const isKnown = ended.some((call) => isAtHost(call) && call.status === 200);
    return [...running].some(
      (call) => (reports.length > 0 && call.job.target === job.target) || (!isKnown && isAtHost(call)),
    );
  }

  /** Several targets with the job's origin have failed. */
  #hostMayBeDown({ origin, of }: Job): boolean {
    const failed = this.#history.ended.filter(
      (call) => isFailure(call) && call.job.origin === origin && call.job.of.upstream === of.upstream,
    );
    return new Set(failed.map(({ job }) => job.target)).size > 1;
  }

  #targetsAt(origin: string): number {
    return new Set(this.#history.jobs.filter((job) => job.origin === origin).map(({ target }) => target)).size;
  }

  /** From when on the limits, and the even spread of the upstream, surely have room for the job. */
  #limitsOpenMs(job: Job): number {
    const history = this.#history;
    const { limits, definition } = history.scenario;
    const calls = [...history.ended, ...history.running].sort((one, other) => other.admittedMs - one.admittedMs);
    const opensMs = Object.values(limits).map((limit) => {
      if (limit.limit === null) return 0;
      const counted = calls.filter((call) => history.commonLimits(call.job, job).includes(limit));
      const spreadMs = definition.pace === 'even' ? (calls[0]?.admittedMs ?? 0) + windowMs / limit.limit : 0;
      return Math.max(spreadMs, (counted[limit.limit - 1]?.admittedMs ?? -windowMs) + windowMs);
    });
    return Math.max(0, ...opensMs);
  }

  /** Without Retry-After, a bad job's later throttles cause a pause only if no job of its target could have shown who is to blame. */
  #pauseEndsMs(call: EndedCall, waiting: Job): number {
    const history = this.#history;
    if (call.retryAfterS !== undefined) return call.writtenMs + call.retryAfterS * 1000;
    if (!isThrottle(call) || history.isToBlame(call, isThrottle)) return 0;
    const nth = history.callsOf(call.job).indexOf(call);
    if (nth > 0 && waiting.target === call.job.target && this.#firstInLineMs.get(waiting)! < call.admittedMs) return 0;
    // Without Retry-After, the pause doubles from 250 ms, and has a jitter of up to half its length.
    return call.writtenMs + 375 * 2 ** nth;
  }
}
