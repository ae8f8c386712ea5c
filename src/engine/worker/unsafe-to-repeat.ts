/**
 * Decides which jobs a crash can harm. A worker has at most one such job in doubt for each slot: the job keeps its slot until
 * its outcome is written, and its group gets no prefetched jobs. `outcome/settle.ts` decides where such a job goes after a crash.
 */
import type { Upstream } from '../definitions/definitions.ts';
import { attemptsSpent, keyMayBeForgotten, mayActTwice, type SettledJob } from '../outcome/settle.ts';

/** Whether a crash during the next call would hold the job, fail it, or risk its effect twice. */
export function isUnsafeToRepeat(job: SettledJob, upstream: Upstream, leaseSeconds: number): boolean {
  // The call lasts, the lease runs out, and another worker needs some time to take the job.
  const repeatInMs = (job.timeoutMs ?? upstream.timeout_ms) + 2 * leaseSeconds * 1000;
  return (
    mayActTwice(upstream, job.method) ||
    upstream.on_unknown === 'hold' ||
    attemptsSpent(job, upstream, 1) ||
    keyMayBeForgotten({ firstSentAgeMs: job.firstSentAgeMs ?? 0 }, upstream, repeatInMs)
  );
}
