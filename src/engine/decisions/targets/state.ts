/**
 * The data of the *controller* (controller.ts), which decides how one response affects other calls. After a 429 with
 * `Retry-After: 30`, for example, it sets `Target.until` 30 seconds ahead, and no worker claims a call before then.
 * For a plain 429, read `State`, which is the input, then `Call`, and `Target` down to `at`. The controller returns the
 * changed targets in a `Reaction` (controller.ts).
 *
 * The controller runs in the settle. The settle reads the `State` with `fn.read_state` (sql/settle/target-state.sql),
 * and stores the changes.
 *
 * Fields in snake case have the names of their columns (src/db/schema.ts). Times are milliseconds since 1970, by the
 * database's clock.
 */
import type { SettleRow } from '../outcome/settle-row.ts';
import type { Overload } from './overload/overload-rule.ts';
import type { QuotaWindow } from './quota/quota-window.ts';

/**
 * A 429 or an outage can close a target, so that no call to it starts. Usually it is an upstream, or one of its
 * accounts. It can also be a `host`, the server that several accounts share, or a rate `limit`.
 */
export interface TargetKey {
  readonly kind: 'upstream' | 'host' | 'limit';
  /** The name of the upstream, or of the rate limit. */
  readonly name: string;
  /** Empty for the whole upstream or limit. For a host: its origin, or empty for the origin of the upstream. */
  readonly partition_key: string;
}

/**
 * A row of `targets`. It can delay calls in four independent ways: a wait (`until` and `ramp`), a quota that the API
 * has reported (`quota_*`), a pace (`per_second` and `pace_*`), and a limit for a slow API (`overload_*`). A healthy
 * target has no row.
 */
export interface Target extends TargetKey {
  /** Lets the settle detect a concurrent change. 0: the target has no row, or no settle has written the row. */
  readonly version: number;
  /** The target is closed until this time, for example because of a Retry-After or an outage. */
  until: number;
  /**
   * How many calls may be in flight after `until`. It starts with the probe, and doubles as the API answers. null: no
   * limit.
   */
  ramp: number | null;
  /**
   * How many times in a row the target has closed, with no other response in between. The backoff grows with this
   * count.
   */
  in_row: number;
  /**
   * Why the target last closed, such as `throttled`. The next four fields describe the response that closed it, and
   * when.
   */
  reason: string;
  status: number | null;
  header: string | null;
  job_id: string | null;
  at: number;
  /** When the current outage began. null: there is no outage. */
  outage_since: number | null;
  /** The last job that failed, if no call has succeeded since. */
  failed_job: string | null;
  /** How many calls the API allows before its quota resets, according to its response headers (quota.ts). */
  quota_left: number | null;
  /** The same for an API that also counts tokens, as language models do. */
  quota_tokens: readonly TokensLeft[] | null;
  /** How many calls may start together after the reset. `memory.quota.size` has the size of a full quota. */
  quota_size: number | null;
  /** When the quota resets. null: no quota is known. */
  quota_until: number | null;
  /** When the latest response with quota headers arrived. */
  quota_at: number | null;
  /** `quota_left` already counts the calls that were admitted before this time. Later calls must be subtracted. */
  quota_from: number | null;
  /** The pace, in calls per second (pace.ts). null: calls are not paced. */
  per_second: number | null;
  /** If set, the pace limits the calls in flight to this number, and does not space them. */
  pace_in_flight: number | null;
  /** When the pace began. */
  pace_since: number | null;
  /** The HTTP status of the refusal that last lowered the pace. null: no refusal has set the pace. */
  pace_status: number | null;
  /** When the pace expires, unless the API refuses another call. */
  pace_until: number | null;
  /** The start time of the last paced call. The next call starts one gap later. */
  last_start_at: number | null;
  /** How many calls may be in flight, because more would make the API too slow (overload.ts). null: no limit. */
  overload_in_flight: number | null;
  /** When that limit and `overload_memory` are forgotten. */
  overload_until: number | null;
  overload_memory: OverloadMemory | null;
  /** Further state, stored in one JSON column. */
  memory: {
    /**
     * The times of the first and the last refusal that no success has followed. An older refusal was followed by a
     * success, so the API worked, and the refused job may be to blame (blame.ts).
     */
    unproven?: readonly [firstMs: number, lastMs: number] | undefined;
    quota?: QuotaMemory | undefined;
    /** The recent failures that no success has followed. Enough of them begin an outage (outage.ts). */
    failures?: readonly Failure[] | undefined;
    /**
     * When a suspected outage began: all failed jobs are probably bad, so the API may be well. It ends after ten
     * minutes, so that those jobs can use up their attempts and fail.
     */
    doubtSinceMs?: number | undefined;
    /**
     * So few jobs have failed that one broken endpoint could explain the outage. Only the failed jobs then wait, and
     * other jobs still start. Set only for an upstream with `retry.for_s`.
     */
    isSmall?: true | undefined;
    /**
     * In an outage, a newly submitted job may probe the API before the wait is over (sql/targets/outage.sql). This
     * counts those probes, and has the time and the lane of the last one.
     */
    invited?: { readonly count: number; readonly atMs: number; readonly laneId: number } | undefined;
    /**
     * If the upstream has `outage.probe_path`, a GET of that path is the probe until this time. Afterwards a job is the
     * probe, because the path alone may be broken.
     */
    jobProbeMs?: number | undefined;
    /**
     * Jobs that got a Retry-After again while other jobs succeeded. After the wait, a claim takes other jobs first, so
     * that these do not close the target again at once (sql/claim/7-take/probes.sql). `record` is from `recordOf`.
     */
    blamed?: readonly { readonly jobId: string; readonly record: string; readonly atMs: number }[] | undefined;
    wave?: Wave | undefined;
    /** When the first throttle since the last success arrived. */
    throttledMs?: number | undefined;
    /**
     * When a throttled job last succeeded. Such a success suggests that throttles come from a quota, and not from a
     * job.
     */
    recoveredMs?: number | undefined;
    pace?: StoredPace | undefined;
  };
}

/**
 * The details of the search for a pace. pace-stored.ts lists the fields. Rows from earlier releases have different
 * fields.
 */
export type StoredPace = Readonly<Record<string, number | null>>;

/**
 * Counts the responses to the calls that were in flight when a throttle closed the target. If few of these calls were
 * throttled, the ramp after the cooldown grows faster (cooldown.ts).
 */
interface Wave {
  readonly throttled: number;
  /** The responses that were not throttles. */
  readonly answered: number;
  /** How long the last throttled call took. */
  readonly tookMs: number;
  /**
   * That call was a pack that can be halved. The probe then takes the same jobs again, instead of skipping the refused
   * job.
   */
  readonly isOfPack?: true;
}

/** sql/targets/overload.sql reads `callMs`, and sql/reports/overloads.sql `state.is`. */
interface OverloadMemory {
  readonly state: Overload;
  /** A moving average of the calls' lengths. */
  readonly callMs: number;
  /** After what time a gateway last gave up, if it does so before Sluice. */
  readonly gatewayMs: number | null;
}

/** The tokens that the API allows before `untilMs`. They are units of a quota, and not OAuth tokens. */
export interface TokensLeft {
  /** The rate limit under which a job states its cost in these tokens. null: the job's largest cost counts. */
  readonly limit: string | null;
  readonly left: number;
  readonly untilMs: number;
}

/** The facts that Sluice has learned from an API's quota headers. */
export interface QuotaMemory {
  readonly window: QuotaWindow;
  /** How many calls a full quota allows. The ETA of a batch uses this number until `refill` is known. */
  readonly size: number;
  /** How many calls the last reset of an empty quota gave back. A token bucket gives back only a few. */
  readonly refill: number | null;
  /** Until this time, the quota is *unconfirmed*: a reset may restore only a part. */
  readonly doubtUntilMs: number;
  /** The header that reported the quota. `status` is the HTTP status of that response. */
  readonly header: string;
  readonly status: number | null;
}

/**
 * Whether the job caused its failure, and not the API. `sure`: the job failed again after a later call had succeeded.
 */
export type Blame = 'sure' | 'likely' | 'none';

/**
 * A record whose calls have failed since the target's last success. `jobId` is the latest job of the record
 * (outages/evidence.ts). Rows from release 1.0.0 lack all optional fields except `blame`.
 */
export interface Failure {
  readonly jobId: string;
  readonly laneId: number;
  /** The `scope` of the job's lane. */
  readonly scope: string;
  /**
   * If an outage begins, the job gets its attempts back, starting with the call of this number. null: it gets none
   * back.
   */
  readonly firstCall: number | null;
  /** When the first failed call was admitted. `lastMs` is when the last one was settled. */
  readonly firstMs: number;
  readonly lastMs: number;
  /** The job has no attempt left. */
  readonly hasEnded: boolean;
  readonly record?: string;
  /** The call got a 502, a 503 or no connection. A single bad record rarely causes these errors. */
  readonly foundApiDown?: boolean;
  /** The job is held for a person's decision because of this failure, and no call has succeeded since. */
  readonly isHeld?: boolean;
  /** This failure and all earlier ones were lookups, which only ask the API whether a lost call took effect. */
  readonly isOfLookups?: boolean;
  /** Absent in rows from earlier releases, which stored only jobs without blame. */
  readonly blame?: Blame;
}

/**
 * A row of `stops`. After a 401, or another response that means `stop`, the job's `Lane` holds back its other jobs,
 * because the API would probably refuse them all (stop.ts).
 */
export interface Stop {
  /**
   * `asking`: other jobs try, one at a time, to show whether the job or the credentials are bad. `stopped`: they were
   * refused too. `resumed`: the credentials may be new, so the lane sends one call at a time until a call succeeds.
   */
  state: 'asking' | 'stopped' | 'resumed';
  /** The job whose response stopped the lane. `status` and `message` come from that response. */
  job_id: string;
  status: number | null;
  message: string | null;
  at: number;
  /**
   * The stop applies to the jobs up to this sequence number. A later job with other headers may try. null: all jobs.
   */
  last_seq: number | null;
  /** The API has accepted such a later job, so the later jobs run as usual. */
  later_jobs_pass: boolean;
  /** The jobs that were refused since the stop began. Each gets one more call once the API accepts another job. */
  refused: readonly string[];
  /** The jobs that were refused with earlier credentials. The next try avoids them. */
  suspects: readonly string[];
  /** How many tries the API has refused. A `resumed` stop with tries waits for `askAgainMs` of its token. */
  tries: number;
  /** When one job tries again. `probe_s` is the length of that wait. null: the stop waits for a person. */
  probe_at?: number | null;
  probe_s?: number | null;
  /** Not a column. The stop applies to the batches of these jobs, and the database derives `last_seq` from them. */
  holds?: readonly string[] | undefined;
}

/** The state of the OAuth access token that a lane uses. */
export interface Token {
  readonly upstream: string;
  readonly partition_key: string;
  readonly version: number;
  /** A worker is fetching the next token, so the provider may have revoked this one. */
  readonly isFetching: boolean;
  /** The provider has answered a refusal with the same token, and may have a new one at this time. null: not so. */
  readonly askAgainMs: number | null;
  /** The token was discarded, so the next call needs a new one. */
  isDropped: boolean;
  /** The token was recently fetched because of a refusal, and no call has succeeded with it yet. */
  isNew: boolean;
  /** The API has refused a token, and has accepted no call since. */
  isUnproven: boolean;
  /** Until this time, a refusal that a bad job could explain does not fetch a new token. */
  quietUntilMs: number | null;
}

/** A lane of the settled calls, with the settings of its upstream. */
export interface Lane {
  readonly id: number;
  readonly upstream: string;
  /** The `partition_key` of the lane's target. */
  readonly scope: string;
  /** The `partition_key` of the lane's host. */
  readonly host: string;
  /** The lane's rate limits. With `sharesCooldown`, a throttle closes the limit too. */
  readonly limits: readonly (TargetKey & { readonly sharesCooldown: boolean })[];
  readonly isFifo: boolean;
  readonly paceMode: 'auto' | 'even' | 'off';
  /**
   * The range of paces that the lane's rate limits suggest, in calls per second (sql/targets/stated-pace.sql). null,
   * here or in the fields: no such rate is known.
   */
  readonly statedPace: { readonly fastest: number | null; readonly slowest: number | null } | null;
  readonly maxAttempts: number;
  /** The upstream has `retry.for_s`, so its jobs are retried for a length of time. */
  readonly hasRetryPeriod?: boolean | null;
  /** When the upstream's address or idempotency header last changed. Earlier calls say little about the new address. */
  readonly movedMs: number | null;
  /** When the account, the upstream or the token last changed. Earlier calls may have used old credentials. */
  readonly credentialsMs: number | null;
  /** null: the lane has no stop. */
  readonly stop: Stop | null;
  /** Lets the settle detect a concurrent change of `stop`. */
  readonly stopVersion: string | null;
  /** Another job could test the token. That job is not in `stop.refused`, and is ready or runs outside this settle. */
  readonly hasUntried: boolean;
  /**
   * One of the next jobs could show whether the API works: it has had no call, or only one call, which was throttled. A
   * job with more throttles does not count, because the API may always throttle that job.
   */
  readonly hasUncalled: boolean;
  readonly token: Token | null;
}

/** `throttle`: a 429, for example. `failure`: a 5xx or no response, for example. `stop`: a 401, for example. */
export type RefusalKind = 'throttle' | 'failure' | 'stop';

/** A call that the API has refused. */
export interface Refusal {
  /** The call's number among the calls of its job, from 1. */
  readonly number: number;
  readonly status: number | null;
  readonly wasSent: boolean;
  readonly admittedMs: number;
  readonly endedMs: number;
  /** When the job's latest refusal of the same kind ended. */
  readonly lastEndedMs: number;
}

/**
 * The database's facts about a call that has ended. Some fields are expensive to read, so the settle reads them only
 * for the calls that need them. They are null or absent for other calls.
 */
export interface Lease {
  readonly jobId: string;
  /** Distinguishes this lease from other leases of the same job. */
  readonly epoch: number;
  readonly laneId: number;
  /** The job's sequence number, in the order of submission. */
  readonly seq: number;
  /** When a worker claimed the job. */
  readonly admittedMs: number;
  /** The planned start, if the claim has booked the call for a later time. */
  readonly bookedMs?: number | null;
  /** When the job was created. It is read only for refused calls. */
  readonly createdMs: number | null;
  /** The job's own limit. null: `Lane.maxAttempts` applies. It is read for refused calls, and for calls that may test a stop. */
  readonly maxAttempts: number | null;
  /** The job may try despite the lane's stop: it is later than the stopped batches, and has other headers. */
  readonly passesStop: boolean | null;
  /** The job's earlier calls. */
  readonly calls: number;
  /** The attempts that the job has used, plus its throttles. */
  readonly spent: number;
  readonly throttles: number;
  /** One budget for each rate limit of the call. Read only in an outage. */
  readonly probeBudgets?: readonly ProbeBudget[] | null;
  /** Identifies the job's ordering key. Absent or null: the job has no ordering key. */
  readonly orderId?: string | null;
  /** Another job with the same ordering key waits behind this job. Read only for refused calls. */
  readonly hasJobBehind?: boolean | null;
  /** A job with the same ordering key is in the lane's `stop.refused`. Read only for refused calls. */
  readonly isRefusedRecord?: boolean | null;
  /** The API is still working on requests that it has accepted from this account. Read only for refused packs. */
  readonly hasOpenOperations?: boolean | null;
  /** The first refusal of each kind, of this job or of a job that it has superseded. Read only for refused calls. */
  readonly firstRefusals: Partial<Record<RefusalKind, Refusal>> | null;
}

/**
 * Repeats of failed calls may use only a part of a rate limit (sql/windows/repeats.sql). In an outage, this budget also
 * spaces the probes.
 */
interface ProbeBudget {
  /** How long the budget needs to earn one call. */
  readonly costMs: number;
  /** How much unused time the budget can save up. */
  readonly savingsMs: number;
  /** How many targets in an outage share the budget. */
  readonly targets: number;
}

/**
 * Identifies the job's record. All jobs with one ordering key are one record, and any other job is a record of its own.
 */
export function recordOf({ orderId, jobId }: Lease): string {
  return orderId ?? jobId;
}

/** The earliest time at which the call can have left. Its response says nothing about the API before this time. */
export function startOf({ bookedMs, admittedMs }: Lease): number {
  return bookedMs ?? admittedMs;
}

/** The controller's input for one settle. */
export interface State {
  readonly nowMs: number;
  /** How many calls all workers together can have in flight. */
  readonly slots: number;
  readonly leases: readonly Lease[];
  readonly lanes: readonly Lane[];
  readonly targets: readonly Target[];
  /** The calls in flight, apart from live calls. Read only for targets that may be overloaded. */
  readonly loads?: readonly { readonly upstream: string; readonly scope: string; readonly inFlight: number }[];
}

/** A lease with its lane and its outcome. Most rules of the controller take one. */
export interface Call extends Lease {
  readonly lane: Lane;
  readonly nowMs: number;
  /** A uniform random number in [0, 1). */
  readonly random01: number;
  /** The outcome that the settle will write. The controller may replace it, for example to give an attempt back. */
  row: SettleRow;
  /**
   * The pace assumes that this call was refused only because it arrived too soon after a late call (pace-jitter.ts).
   */
  isJitter?: boolean;
}

/** The values of a target that has no row. */
export function healthyTarget({ kind, name, partition_key }: TargetKey): Target {
  const closure = { until: 0, ramp: null, in_row: 0, reason: '', status: null, header: null, job_id: null, at: 0 };
  const amounts = { quota_left: null, quota_tokens: null, quota_size: null };
  const quota = { ...amounts, quota_until: null, quota_at: null, quota_from: null };
  const paceTimes = { pace_since: null, pace_until: null, last_start_at: null };
  const pace = { per_second: null, pace_in_flight: null, pace_status: null, ...paceTimes };
  const outage = { outage_since: null, failed_job: null };
  const overload = { overload_in_flight: null, overload_until: null, overload_memory: null };
  return { kind, name, partition_key, version: 0, ...closure, ...quota, ...pace, ...outage, ...overload, memory: {} };
}

/** Whether the target has a wait, a ramp, a quota, a pace or a limit that a claim must obey. */
export function delaysCalls(target: Target, nowMs: number): boolean {
  const { until, ramp, quota_until, per_second, overload_in_flight } = target;
  return until > nowMs || ramp !== null || quota_until !== null || per_second !== null || overload_in_flight !== null;
}

/** A healthy target delays no call and remembers nothing, so it needs no row. */
export function isHealthy(target: Target, nowMs: number): boolean {
  const remembers = target.overload_until !== null || Object.values(target.memory).some((value) => value !== undefined);
  return !delaysCalls(target, nowMs) && !remembers && target.in_row === 0 && target.outage_since === null;
}
