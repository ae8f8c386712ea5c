/** All that the problems of the service may know (sql/reports/snapshot.sql). Instants are texts, as PostgreSQL writes them into JSON. */
import type { Difference } from '../../engine/decisions/definitions/difference.ts';
import type { Obstacle, ObstacleOf } from '../../engine/decisions/reports/obstacle.ts';
import type { EndedState } from '../../engine/model/jobs/job.ts';

interface Jobs {
  readonly upstream: string;
  readonly jobs: number;
}

/** Jobs of one tenant, with an example. */
export interface JobGroup extends Jobs {
  readonly tenant: string;
  readonly job_id: string;
  readonly first_at: string;
}

/** Jobs whose last calls ended in the same way. */
export interface EndedJobs extends JobGroup {
  readonly status: number | null;
  readonly message: string | null;
}

/** A group has only overtaken jobs, or none. */
interface MaybeOvertaken {
  readonly is_overtaken: boolean;
}

/** See `fn.live_refusals`. */
export interface LiveRefusals extends Pick<JobGroup, 'upstream' | 'first_at'> {
  readonly calls: number;
  readonly result: string | null;
  readonly reason: string | null;
}

/** Refused lookups and polls have the cure of a stopped lane, but close none, so they are no obstacle. */
export interface RefusedQuestions
  extends Pick<
    ObstacleOf<'stop'>,
    'kind' | 'name' | 'partitions' | 'partition_keys' | 'since' | 'job_id' | 'status' | 'of_account' | 'jobs'
  > {
  readonly tenant: string;
  readonly error: string | null;
}

export interface Snapshot {
  readonly obstacles: readonly Obstacle[];
  /** `ready`: blocked by their ordering keys, and so not in `waiting`. */
  readonly jobs: Readonly<Record<EndedState | 'held' | 'scheduled', number> & { ready?: number }>;
  /** The number of ended jobs is an estimate. */
  readonly sampled: boolean;
  /** Ready jobs. Ages count from `*_since`; null: no such job. */
  readonly waiting: ReadonlyArray<
    Jobs & { queue: string; eligible_since: string | null; throttled_since: string | null }
  >;
  /** Those with the most waiting jobs, the largest first. */
  readonly tenants: ReadonlyArray<{ readonly name: string; readonly ready: number; readonly scheduled: number }>;
  /** See `fn.oldest_unfinished`. */
  readonly oldest: ReadonlyArray<{ readonly upstream: string; readonly since: string }>;
  /** Since when jobs lack worker slots, across short cooldowns. Only a stored snapshot has it. */
  readonly slot_waits?: ReadonlyArray<{ queue: string; upstream: string; since: string }>;
  readonly running: ReadonlyArray<Jobs & { readonly calls: number }>;
  /** See `fn.has_following_jobs`. */
  readonly has_following: boolean;
  readonly workers: { readonly live: number; readonly slots: number };
  /** Of the last hour. `has_more`: the count may be too low. */
  readonly failures: ReadonlyArray<
    EndedJobs & MaybeOvertaken & { readonly reason: string | null; readonly has_more?: boolean }
  >;
  /** For these three, see sql/reports/held-jobs.sql. */
  readonly held: ReadonlyArray<
    Pick<JobGroup, 'tenant' | 'upstream' | 'jobs'> &
      MaybeOvertaken & {
        readonly outdated: number;
        readonly all_accepted: boolean;
        readonly has_slow_upload: boolean;
        readonly scale: number;
      }
  >;
  readonly blocking: ReadonlyArray<JobGroup & MaybeOvertaken & { readonly partition_keys: readonly string[] }>;
  readonly callbacks: readonly EndedJobs[];
  /** By tenant and upstream. They close nothing, so they are not among `obstacles`. `is_down`: their lanes are in an outage. */
  readonly failing: ReadonlyArray<ObstacleOf<'failing'> & { readonly is_down: boolean }>;
  /** Counts the jobs of all upstreams from their first failure on, and has one of them as an example. */
  readonly all_failing: ObstacleOf<'failing'> | null;
  readonly refused_questions: readonly RefusedQuestions[];
  readonly live_refusals: readonly LiveRefusals[];
  /** See `fn.partial_troubles`. */
  readonly partial_troubles: ReadonlyArray<{ readonly upstream: string; readonly shared: readonly string[] }>;
  /** Suspect successes of the last day, for which their upstream has no rule yet. */
  readonly suspects: readonly EndedJobs[];
  /** Each limit with its fullest window. `capacity` null: no limit on starts. */
  readonly windows: ReadonlyArray<{
    readonly name: string;
    readonly by_partition: boolean;
    readonly upstreams: readonly string[];
    readonly per: number;
    readonly capacity: number | null;
    readonly refill: number | null;
    readonly remaining: number | null;
    readonly windows: number;
    readonly opens_at: string | null;
  }>;
  /** The first 1,000 of each. */
  readonly names: { readonly upstreams: readonly string[]; readonly queues: readonly string[] };
  readonly takenAt: Date;
  readonly tookMs: number;
  /** This and the following fields are of the time of the read, by the database's clock. */
  readonly ageMs: number;
  /** The outcomes that live workers cannot write. */
  readonly unwritten: number;
  /** The last failover that may have lost commits. */
  readonly failoverAt: Date | null;
  /** The first 100 definitions that differ from the config file. */
  readonly differences: readonly Difference[];
  /** Each process finds them itself, because only TypeScript knows the fields. */
  readonly unreadable?: readonly Obstacle[];
}

/** As in `fn.is_snapshot_due`. */
export const refreshEveryMs = 10_000;

/** Whether three refreshes in a row have not happened. */
export function isStale({ ageMs, tookMs }: Snapshot): boolean {
  return ageMs > 3 * (refreshEveryMs + tookMs);
}

/** Jobs by state. */
export function countJobs({ jobs, waiting, running }: Snapshot) {
  return { ...jobs, ready: sum(waiting) + (jobs.ready ?? 0), running: sum(running) };
}

export function sum(rows: ReadonlyArray<{ readonly jobs: number }>): number {
  return rows.reduce((total, { jobs }) => total + jobs, 0);
}
