/**
 * Asks what bad jobs cost the good ones, and whether the bad ones still get their chances. It reads only the API's log and the
 * ends of the jobs. The measure for a good job is the same story without the bad jobs.
 */
import type { Claims } from '../../../support/claims.ts';
import { findComplaints, isBehind } from './judge.ts';
import { type JobResult, type QuietRun, runQuiet } from './run.ts';
import { hourS, type QuietScenario } from './scenario.ts';

const atOnceS = 5;
const quicklyS = 300;
const shortlyS = 1200;
/** The first pauses of a job are longer than its age. */
const backoffS = 60;

export async function judgePatience(store: Claims, run: QuietRun): Promise<string[]> {
  const delays = findDelays(run, await runQuiet(store, withoutBadJobs(run.scenario)));
  return [...findComplaints(run), ...delays, ...findNeglect(run), ...findStragglers(run)];
}

export function withoutBadJobs(scenario: QuietScenario): QuietScenario {
  return { ...scenario, events: scenario.events.filter(({ bad }) => !bad) };
}

/** A job may wait for a bad job that is before it in its order. @param control the run without the bad jobs */
export function findDelays({ scenario, jobs }: QuietRun, control: QuietRun): string[] {
  return jobs
    .filter(({ bad }) => !bad)
    .flatMap((job, nth) => {
      if (jobs.some((other) => other.bad && isBehind(scenario, job, other))) return [];
      const lateS = appliedAtS(job) - appliedAtS(control.jobs[nth]!);
      return lateS > atOnceS ? [`good job ${job.event} is ${Math.round(lateS)} s late`] : [];
    });
}

/**
 * No bad job waits longer than it has been failing, unless a long quota is scarce. Each is tried until its time is up. A dead
 * endpoint gets only probes.
 */
export function findNeglect(run: QuietRun): string[] {
  const { scenario, jobs } = run;
  const isUp = (job: JobResult) => !scenario.outages.some(({ account = job.account }) => account === job.account);
  return jobs
    .filter((job) => job.bad && isUp(job))
    .flatMap((job) => [...findLongWaits(run, job), ...findWrongEnd(scenario, job)]);
}

/** Jobs of one account that heal together follow the first that succeeds. */
export function findStragglers({ jobs }: QuietRun): string[] {
  const healed = jobs.filter(({ healsAtS }) => healsAtS !== undefined);
  return healed.flatMap((job) => {
    const peers = healed.filter(({ account, healsAtS }) => account === job.account && healsAtS === job.healsAtS);
    const lateS = appliedAtS(job) - Math.min(...peers.map(appliedAtS));
    return lateS > quicklyS ? [`healed job ${job.event} follows the first after ${Math.round(lateS)} s`] : [];
  });
}

function findLongWaits(run: QuietRun, { event, account, calls }: JobResult): string[] {
  return calls.slice(0, -1).flatMap(({ atS }, nth) => {
    const ageS = Math.round(atS - calls[0]!.atS);
    const waitS = Math.round(calls[nth + 1]!.atS - atS);
    if (waitS <= ageS + backoffS || looksDown(run, account, atS, atS + waitS - backoffS)) return [];
    if (isQuotaScarce(run, atS + waitS)) return [];
    return [`bad job ${event} waits ${waitS} s after failing for ${ageS} s`];
  });
}

/** Whether repeats that failed have used a noticeable part of a limit per hour or longer, in the period before this time. */
function isQuotaScarce({ scenario, jobs }: QuietRun, toS: number): boolean {
  const { limit = Infinity, per = 0 } = (scenario.limit ?? {}) as { limit?: number; per?: number };
  const repeats = jobs.flatMap(({ calls }) => calls.slice(1));
  const failed = repeats.filter(({ atS, isApplied }) => !isApplied && atS <= toS && atS > toS - per);
  return per >= hourS && failed.length >= limit / 12;
}

/** While several jobs fail and none succeeds, the API may be down. It is then enough that some job keeps asking. */
function looksDown(
  { scenario, jobs, log }: QuietRun,
  account: number | undefined,
  fromS: number,
  toS: number,
): boolean {
  const hasOwnQuota = scenario.limit?.by_partition === true;
  const calls = log.filter(({ atS, event }) => atS < toS && (!hasOwnQuota || jobs[event!]?.account === account));
  const failures = calls.slice(calls.findLastIndex(({ isApplied }) => isApplied) + 1);
  if (new Set(failures.map(({ event }) => event)).size < 2 || failures[0]!.atS > fromS) return false;
  return failures.every(({ atS }, nth) => atS < fromS || (failures[nth + 1]?.atS ?? toS) - atS < shortlyS);
}

function findWrongEnd({ definition, untilS }: QuietScenario, { event, state, calls }: JobResult): string[] {
  if (state === 'succeeded' || (state === 'waiting' && untilS !== undefined)) return [];
  if (state !== 'failed') return [`bad job ${event} is ${state} after ${calls.length} calls`];
  const upAtS = calls[0]!.atS + (definition.retry as { for_s: number }).for_s;
  const leftS = Math.round(upAtS - calls.at(-1)!.atS);
  return leftS > shortlyS ? [`bad job ${event} has its last call ${leftS} s before its time is up`] : [];
}

function appliedAtS({ calls }: JobResult): number {
  return calls.find(({ isApplied }) => isApplied)?.atS ?? Infinity;
}
