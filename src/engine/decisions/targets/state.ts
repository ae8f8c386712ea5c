/**
 * What the controller reads and writes. Targets, stops and tokens have the names of their columns (src/db/schema.ts), and their
 * times are milliseconds since 1970 by the database's clock. `fn.read_state` in sql/settle/target-state.sql supplies the values.
 */
import type { SettleRow } from '../outcome/settle-row.ts';
import type { QuotaWindow } from './quota-window.ts';

export interface TargetKey {
  readonly kind: 'upstream' | 'host' | 'limit';
  readonly name: string;
  readonly partition_key: string;
}

export interface Target extends TargetKey {
  /** 0: the target has no row, or no settle has written it. */
  readonly version: number;
  /** The end of the last cooldown, or of the last pause of an outage. */
  until: number;
  /** The calls that may be in flight after `until`. null: any number. */
  ramp: number | null;
  /** How often it has closed with no other response in between. The backoff grows with this count. */
  in_row: number;
  reason: string;
  status: number | null;
  header: string | null;
  job_id: string | null;
  at: number;
  outage_since: number | null;
  failed_job: string | null;
  /** The calls, and the tokens, that the reported quota allows before its reset. */
  quota_left: number | null;
  quota_tokens: readonly TokensLeft[] | null;
  /** The calls that may start together after the reset. The size of a full quota is in `memory`. */
  quota_size: number | null;
  /** The reset. null: no quota is known. */
  quota_until: number | null;
  /** When the latest report arrived. */
  quota_at: number | null;
  /** The report surely includes the calls that were admitted before this time. */
  quota_from: number | null;
  per_second: number | null;
  pace_in_flight: number | null;
  pace_since: number | null;
  pace_status: number | null;
  pace_until: number | null;
  last_start_at: number | null;
  /** What has no column of its own. */
  memory: {
    /** The first and the last of the refusals that no success has followed. */
    unproven?: readonly [firstMs: number, lastMs: number] | undefined;
    quota?: QuotaMemory | undefined;
    failures?: readonly Failure[] | undefined;
    /** Since when jobs that are probably bad have counted as an outage. */
    doubtSinceMs?: number | undefined;
    /** A broken path could explain the outage, so it delays only jobs that have failed. */
    isSmall?: true | undefined;
    /** The probes of this outage by new jobs (sql/targets/outage.sql). */
    invited?: { readonly count: number; readonly atMs: number; readonly laneId: number } | undefined;
    /** In an outage, a GET of `probe_path` is the probe until this time, and a job after it. */
    jobProbeMs?: number | undefined;
    /** Jobs that were to blame for a Retry-After. After a cooldown, claims take other jobs first (sql/claim/7-take/probes.sql). */
    blamed?: readonly { readonly jobId: string; readonly record: string; readonly atMs: number }[] | undefined;
    wave?: Wave | undefined;
    /** When the first throttle since the last success came. */
    throttledMs?: number | undefined;
    /** When a job last succeeded that had been throttled. */
    recoveredMs?: number | undefined;
    pace?: StoredPace | undefined;
  };
}

/** `pace-stored.ts` has the fields. Earlier releases have stored fewer, and others. */
export type StoredPace = Readonly<Record<string, number | null>>;

/** The calls that were in flight when a throttle closed the target, as far as they have ended. */
export interface Wave {
  readonly throttled: number;
  readonly answered: number;
  /** How long the last throttle took to come back. */
  readonly tookMs: number;
  /** The last one was a pack that can be halved, so the probe keeps the order of the lane. */
  readonly isOfPack?: true;
}

/** Tokens that are left, and the rate limit under which jobs name their cost. null: the largest cost of a job counts. */
export interface TokensLeft {
  readonly limit: string | null;
  readonly left: number;
  readonly untilMs: number;
}

export interface QuotaMemory {
  readonly window: QuotaWindow;
  /** Calls of a full quota. The ETA uses it until `refill` is known. */
  readonly size: number;
  /** The calls that the last reset of an empty quota gave back. A bucket gives back only a few. */
  readonly refill: number | null;
  /** Until then, no reset is expected to restore the whole quota. */
  readonly doubtUntilMs: number;
  readonly header: string;
  readonly status: number | null;
}

export type Blame = 'sure' | 'likely' | 'none';

/** A record whose calls have failed since the last success, with its last job. 1.0.0 stores none of the optional fields but `blame`. */
export interface Failure {
  readonly jobId: string;
  readonly laneId: number;
  readonly scope: string;
  /** The number of the first call whose attempt an outage gives back. null: it gives none back. */
  readonly firstCall: number | null;
  readonly firstMs: number;
  readonly lastMs: number;
  /** It has no attempt left. */
  readonly hasEnded: boolean;
  readonly record?: string;
  /** It got a 502, a 503 or no connection, which a single record can hardly cause. */
  readonly foundApiDown?: boolean;
  /** The failure has held the job, and no call has succeeded since. */
  readonly isHeld?: boolean;
  /** It is the failure of a lookup, and so were all that came before it. */
  readonly isOfLookups?: boolean;
  /** Earlier releases have stored only jobs without blame. */
  readonly blame?: Blame;
}

export interface Stop {
  state: 'asking' | 'stopped' | 'resumed';
  job_id: string;
  status: number | null;
  message: string | null;
  at: number;
  last_seq: number | null;
  later_jobs_pass: boolean;
  refused: readonly string[];
  suspects: readonly string[];
  tries: number;
  probe_at?: number | null;
  probe_s?: number | null;
  /** The stop applies to the batches of these jobs. The database derives `last_seq` from them. */
  holds?: readonly string[] | undefined;
}

export interface Token {
  readonly upstream: string;
  readonly partition_key: string;
  readonly version: number;
  /** A fetch is in progress, and may have ended this token at the provider. */
  readonly isFetching: boolean;
  isDropped: boolean;
  /** It was fetched because of a refusal, no call has succeeded with it, and it has not aged. */
  isNew: boolean;
  isUnproven: boolean;
  /** Until then, a refusal that other jobs can explain fetches no token. */
  quietUntilMs: number | null;
}

export interface Lane {
  readonly id: number;
  readonly upstream: string;
  /** The `partition_key` of its target, and of its host. */
  readonly scope: string;
  readonly host: string;
  readonly limits: readonly (TargetKey & { readonly sharesCooldown: boolean })[];
  readonly isFifo: boolean;
  readonly paceMode: 'auto' | 'even' | 'off';
  /** The paces that suit its limits (sql/targets/stated-pace.sql). null, also in the fields: the limits state no rate. */
  readonly statedPace: { readonly fastest: number | null; readonly slowest: number | null } | null;
  readonly maxAttempts: number;
  /** Its upstream has `retry.for_s`. */
  readonly isPatient?: boolean | null;
  /** When its address or idempotency header, and when its account, upstream or token, last changed. */
  readonly movedMs: number | null;
  readonly credentialsMs: number | null;
  readonly stop: Stop | null;
  readonly stopVersion: string | null;
  /** A job that was not refused since the stop began is ready, or runs and is no part of this settle. */
  readonly hasUntried: boolean;
  /** One of its next jobs has had no call, or only one throttle. A job with more throttles may always get them. */
  readonly hasUncalled: boolean;
  readonly token: Token | null;
}

export type RefusalKind = 'throttle' | 'failure' | 'stop';

export interface Refusal {
  readonly number: number;
  readonly status: number | null;
  readonly wasSent: boolean;
  readonly admittedMs: number;
  readonly endedMs: number;
  /** When the job's newest refusal of this kind ended. */
  readonly lastEndedMs: number;
}

/** What the database knows about a call that has ended. */
export interface Lease {
  readonly jobId: string;
  readonly epoch: number;
  readonly laneId: number;
  readonly seq: number;
  readonly admittedMs: number;
  readonly bookedMs?: number | null;
  /** These two are read only for refused calls, and for calls that may be the try of a stop. */
  readonly createdMs: number | null;
  readonly maxAttempts: number | null;
  /** It is later than the batches that the stop applies to, and has other headers. */
  readonly passesStop: boolean | null;
  /** Of the job's earlier calls. */
  readonly calls: number;
  readonly spent: number;
  readonly throttles: number;
  /** Read only for refused calls: its batch has a name, as the batch of a file has. */
  readonly isOfFile?: boolean | null;
  /** Read only in an outage: the budget for repeats under each of its limits (sql/windows/repeats.sql). */
  readonly probeBudgets?: readonly ProbeBudget[] | null;
  /** Of its ordering key; absent or null: it has none. */
  readonly orderId?: string | null;
  /** These two are read only for refused calls: a job of its ordering key waits behind it, or is among `refused` of the lane's stop. */
  readonly hasJobBehind?: boolean | null;
  readonly isRefusedRecord?: boolean | null;
  /** Read only for refused packs. */
  readonly hasOpenOperations?: boolean | null;
  /** Of the job, and of the jobs that it has superseded. Read only for refused calls. */
  readonly firstRefusals: Partial<Record<RefusalKind, Refusal>> | null;
}

export interface ProbeBudget {
  /** How long it needs to earn one call, and how much of that time it can save. */
  readonly costMs: number;
  readonly savingsMs: number;
  /** Those that are down and share it. */
  readonly targets: number;
}

/** The jobs of one ordering key are one record. Any other job is a record of its own. */
export function recordOf({ orderId, jobId }: Lease): string {
  return orderId ?? jobId;
}

/** The call has not left before this time. Its response says nothing about the API during its booked wait. */
export function startOf({ bookedMs, admittedMs }: Lease): number {
  return bookedMs ?? admittedMs;
}

export interface State {
  readonly nowMs: number;
  /** The worker slots of the fleet. */
  readonly slots: number;
  readonly leases: readonly Lease[];
  readonly lanes: readonly Lane[];
  readonly targets: readonly Target[];
}

/** A call on its way through the controller, which may replace its `row`. */
export interface Call extends Lease {
  readonly lane: Lane;
  readonly nowMs: number;
  /** Uniform in [0, 1). */
  readonly random01: number;
  row: SettleRow;
  /** The pace has taken its refusal for jitter. */
  isJitter?: boolean;
}

export function healthyTarget({ kind, name, partition_key }: TargetKey): Target {
  const closure = { until: 0, ramp: null, in_row: 0, reason: '', status: null, header: null, job_id: null, at: 0 };
  const amounts = { quota_left: null, quota_tokens: null, quota_size: null };
  const quota = { ...amounts, quota_until: null, quota_at: null, quota_from: null };
  const paceTimes = { pace_since: null, pace_until: null, last_start_at: null };
  const pace = { per_second: null, pace_in_flight: null, pace_status: null, ...paceTimes };
  const outage = { outage_since: null, failed_job: null };
  return { kind, name, partition_key, version: 0, ...closure, ...quota, ...pace, ...outage, memory: {} };
}

/** Whether a claim has to obey anything in this row. */
export function delaysCalls({ until, ramp, quota_until, per_second }: Target, nowMs: number): boolean {
  return until > nowMs || ramp !== null || quota_until !== null || per_second !== null;
}

/** Such a target needs no row. */
export function isHealthy(target: Target, nowMs: number): boolean {
  const remembers = Object.values(target.memory).some((value) => value !== undefined);
  return !delaysCalls(target, nowMs) && !remembers && target.in_row === 0 && target.outage_since === null;
}
