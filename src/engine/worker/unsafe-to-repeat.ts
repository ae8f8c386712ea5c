/**
 * Decides before a call whether a crash of the worker during that call would harm its job.
 *
 * After a crash, Sluice cannot know whether the call took effect. A GET is simply sent again. But a POST without an
 * idempotency key would be held for a person, so it is *unsafe*. The worker limits such jobs to one for each slot: the
 * job keeps its slot until its outcome is written, and no further jobs of its queue and upstream are claimed ahead.
 * `outcome/unknown-outcome.ts` decides where such a job goes after a crash.
 */

import { mayActTwice, repeatRisk } from '../decisions/outcome/doubts/effect.ts';
import { givesUp, overtimePauseMs } from '../decisions/outcome/give-up.ts';
import type { SettledJob } from '../decisions/outcome/settlement.ts';
import type { Upstream } from '../model/definitions/definitions.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';

/** Whether a crash during the next call would hold the job, fail it, or risk its effect twice. */
export function isUnsafeToRepeat(
  job: SettledJob & Pick<ClaimedJob, 'pack'>,
  upstream: Upstream,
  leaseSeconds: number,
): boolean {
  // A pack always counts as unsafe: after a crash, it can at best be repeated unchanged. Keeping its slot also limits
  // how many outcomes wait for their write.
  if (job.pack) return true;
  // When a repeat would start after a crash: the call takes its time, the lease expires, and another worker takes the
  // job.
  const repeatInMs = (job.timeoutMs ?? upstream.timeout_ms) + 2 * leaseSeconds * 1000;
  const pauseMs = overtimePauseMs((job.failingAgeMs ?? 0) + repeatInMs, 1);
  const call = {
    method: job.method,
    supersede: job.supersede === true,
    firstSentAgeMs: job.firstSentAgeMs ?? 0,
  };
  // The job is unsafe if a repeat could act twice, if the job would have no attempt or time left, or if a repeat that
  // late is risky, for example because the API has forgotten the idempotency key.
  return (
    mayActTwice(upstream, job) ||
    givesUp(job, upstream, { spent: 1, nextInMs: repeatInMs + pauseMs, mayHaveActed: true }) ||
    repeatRisk(call, upstream, repeatInMs) !== null
  );
}
