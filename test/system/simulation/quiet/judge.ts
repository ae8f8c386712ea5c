/** Asks what the user asks, from the API's log and the states of the jobs. It knows nothing of outages, attempts or blame. */
import type { JobResult, QuietRun } from './run.ts';
import { hasKeys, type QuietScenario } from './scenario.ts';

/** Empty: each good job was applied once and in its order, and no person was needed. */
export function findComplaints(run: QuietRun): string[] {
  return [...findLosses(run), ...findWrongEffects(run)];
}

/** Without idempotency keys, a job may be held if its outcome is unknown, and the jobs behind it may wait. */
export function findLosses({ scenario, jobs }: QuietRun): string[] {
  const held = hasKeys(scenario) ? [] : jobs.filter(({ state }) => state === 'held');
  const waitsForPerson = (job: JobResult) =>
    held.includes(job) || (job.state === 'waiting' && held.some((other) => isBehind(scenario, job, other)));
  return jobs
    .filter((job) => !job.bad && !['succeeded', 'superseded'].includes(job.state) && !waitsForPerson(job))
    .map(({ event, state, reason, calls }) => `job ${event} is ${state} (${reason}) after ${calls.length} calls`);
}

export function findWrongEffects({ scenario, jobs, log }: QuietRun): string[] {
  const complaints: string[] = [];
  for (const job of jobs) {
    const { event, state, calls, supersede } = job;
    const times = calls.filter(({ isApplied }) => isApplied).length;
    // A call with `supersede` sets a whole value, so a repeat does no harm.
    if ((times > 1 && !supersede) || (times === 0 && state === 'succeeded'))
      complaints.push(`job ${event} was applied ${times} times`);
    if (state === 'superseded' && !jobs.some((later) => later.event > event && later.record === job.record))
      complaints.push(`job ${event} was superseded, but has the newest value`);
  }
  const applied = log.filter(({ isApplied }) => isApplied).map(({ event }) => jobs[event!]!);
  for (const [nth, job] of applied.entries()) {
    const overtaker = applied.slice(0, nth).find((other) => isBehind(scenario, other, job));
    if (overtaker !== undefined) complaints.push(`job ${overtaker.event} was applied before job ${job.event}`);
  }
  return complaints;
}

export function countJobs({ jobs }: QuietRun, state: string): number {
  return jobs.filter((job) => job.state === state).length;
}

export function isBehind({ fifo }: QuietScenario, job: JobResult, other: JobResult): boolean {
  const isSameRecord = job.record !== undefined && job.record === other.record;
  return job.event > other.event && job.account === other.account && (fifo === true || isSameRecord);
}
