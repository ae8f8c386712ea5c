/**
 * An `Obstacle` is one reason why calls do not start, as sql/reports/obstacles.sql finds it. After a 429, for example,
 * it is `{"is": "cooldown", "kind": "upstream", "name": "crm", "status": 429, "until": "…"}`. Others are a pause by an
 * operator, a full rate limit, or a lack of workers. `traits.ts` classifies them, and `cause.ts` words them.
 *
 * Each obstacle has the fields of `Common`, and those that `Details` lists under its `is`. Times are texts, as
 * PostgreSQL writes them into JSON.
 */
import type { PaceRate } from '../../model/windows/pace-in-force.ts';
import type { PlainRefusal } from './stated-limit.ts';

/**
 * If several accounts (partitions) have the same obstacle, it is reported once, with the details of the one that ends
 * last or is newest.
 */
interface Common {
  /** What it belongs to. `name` is empty for the service. */
  readonly kind: 'service' | 'upstream' | 'queue' | 'limit';
  readonly name: string;
  /** How many accounts it concerns, up to 1,000. 0: it concerns the whole upstream, queue, limit or service. */
  readonly partitions: number;
  /** The keys of up to 20 of these partitions. An empty key stands for the jobs without one. */
  readonly partition_keys: readonly string[];
  /** Only a sample of the lanes was read, so more partitions may have it. */
  readonly has_more?: true;
  readonly since: string | null;
  /** When it ends by itself; null: unknown. */
  readonly until: string | null;
  /** The job whose response caused it, or that is in the way. It may be another tenant's. */
  readonly job_id: string | null;
}

/** The API has throttled five calls in a row without Retry-After. */
export interface ThrottledInRow {
  /** The method and path of one such call. null: unknown. Only the operator sees it, as it may be another tenant's. */
  readonly endpoint: string | null;
  /** A rate limit of the upstream has the setting `shares_cooldown`. */
  readonly shares_cooldown: boolean;
  /** Between the throttles, the API has let other calls through. */
  readonly do_others_pass?: boolean;
  /** The throttles pause only one partition key. */
  readonly is_partition?: boolean;
}

/** The response that has paused the calls to an upstream, an account or a rate limit. */
interface Evidence {
  /** `throttled`, `quota_used`, `outage`, `failover`, or the words of an operator. */
  readonly reason: string;
  readonly status: number | null;
  readonly header: string | null;
  /** The end of the cooldown, which may have passed. */
  readonly closed_until: string;
  /** The API's own words. */
  readonly message: string | null;
  readonly throttled_in_row?: ThrottledInRow;
  /** Since when the API has refused each call, if that is an hour or more (sql/reports/spent-quota.sql). */
  readonly spent_since?: string;
}

export interface Reach {
  /** Sluice knows of no call that has reached the address. */
  readonly is_unreached?: true;
}

/** The response, such as a 401, after which the jobs of a lane are kept back. */
interface Refusal {
  readonly status: number | null;
  readonly message: string | null;
  /** How many calls may still start to test the API, such as one of a later job with other headers. */
  readonly room: number;
}

interface Paced extends PaceRate {
  /** Jobs are due or running. */
  readonly busy: boolean;
  /** The API's own words in its last throttle. */
  readonly message: string | null;
  readonly throttled_in_row?: ThrottledInRow;
}

/** The further fields for each value of `is`. `unknown`: it has none. */
interface Details {
  /** The next three are troubles with writing to the database, so only a process can report them. */
  commits_hang: unknown;
  disk_full: unknown;
  outcomes_unwritten: { readonly outcomes: number };
  /** The database was restored from a backup. */
  restored: unknown;
  /** No worker is running. `host`: where the last one ran. */
  no_workers: { readonly host: string | null };
  /** No worker has a slot for the jobs of this upstream in `queue`. */
  no_slots: {
    readonly queue: string;
    readonly workers: number;
    readonly slots: number;
    /** Free slots that only other upstreams, queues or accounts may use. */
    readonly kept: number;
    /** The SLUICE_CONCURRENCY with which the workers could use the whole rate limit. null: unknown, or they have it. */
    readonly needed: number | null;
    /** The API is also slow under load (see `overload`), so more slots would not help. */
    readonly is_overloaded: boolean;
  };
  /** A rate limit that applies to each process alone is used up in the workers, as of their last heartbeats. */
  process_limit: { readonly limit: number; readonly per: number };
  /**
   * A leased call must leave within a short time, or its rate limits no longer cover it. The calls of a lane in `queue`
   * keep missing that time (sql/reports/standstills.sql).
   */
  missed_permits: { readonly queue: string; readonly misses: number };
  /**
   * The stored definition of an upstream or queue cannot be read. Either a worker has put off jobs in `queue` for that,
   * or this process has failed to read it, and says `why`.
   */
  unreadable: { readonly queue: string } | { readonly why: string };
  /** A person has paused the calls, or has set a limit to 0 (`is_zero`). `upstreams`: the limit covers all their calls. */
  paused: Readonly<{ by: string | null; reason: string | null; is_zero: boolean; upstreams?: readonly string[] }>;
  /** The API refuses the calls of a lane, as with a 401, so its jobs wait for a person. */
  stop: Refusal & {
    /** The token endpoint has refused the credentials. */
    readonly refused: boolean;
    /** They are the credentials of an account. */
    readonly of_account: boolean;
    /** The items of this queue bring their own credential, in the header of this name. */
    readonly own_header?: { readonly name: string; readonly queue: string } | null;
    /** The tenant of the stopped lanes; null: they may belong to several. */
    readonly tenant?: string | null;
    /** The number of jobs in up to 20 of these lanes. */
    readonly jobs: number;
    /** The lane has a job that was not refused. */
    readonly has_untried: boolean;
    readonly response: PlainRefusal | null;
  };
  /**
   * After a refusal such as a 401, or after a person has resumed a `stop`, single calls test whether all calls fail.
   */
  checking: Refusal & { readonly is_resumed: boolean };
  /**
   * There is no OAuth token. `failures`: how many fetches in a row have failed. `until`: the next fetch. An `error`
   * without failures: the account shares the pause of others.
   */
  no_token: { readonly failures: number; readonly error: string | null };
  /** The newest call that could not be sent. */
  unsent: { readonly error: string };
  /**
   * The API seems to be down, so only test calls are sent.
   * - `until`: the next test call. `room`: how many may start now.
   * - `error`: why a call got no response.
   * - `has_failing_jobs`: Sluice still tries jobs there, perhaps hours from now. Only the operator's overview has it.
   */
  outage: Evidence & Reach & { readonly error: string | null; readonly room: number; readonly has_failing_jobs?: true };
  /** All calls pause, as after a 429. Only a pause for a failover has `busy`: jobs are due or running. */
  cooldown: Evidence & { readonly is_failover?: true; readonly busy?: boolean };
  /** After a cooldown, or near the end of a reported quota, only `room` more calls may start. `busy`: jobs are due or running. */
  probing: Evidence & {
    readonly room: number;
    readonly busy: boolean;
    readonly after_cooldown: boolean;
    /** A call since the cooldown has had a response, so more than a single test call may start. */
    readonly is_answered: boolean;
  };
  /**
   * Calls are evenly spaced. `until`: the next start. `could_be_even`: the spacing began after refusals, which `"pace":
   * "even"` could have avoided, because a rate limit states a rate.
   */
  pace: Paced & { readonly could_be_even?: boolean };
  /** The pace limits the calls in flight instead of spacing them. `room`: the calls that may start now. */
  concurrency: Paced & { readonly max_in_flight: number; readonly room: number };
  /** The API becomes slow with more calls in flight. `call_ms`: of its recent calls. `room`: the calls that may start now. */
  overload: {
    readonly max_in_flight: number;
    readonly call_ms: number;
    readonly room: number;
    /** Sluice is still testing whether fewer calls in flight make the API faster. */
    readonly is_searching: boolean;
  };
  /**
   * A rate limit has no room for the next job in its current time window. `until`: when the first full window has room
   * again; null: it has a `lost_zone`.
   */
  full: unknown;
  /** PostgreSQL does not know the time zone of a calendar window, so the window keeps its count for ever. */
  lost_zone: { readonly timezone: string };
  /** As many calls are running as a limit allows. */
  in_flight: { readonly calls: number };
  /** A rate limit has room, but keeps it for another job whose turn is earlier. */
  saved: unknown;
  /**
   * Retries have failed, so the retry of the job `job_id` lets the other jobs of its lane pass: until `until`, and for
   * `calls` of their first calls. Its deadline ends that at `yields_until`.
   */
  retry_debt: { readonly calls: number; readonly yields_until: string | null };
  /**
   * Jobs wait for an earlier job: in a FIFO lane, or, if `head` is set, for the job `job_id` with the same ordering
   * key.
   */
  order: {
    /**
     * The state of that job. Only the obstacles of a batch have it.
     * - `held`: it waits for a person.
     * - `obstructed`: its own lane has `obstacles`.
     * - `scheduled`: it waits until `until`.
     * - `following`: the API is working on it.
     * - `ended`: it has an outcome, but its call is still running.
     */
    readonly head?: 'held' | 'obstructed' | 'scheduled' | 'following' | 'ended';
    readonly obstacles?: readonly Obstacle[];
    /** Only for the FIFO lanes of a batch: the earlier job is held, and belongs to another batch. */
    readonly is_behind_held?: boolean;
  };
  /** Jobs whose calls keep failing (sql/reports/failing-jobs.sql). The details are of the oldest, and of its last failed call. */
  failing: Reach & {
    readonly tenant: string;
    readonly jobs: number;
    readonly status: number | null;
    readonly message: string | null;
    /** When Sluice stops retrying. null: only the number of attempts limits the retries. */
    readonly gives_up_at: string | null;
    /** The job waits at a 409 for its earlier call. */
    readonly at_conflict?: boolean;
    /** One of the jobs that the report is about waits behind a failing job. */
    readonly is_ahead: boolean;
  };
}

export type ObstacleOf<Is extends keyof Details> = { readonly is: Is } & Common & Details[Is];
export type Obstacle = { [Is in keyof Details]: ObstacleOf<Is> }[keyof Details];

/** The stop of a lane of these jobs, or else of a job ahead of them. */
export function findStop(obstacles: readonly Obstacle[]): ObstacleOf<'stop'> | undefined {
  const ahead = obstacles.flatMap((each) => (each.is === 'order' && each.obstacles) || []);
  return [...obstacles, ...ahead].find((each) => each.is === 'stop');
}

/** A held or failing job keeps back only the jobs behind it. */
export function isOfSingleJobs(obstacle: Obstacle): boolean {
  return obstacle.is === 'failing' || (obstacle.is === 'order' && obstacle.head === 'held');
}

/** An obstacle of the service that a process has noticed by itself. */
export const ofService = {
  kind: 'service',
  name: '',
  partitions: 0,
  partition_keys: [],
  since: null,
  until: null,
  job_id: null,
} as const satisfies Common;

/** A stored definition that this process cannot read. */
export function unreadableObstacle(kind: Obstacle['kind'], name: string, why: string) {
  return { ...ofService, is: 'unreadable', kind, name, why } as const satisfies Obstacle;
}
