/**
 * Some jobs end without a call: they expire, are cancelled or can never start. The database reports them with a notice to
 * the client that sent the statement (fn.tell_ended in sql/jobs/waiting-jobs.sql). It reports all jobs that become held in the same way.
 */
import type { doneJobs } from './schema.ts';

export interface EndedJobs {
  readonly state: typeof doneJobs.$inferSelect.state;
  readonly reason: string | null;
  /** The number of jobs. */
  readonly jobs: number;
  /** The ids of the first ones. */
  readonly job_ids: readonly string[];
}

export interface Notice {
  readonly message?: string | undefined;
  readonly detail?: string | undefined;
}

/** undefined: the notice is not about ended jobs. */
export function readEndedJobs({ message, detail }: Notice): EndedJobs | undefined {
  return message === 'sluice: jobs ended' && detail !== undefined ? (JSON.parse(detail) as EndedJobs) : undefined;
}

export interface HeldJobs {
  readonly upstream: string;
  readonly jobs: number;
}

/** undefined: the notice is not about held jobs. */
export function readHeldJobs({ message, detail }: Notice): HeldJobs | undefined {
  return message === 'sluice: jobs held' && detail !== undefined ? (JSON.parse(detail) as HeldJobs) : undefined;
}
