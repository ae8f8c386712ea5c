/**
 * The tables, as drizzle sees them; `npm run db:generate` turns a change here into a migration under `drizzle/`.
 *
 * A job's request is written once (`jobs`). Its state follows from the table that has its narrow row: `ready_jobs`,
 * `running_jobs`, `parked_jobs` (scheduled, held or blocked) or `done_jobs`, in exactly one of them at any time. The rows move
 * by delete and insert, and carry the job's ledger (epoch, calls, attempts, throttles) with them. `ready_jobs` is keyed
 * as the claim reads it (lane, rank, seq): claims never scan the jobs of a closed lane. Storage parameters that drizzle
 * cannot express are in the migration `storage_parameters`.
 */
import { sql } from 'drizzle-orm';
import {
  bigint,
  boolean,
  check,
  customType,
  doublePrecision,
  foreignKey,
  index,
  integer,
  jsonb,
  pgSchema,
  primaryKey,
  smallint,
  text,
  timestamp,
  uniqueIndex,
  uuid,
} from 'drizzle-orm/pg-core';
import type { JobState, Method, OutcomeClass } from '../system/job-values.ts';
import { jobsKind, orderingKind } from './jobs-kind.ts';

export const sluice = pgSchema('sluice');

const bytea = customType<{ data: Buffer }>({ dataType: () => 'bytea' });
const xid = customType<{ data: string }>({ dataType: () => 'xid' });
const xid8 = customType<{ data: string }>({ dataType: () => 'xid8' });
const oid = customType<{ data: number }>({ dataType: () => 'oid' });
/** Text compared code point by code point, whatever the database's locale. */
const exactText = customType<{ data: string }>({ dataType: () => 'text COLLATE "C"' });
const instant = (name: string) => timestamp(name, { withTimezone: true, mode: 'date' });
const clock = sql`clock_timestamp()`;
const longAgo = sql`'epoch'`;

/** What a job has spent and sent so far; it travels with the job's state row. */
const ledger = () => ({
  /** Grows with every claim and every takeover; a write with an older one is stale. */
  epoch: integer('epoch').notNull().default(0),
  /** Calls started for this job, of every outcome. */
  calls: integer('calls').notNull().default(0),
  attemptsUsed: integer('attempts_used').notNull().default(0),
  throttles: integer('throttles').notNull().default(0),
  /** First call that may have had an effect (sent, and not answered by a throttle); null: none yet. */
  firstSentAt: instant('first_sent_at'),
  /** A call was sent, its response was lost, and its effect is still unknown. */
  outcomeUnknown: boolean('outcome_unknown').notNull().default(false),
});

/** The pack in which a job is sent. All three are null for an ordinary call. */
const inPack = () => ({
  packId: uuid('pack_id'),
  packSize: smallint('pack_size'),
  /** true: another job leads the pack. So to count calls, leave this row out. */
  rides: boolean('rides'),
});

/** Consecutive lookups without a clear result. A manual retry resets it. */
const reconcileFailures = () => integer('reconcile_failures').notNull().default(0);

/** When its first failed call began, or that of a job that it has superseded; null: none has failed. A manual retry resets it. */
const failingSince = () => instant('failing_since');

/** Until then, its retry lets other jobs pass if the lane's retries are in debt (sql/lanes/retry-debt.sql). null: it never does. */
const yieldsUntil = () => instant('yields_until');

// ---------------------------------------------------------------------------------------------- definitions

export const upstreams = sluice.table(
  'upstreams',
  {
    name: exactText('name').primaryKey(),
    /** The definition in the form of the admin API, with all defaults and with `paused`. */
    definition: jsonb('definition').notNull(),
    revision: integer('revision').notNull().default(0),
    /** When `base_url` or the idempotency header last changed. An earlier call may have taken effect at the old target. */
    targetChangedAt: instant('target_changed_at'),
    /** Where its calls went before that (sql/jobs/moves.sql). */
    formerAddresses: jsonb('former_addresses'),
    /** An earlier call went to a deleted upstream of this name. null: before release 1.5.0. */
    createdAt: instant('created_at').default(clock),
    /** When `lookups` last changed, so that a new search can have another result. null: not since release 1.5.0. */
    lookupsChangedAt: instant('lookups_changed_at'),
    /** The effects of three fields of `retry`, also if they are null (src/engine/model/definitions/retry-time.ts). */
    maxAttempts: integer('max_attempts').notNull().default(5),
    maxThrottles: integer('max_throttles').notNull().default(100),
    retryForSeconds: integer('retry_for_s').notNull().default(0),
    /** That time does not apply to an unsafe call that is in doubt (`boundsDoubts` in the same file). */
    boundsDoubts: boolean('bounds_doubts').notNull().default(false),
    /** What its `rules` say about a 5xx (src/engine/decisions/outcome/doubts/rule-facts.ts). */
    holdsPuts: boolean('holds_puts').notNull().default(false),
    retriedErrors: jsonb('retried_errors').notNull().default({}),
    updatedAt: instant('updated_at').notNull().default(clock),
  },
  (t) => [
    index('upstreams_revision').on(t.revision),
    // Which upstreams have a route to another one.
    index('upstreams_routes').using('gin', sql`(${t.definition}->'routes') jsonb_path_ops`).with({ fastupdate: false }),
  ],
);

export const queues = sluice.table(
  'queues',
  {
    name: exactText('name').primaryKey(),
    definition: jsonb('definition').notNull(),
    revision: integer('revision').notNull().default(0),
    updatedAt: instant('updated_at').notNull().default(clock),
  },
  (t) => [
    index('queues_revision').on(t.revision),
    // A claim asks which queues have slots of their own.
    index('queues_reserved_slots').on(t.name).where(sql`(${t.definition}->>'reserved_slots')::int > 0`),
  ],
);

/** In columns, not jsonb: the claim reads them. */
export const rateLimits = sluice.table(
  'rate_limits',
  {
    name: exactText('name').primaryKey(),
    /** null: no start limit; 0: paused. */
    limit: integer('limit'),
    perSeconds: integer('per_seconds').notNull(),
    algorithm: text('algorithm', {
      enum: ['sliding_window', 'fixed_window', 'token_bucket', 'calendar_window'],
    }).notNull(),
    /** Of a calendar_window: its unit, and the time zone in which the unit begins. */
    calendar: text('calendar', { enum: ['hour', 'day', 'month'] }),
    timezone: text('timezone'),
    burst: integer('burst').notNull().default(0),
    slackMs: integer('slack_ms').notNull().default(25),
    maxInFlight: integer('max_in_flight'),
    /** The share that jobs leave to live calls. */
    liveReserve: doublePrecision('live_reserve').notNull().default(0),
    scope: text('scope', { enum: ['fleet', 'process'] })
      .notNull()
      .default('fleet'),
    /** How the cost of a job under this limit is estimated; null: it is the job's own. */
    costFrom: jsonb('cost_from'),
    /** JSON pointers to what a call has cost, in its response; null: the cost is not corrected. */
    settleFrom: text('settle_from').array(),
    /** true: a pack costs the sum of its jobs. */
    perItem: boolean('per_item'),
    /** false: a throttled call gives its cost back. */
    countsThrottles: boolean('counts_throttles'),
    byPartition: boolean('by_partition').notNull().default(false),
    sharesCooldown: boolean('shares_cooldown').notNull().default(false),
    upstreams: text('upstreams').array().notNull(),
    queues: text('queues').array().notNull(),
    revision: integer('revision').notNull().default(0),
    /** Set by DELETE: covers nothing any more, but its windows count until they are empty. */
    deletedAt: instant('deleted_at'),
    updatedAt: instant('updated_at').notNull().default(clock),
  },
  (t) => [
    index('rate_limits_revision').on(t.revision),
    // Which limits cover a queue at an upstream.
    index('rate_limits_upstreams').using('gin', t.upstreams).with({ fastupdate: false }),
    index('rate_limits_queues').using('gin', t.queues).with({ fastupdate: false }),
  ],
);

/** What differs for the jobs with one partition key at an upstream. */
export const accounts = sluice.table(
  'accounts',
  {
    upstream: exactText('upstream')
      .notNull()
      .references(() => upstreams.name, { onDelete: 'cascade' }),
    /** Empty: the row is no account, and holds the credentials of the upstream itself. */
    partitionKey: exactText('partition_key').notNull(),
    tenant: exactText('tenant').notNull().default('default'),
    /** null: that of the upstream. */
    baseUrl: text('base_url'),
    /** null: none. */
    headers: jsonb('headers').$type<Record<string, string>>(),
    /** The sizes of limits with `by_partition`, by their names; null: none. */
    limits: jsonb('limits').$type<Record<string, { limit?: number; burst?: number }>>(),
    /** null: no credentials. */
    credentialsType: text('credentials_type'),
    /** Encrypted, as the last PUT gave them. */
    credentials: bytea('credentials'),
    /** Grows when a PUT changes the credentials. */
    credentialsVersion: integer('credentials_version').notNull().default(0),
    /** null: an operator. `both`: an operator has changed values of an application's account. */
    writtenBy: text('written_by', { enum: ['application', 'both'] }),
    revision: integer('revision').notNull().default(0),
    /** Both as in `upstreams`. */
    targetChangedAt: instant('target_changed_at'),
    formerAddresses: jsonb('former_addresses'),
    updatedAt: instant('updated_at').notNull().default(clock),
  },
  (t) => [
    primaryKey({ name: 'accounts_pkey', columns: [t.upstream, t.partitionKey] }),
    index('accounts_with_limits').on(t.partitionKey).where(sql`${t.limits} is not null`),
    index('accounts_with_hosts').on(t.upstream).where(sql`${t.baseUrl} is not null`),
  ],
);

/** Accounts that were deleted, also with their upstream. A row stays while older jobs may exist. */
export const deletedAccounts = sluice.table(
  'deleted_accounts',
  {
    upstream: exactText('upstream').notNull(),
    partitionKey: exactText('partition_key').notNull(),
    deletedAt: instant('deleted_at').notNull().default(clock),
  },
  (t) => [
    primaryKey({ name: 'deleted_accounts_pkey', columns: [t.upstream, t.partitionKey] }),
    index('deleted_accounts_oldest').on(t.deletedAt),
  ],
);

/** The OAuth tokens of credentials. They have a row of their own, so that no PUT of the account can overwrite them. */
export const tokens = sluice.table(
  'tokens',
  {
    upstream: exactText('upstream').notNull(),
    partitionKey: exactText('partition_key').notNull(),
    /** Of the credentials to which the tokens and the failures belong. */
    credentialsVersion: integer('credentials_version').notNull(),
    /** Grows with each access token. */
    version: integer('version').notNull().default(0),
    /** Encrypted; null: there is none. One that the API has refused stays, with a `usable_until` in 1970. */
    accessToken: bytea('access_token'),
    /** Encrypted `Grants` (src/engine/decisions/credentials/grants.ts); null: the provider has not replaced a refresh token. */
    refreshToken: bytea('refresh_token'),
    /** Grows with each refresh token that is stored. */
    rotations: integer('rotations').notNull().default(0),
    /** When the access token was stored. */
    fetchedAt: instant('fetched_at'),
    /** From this time, a claim that uses the access token asks for the next one. */
    refreshAt: instant('refresh_at'),
    /** No call is admitted with the access token after this time. */
    usableUntil: instant('usable_until'),
    /** When a worker should fetch a token; null: none is wanted. */
    fetchAt: instant('fetch_at'),
    /** Until when one worker may fetch; null: none does. */
    leaseUntil: instant('lease_until'),
    /** Of the last lease, until its result is written. A write with another one is stale. */
    leaseId: uuid('lease_id'),
    /** After a failed fetch, the next one begins no earlier. After a repeated token, refused jobs wait until then. */
    retryAt: instant('retry_at'),
    /** Until then, the token is new, and its refusal counts towards a stop; null: a call was accepted since the last refusal. */
    trialUntil: instant('trial_until'),
    /** It replaces a token with which no call succeeded, so it stays new however long it waits. */
    replacesUnproven: boolean('replaces_unproven').notNull().default(false),
    /** Until then, a job that is refused while others succeed causes no fetch. */
    quietUntil: instant('quiet_until'),
    /** Of the response to the last fetch, if that failed. */
    status: smallint('status'),
    /** Fetches in a row that failed. */
    failures: integer('failures').notNull().default(0),
    /** Why the last fetch failed, without credentials. */
    error: text('error'),
    /** The kind of `error`, while that is set. */
    errorCode: text('error_code'),
    /** When the last fetch was throttled. After another account's success: until when fetches go singly. */
    throttledUntil: instant('throttled_until'),
    /** A hash of the origin of `token_url`, which is encrypted. Empty until a worker has leased a fetch. */
    host: text('host').notNull().default(''),
    /** When that throttle's Retry-After ends. A success at the host clears it (sql/targets/token-pause.sql). */
    hostUntil: instant('host_until'),
    /** When the provider refused the credentials for good; null: it has not. */
    refusedAt: instant('refused_at'),
  },
  (t) => [
    primaryKey({ name: 'tokens_pkey', columns: [t.upstream, t.partitionKey] }),
    foreignKey({
      name: 'tokens_account',
      columns: [t.upstream, t.partitionKey],
      foreignColumns: [accounts.upstream, accounts.partitionKey],
    }).onDelete('cascade'),
    index('tokens_wanted').on(t.upstream, t.fetchAt).where(sql`${t.fetchAt} is not null`),
    index('tokens_throttled').on(t.upstream, t.throttledUntil).where(sql`${t.throttledUntil} is not null`),
    index('tokens_failing').on(t.upstream).where(sql`${t.error} is not null`),
  ],
);

/** What the config file has said about a definition. With it, a start tells an edit of the file from a change through the API. */
export const filedDefinitions = sluice.table(
  'filed_definitions',
  {
    /** As the file names it: `rate_limits`. */
    kind: text('kind').notNull(),
    name: exactText('name').notNull(),
    /** The entry as the file stated it when it was last applied; null: it never was. */
    applied: jsonb('applied'),
    /** The values that the entry then had, with its defaults. A stored value that differs has come through the API. */
    agreed: jsonb('agreed'),
    /** The entry at the last start; null: the file no longer has it. */
    wanted: jsonb('wanted'),
    /** Only a file with a higher revision creates the definition again after a DELETE. */
    revision: integer('revision').notNull(),
    /** How `wanted` differs from the stored definition, without secret values; null: no difference is known. */
    difference: jsonb('difference'),
  },
  (t) => [
    primaryKey({ name: 'filed_definitions_pkey', columns: [t.kind, t.name] }),
    index('filed_definitions_differing').on(t.kind, t.name).where(sql`${t.difference} is not null`),
  ],
);

/** One row, bumped by every change of a definition, so that `fn.job_writes` notices the change. */
export const definitionVersion = sluice.table('definition_version', {
  onlyRow: boolean('only_row').primaryKey().default(true),
  version: bigint('version', { mode: 'number' }).notNull().default(0),
});

/** The latest time that the database's clock has shown (sql/duties/clock-steps.sql). */
export const clockReading = sluice.table('clock_reading', {
  onlyRow: boolean('only_row').primaryKey().default(true),
  at: instant('at').notNull(),
});

/** The key that seals the cursors of lists (src/http/cursor-seal.ts), so that every replica can open them. */
export const cursorKeys = sluice.table('cursor_keys', {
  onlyRow: boolean('only_row').primaryKey().default(true),
  key: bytea('key').notNull(),
});

/**
 * Records the transaction and the table of its only row. After a restore from a backup, they no longer match
 * (sql/actions/restored.sql).
 */
export const origin = sluice.table('origin', {
  onlyRow: boolean('only_row').primaryKey().default(true),
  /** null: an operator said that the database was restored. */
  writtenBy: xid('written_by'),
  writtenTo: oid('written_to').notNull(),
  /** null: the server does not say. */
  timeline: integer('timeline'),
  /** Whether commits wait for a standby, so that a failover loses none (sql/actions/failover.sql). null: it is not known. */
  synchronous: boolean('synchronous'),
  /** When Sluice last noticed a failover that may have lost commits. null: never. */
  failoverAt: instant('failover_at'),
});

// ---------------------------------------------------------------------------------------------- lanes and windows

/**
 * A queue at an upstream: what all its lanes have in common. Coverage, ordering and pauses are worked out when a definition
 * changes, so that the claim reads one row. `opens_at` in the future closes all lanes of the group at once.
 */
export const laneGroups = sluice.table(
  'lane_groups',
  {
    id: integer('id').primaryKey().generatedAlwaysAsIdentity(),
    queue: exactText('queue').notNull(),
    upstream: exactText('upstream').notNull(),
    fifo: boolean('fifo').notNull().default(false),
    /** Limits with one window for all, and limits with a window per partition key; by name, sorted. */
    sharedLimits: text('shared_limits').array().notNull().default(sql`'{}'`),
    partitionLimits: text('partition_limits').array().notNull().default(sql`'{}'`),
    /** Limits for which each worker keeps a bucket of its own. */
    processLimits: text('process_limits').array().notNull().default(sql`'{}'`),
    /** Calls in flight are counted, for `max_in_flight` or `rate_headers`. */
    counted: boolean('counted').notNull().default(false),
    /** No claim reads the group before this time. It is only a hint (sql/lanes/wake.sql). */
    opensAt: instant('opens_at').notNull().default(longAgo),
    /** When it last was visited in a contest, and after which tenant the next contest begins (sql/claim/3-contest/contest.sql). */
    servedAt: instant('served_at').notNull().default(longAgo),
    lastTenant: exactText('last_tenant').notNull().default(''),
    /** Why it is closed, and the name of what closes it. */
    closedBy: text('closed_by'),
    closedName: text('closed_name'),
  },
  (t) => [
    uniqueIndex('lane_groups_queue_upstream_key').on(t.queue, t.upstream),
    index('lane_groups_upstream').on(t.upstream),
    index('lane_groups_due').on(t.opensAt),
  ],
);

/**
 * Lanes that an answer has stopped (a 401, or a rule of the upstream), with the evidence. See src/engine/decisions/targets/stop.ts.
 */
export const stops = sluice.table('stops', {
  laneId: bigint('lane_id', { mode: 'number' }).primaryKey(),
  state: text('state', { enum: ['asking', 'stopped', 'resumed'] }).notNull(),
  /** The job whose answer stopped the lane. */
  jobId: uuid('job_id').notNull(),
  status: smallint('status'),
  /** The upstream's own words. */
  message: text('message'),
  at: instant('at').notNull(),
  /** The stop applies to the jobs up to this one. A later job with other headers may try. null: all jobs. */
  lastSeq: bigint('last_seq', { mode: 'number' }),
  /** Such a job got a different response, so the later jobs run as usual. */
  laterJobsPass: boolean('later_jobs_pass').notNull().default(false),
  /** Jobs that were refused since the stop began. Each gets one more call if the job that tries is accepted. */
  refused: uuid('refused').array().notNull().default(sql`'{}'`),
  /** Jobs that were refused with earlier credentials. A try avoids them. */
  suspects: uuid('suspects').array().notNull().default(sql`'{}'`),
  /** Tries that were refused. */
  tries: integer('tries').notNull().default(0),
  /** When one job tries again, and the wait that ends then. null: the stop waits for a person. */
  probeAt: instant('probe_at'),
  probeSeconds: integer('probe_s'),
});

/** The permits that a lane has missed in a row (sql/settle/missed-permits.sql). Its next call deletes the row. */
export const missedPermits = sluice.table(
  'missed_permits',
  {
    laneId: bigint('lane_id', { mode: 'number' }).primaryKey(),
    groupId: integer('group_id').notNull(),
    misses: bigint('misses', { mode: 'number' }).notNull(),
    firstAt: instant('first_at').notNull(),
    lastAt: instant('last_at').notNull(),
    /** The longest time from a claim to the settle of its miss. */
    trySeconds: doublePrecision('try_s').notNull(),
  },
  (t) => [index('missed_permits_group').on(t.groupId, t.lastAt)],
);

/** What the retries of a lane owe its other jobs (sql/lanes/retry-debt.sql). A lane has a row once a retry has failed. */
export const retryDebts = sluice.table('retry_debts', {
  laneId: bigint('lane_id', { mode: 'number' }).primaryKey(),
  /** The retries yield until so many first calls have ended, and until this time. */
  calls: bigint('calls', { mode: 'number' }).notNull(),
  until: instant('until').notNull(),
});

/** The one worker that may claim the jobs of an upstream, because it connects for them (sql/claim/next-calls.sql). */
export const reservedUpstreams = sluice.table('reserved_upstreams', {
  upstream: exactText('upstream').primaryKey(),
  workerId: uuid('worker_id').notNull(),
  until: instant('until').notNull(),
});

export const lanes = sluice.table(
  'lanes',
  {
    id: bigint('id', { mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
    groupId: integer('group_id').notNull(),
    tenant: exactText('tenant').notNull(),
    /** Empty: jobs without a partition key. */
    partitionKey: exactText('partition_key').notNull(),
    /** Its position among the lanes of its tenant and group (`fn.advance_lane`). */
    virtualTime: doublePrecision('virtual_time').notNull().default(0),
    /** When a closed lane opens. It is only a hint (sql/lanes/wake.sql). */
    opensAt: instant('opens_at').notNull().default(longAgo),
    /** null: open. */
    closedBy: text('closed_by'),
    closedName: text('closed_name'),
    /** Since when the lane has no due jobs. Written by the claim that found it empty. */
    emptiedAt: instant('emptied_at'),
    /** Where its ready jobs are, while dead entries make searches long (sql/lanes/spans.sql). */
    mark: jsonb('mark'),
    /** How long its calls take, in seconds (sql/claim/4-visit/slow-lanes.sql). null: none has ended. */
    callS: doublePrecision('call_s'),
  },
  (t) => [
    uniqueIndex('lanes_group_partition_tenant').on(t.groupId, t.partitionKey, t.tenant),
    index('lanes_open').on(t.groupId, t.tenant, t.virtualTime, t.id).where(sql`${t.closedBy} is null`),
    // Empty lanes are in none of these indexes.
    index('lanes_closed_turn').on(t.groupId, t.tenant, t.virtualTime).where(sql`${t.closedBy} <> 'empty'`),
    index('lanes_closed_until').on(t.groupId, t.opensAt).where(sql`${t.closedBy} <> 'empty'`),
  ],
);

/**
 * Live state of a fleet rate limit, one row for a limit and a partition; see src/engine/model/windows/rate-window.ts for the
 * arithmetic.
 */
export const rateWindows = sluice.table(
  'rate_windows',
  {
    limitName: exactText('limit_name').notNull(),
    partitionKey: exactText('partition_key').notNull().default(''),
    algorithm: text('algorithm').notNull(),
    /** Sub-window width and how long an admission counts, in microseconds: what `ring` was written with. */
    widthUs: bigint('width_us', { mode: 'number' }).notNull().default(0),
    horizonUs: bigint('horizon_us', { mode: 'number' }).notNull().default(0),
    ring: integer('ring').array(),
    /** Absolute numbers of the newest and the oldest sub-window that count. */
    head: bigint('head', { mode: 'number' }).notNull().default(0),
    tail: bigint('tail', { mode: 'number' }).notNull().default(0),
    used: bigint('used', { mode: 'number' }).notNull().default(0),
    /** fixed_window: when it opened; token_bucket: when `level` was true; sliding_window: when the ring was built. */
    anchorAt: instant('anchor_at'),
    level: doublePrecision('level').notNull().default(0),
    paused: boolean('paused').notNull().default(false),
    /** How long the latest permit was valid, in milliseconds. */
    permitMs: integer('permit_ms'),
    /** The virtual times of the flows that compete for the window (sql/windows/virtual-time.sql). */
    turns: jsonb('turns'),
    /** Until then, jobs compete for its room (sql/claim/6-room/saved-room.sql). */
    fullUntil: instant('full_until'),
    /** The latest booked start (sql/windows/book.sql). */
    bookedUntil: instant('booked_until'),
  },
  // Not unique, because the check would scan every dead version of a row until vacuum removes it. Writers hold an
  // advisory lock when they create a row.
  (t) => [index('rate_windows_name').on(t.limitName, t.partitionKey)],
);

/**
 * What responses have said about a target, a host or a limit: the state of the controller (src/engine/decisions/targets). A healthy one has
 * no row.
 */
export const targets = sluice.table(
  'targets',
  {
    kind: text('kind', { enum: ['upstream', 'host', 'limit'] }).notNull(),
    /** Of the upstream or the limit. */
    name: exactText('name').notNull(),
    /** Empty: the whole. A space: the jobs without a partition key. For a host: its origin, unless that is the upstream's. */
    partitionKey: exactText('partition_key').notNull().default(''),
    /** The transaction that last changed it, unless that was a claim or an intake. */
    version: bigint('version', { mode: 'number' }).notNull().default(0),
    changedAt: instant('changed_at').notNull().default(clock),
    /** No call starts before. */
    until: instant('until').notNull().default(longAgo),
    /** How many calls admitted since `until` may be in flight; null: full rate. */
    ramp: integer('ramp'),
    /** Consecutive throttles or failed probes. */
    inRow: integer('in_row').notNull().default(0),
    /** Why it last closed, and the evidence. The probe avoids this job. */
    reason: text('reason').notNull().default(''),
    status: integer('status'),
    header: text('header'),
    jobId: uuid('job_id'),
    at: instant('at').notNull().default(longAgo),
    /** When an outage began that no success has ended; null: there is none. */
    outageSince: instant('outage_since'),
    /** The job that failed last, if no call has succeeded since. */
    failedJob: uuid('failed_job'),
    /** What the upstream has said about its own quota, if it is short. */
    quotaLeft: integer('quota_left'),
    /** The calls that may start together at the reset, which is `quotaUntil`. */
    quotaSize: integer('quota_size'),
    quotaUntil: instant('quota_until'),
    quotaAt: instant('quota_at'),
    /** `quotaLeft` counts the calls that were admitted before. */
    quotaFrom: instant('quota_from'),
    /** `TokensLeft[]` (src/engine/decisions/targets/state.ts). */
    quotaTokens: jsonb('quota_tokens'),
    /** The pace, and since when it is in force; null: none is. */
    perSecond: doublePrecision('per_second'),
    paceSince: instant('pace_since'),
    /** The calls that the pace lets be in flight. It then does not space them, and `perSecond` is only measured. */
    paceInFlight: integer('pace_in_flight'),
    /** Of the refusal that last lowered the pace; null: `"pace": "even"` has set it. */
    paceStatus: integer('pace_status'),
    /** When the pace is forgotten, unless another call is refused. */
    paceUntil: instant('pace_until'),
    /** When the last call that was admitted may start. */
    lastStartAt: instant('last_start_at'),
    /** What else the controller remembers. */
    memory: jsonb('memory').notNull().default({}),
    /** The end of an operator's last cooldown. While it equals `until`, `reason` has the operator's words. */
    operatorUntil: instant('operator_until'),
    /** The calls that may be in flight, because more would make the API too slow; null: no such limit. */
    overloadInFlight: integer('overload_in_flight'),
    /** When that limit and `overloadMemory` are forgotten, unless a call confirms them. */
    overloadUntil: instant('overload_until'),
    /** The state of the rule that sets that limit. */
    overloadMemory: jsonb('overload_memory'),
  },
  (t) => [
    primaryKey({ name: 'targets_pkey', columns: [t.name, t.partitionKey, t.kind] }),
    index('targets_paced').on(t.name).where(sql`${t.paceSince} is not null`),
  ],
);

// ---------------------------------------------------------------------------------------------- batches and jobs

export const batches = sluice.table(
  'batches',
  {
    id: uuid('id').primaryKey(),
    tenant: exactText('tenant').notNull(),
    correlationId: text('correlation_id'),
    /** The request's own Idempotency-Key and the SHA-256 of its body. */
    requestKey: exactText('request_key'),
    requestFingerprint: bytea('request_fingerprint'),
    total: integer('total').notNull(),
    accepted: integer('accepted').notNull(),
    duplicate: integer('duplicate').notNull(),
    conflict: integer('conflict').notNull(),
    rejected: integer('rejected').notNull(),
    cancelledAt: instant('cancelled_at'),
    /** The W3C Trace Context of the submission; null: it had none. */
    traceparent: text('traceparent'),
    createdAt: instant('created_at').notNull().default(clock),
    /** Retention has seen that no key of its items is kept any more. */
    keysGone: boolean('keys_gone').notNull().default(false),
    /** For people, such as the name of its file; null: it has none. */
    name: text('name'),
    /** The upstreams of its accepted and duplicate items; null: an earlier release stored the batch. */
    upstreams: text('upstreams').array(),
    /** The lowest seq that a job after its first item has inherited from a superseded job; null: none has. */
    inheritedSeq: bigint('inherited_seq', { mode: 'number' }),
    /** Its duplicates whose job had succeeded at another address. */
    elsewhere: integer('elsewhere').notNull().default(0),
    /** Sluice has closed its silent stream, so items may be missing. */
    isAbandoned: boolean('is_abandoned').notNull().default(false),
    /** `Principal.key` of the request that created it. It is no foreign key, because it outlasts a deleted key. */
    apiKeyId: text('api_key_id'),
    /** When a key of its jobs last came again (sql/actions/renew-batches.sql); null: never. */
    renewedAt: instant('renewed_at'),
  },
  (t) => [
    uniqueIndex('batches_request_key').on(t.tenant, t.requestKey).where(sql`${t.requestKey} is not null`),
    // Retention's walks, the oldest first.
    index('batches_age').on(t.createdAt, t.id),
    index('batches_keys_left').on(t.createdAt, t.id).where(sql`not ${t.keysGone}`),
    index('batches_newest').on(t.tenant, t.id),
    index('batches_cancelled').on(t.cancelledAt).where(sql`${t.cancelledAt} is not null`),
  ],
);

/** Cancels of batches that have not yet reached all jobs (src/features/interventions/cancel.ts). */
export const batchCancels = sluice.table('batch_cancels', {
  batchId: uuid('batch_id').primaryKey(),
  tenant: exactText('tenant').notNull(),
  /** Each step of the cancel extends it. After this time, a worker takes the cancel over. */
  until: instant('until').notNull(),
});

/** The file from which a batch was made, in parts, so that its table can be downloaded with the answers. */
export const batchFiles = sluice.table(
  'batch_files',
  {
    batchId: uuid('batch_id')
      .notNull()
      .references(() => batches.id, { onDelete: 'cascade' }),
    part: integer('part').notNull(),
    bytes: bytea('bytes').notNull(),
    /** How the file was read and what is added to it; only in part 0. */
    settings: jsonb('settings'),
  },
  (t) => [primaryKey({ name: 'batch_files_pkey', columns: [t.batchId, t.part] })],
);

/**
 * Which calls wrote a result table. Retention leaves these rows; src/features/runs limits their number. A run without a service
 * also keeps the digests of its earlier secrets here (src/clients/in-process/service/earlier-secrets.ts).
 */
export const runRecords = sluice.table(
  'run_records',
  {
    tenant: text('tenant').notNull(),
    /** Of `record`. */
    digest: text('digest').notNull(),
    record: jsonb('record').notNull(),
    recordedAt: instant('recorded_at').notNull().default(clock),
  },
  (t) => [primaryKey({ name: 'run_records_pkey', columns: [t.tenant, t.digest] })],
);

/**
 * Batches that came as a stream and have not been ended: they are incomplete for as long as their row is here. In a table of
 * its own, so that a chunk rewrites no more than this narrow row and the counts.
 */
export const batchStreams = sluice.table('batch_streams', {
  batchId: uuid('batch_id').primaryKey(),
  /** The stream that may add to it; a chunk of any other is refused. */
  holder: uuid('holder').notNull(),
  /** Until when the holder owns the batch. A time in the past: since when the holder has been silent. */
  heldUntil: instant('held_until').notNull(),
});

/** Batches with a callback, until their end is reported. With `ended_again`, the row stays (sql/jobs/batch-ends.sql). */
export const batchEnds = sluice.table(
  'batch_ends',
  {
    batchId: uuid('batch_id')
      .primaryKey()
      .references(() => batches.id, { onDelete: 'cascade' }),
    upstream: exactText('upstream').notNull(),
    path: text('path').notNull(),
    events: text('events').array().notNull(),
    /** `due`: to be checked. `ended`: to be reported. */
    state: text('state', { enum: ['due', 'waiting', 'ended', 'reported'] })
      .notNull()
      .default('due'),
    /** The unfinished job that a waiting batch waits for; null: it waits for the end of its stream. */
    waitsFor: uuid('waits_for'),
    /** The next check reads the items below this index; null: all items. */
    below: integer('below'),
    checkedAt: instant('checked_at').notNull().default(clock),
    /** Grows when the batch is retried, closed or cancelled. */
    version: integer('version').notNull().default(0),
    /** How often the batch has ended, and a text that identifies its last end. */
    ends: integer('ends').notNull().default(0),
    lastEnd: text('last_end'),
  },
  (t) => [
    index('batch_ends_state').on(t.state, t.checkedAt),
    index('batch_ends_waits_for').on(t.waitsFor).where(sql`${t.waitsFor} is not null`),
  ],
);

/** What has happened since the last check of `batch_ends`, with one row for each statement. */
export const batchChanges = sluice.table('batch_changes', {
  id: bigint('id', { mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
  /** A cancelled batch counts as closed. */
  kind: text('kind', { enum: ['jobs_ended', 'jobs_held', 'jobs_retried', 'batch_closed'] }).notNull(),
  /** Of the jobs or the batch. */
  ids: uuid('ids').array().notNull(),
});

/** Batches that report when their jobs wait for a person (sql/duties/needed-actions.sql). */
export const actionCallbacks = sluice.table(
  'action_callbacks',
  {
    batchId: uuid('batch_id')
      .primaryKey()
      .references(() => batches.id, { onDelete: 'cascade' }),
    upstream: exactText('upstream').notNull(),
    path: text('path').notNull(),
    /** No worker checks the batch before this time. Infinity: it has ended. */
    checkAt: instant('check_at').notNull().default(longAgo),
    /** How many callbacks were stored. */
    sent: integer('sent').notNull().default(0),
    /** The idempotency key of the last one's job. */
    lastKey: exactText('last_key'),
    /** The waits that callbacks have named: `Reported` (src/features/submit/needed-actions.ts). */
    reported: jsonb('reported').$type<Record<string, number>>().notNull().default({}),
  },
  (t) => [index('action_callbacks_due').on(t.checkAt)],
);

/**
 * Batches that retention has deleted, while their items and jobs are still being deleted piece by piece. After a crash the next
 * round finds them here.
 */
export const retiredBatches = sluice.table('retired_batches', {
  batchId: uuid('batch_id').primaryKey(),
  /** Of the batch, for the receipts of its jobs. */
  renewedAt: instant('renewed_at'),
});

const item = () => ({
  batchId: uuid('batch_id').notNull(),
  index: integer('index').notNull(),
  /** null: none was given, or it was not a legal key. */
  idempotencyKey: exactText('idempotency_key'),
  keySource: text('key_source', { enum: ['given', 'derived'] }),
  verdict: text('verdict', { enum: ['accepted', 'duplicate', 'conflict', 'rejected'] }).notNull(),
  jobId: uuid('job_id'),
  /** The state of the job at the time of the verdict, so that a replay is the first answer again. */
  jobState: text('job_state').$type<JobState>(),
  /** JSON text: [{pointer, code, message}]. */
  errors: text('errors'),
  /** For a stream: the SHA-256 of the line. A resumed stream is compared with it. */
  line: bytea('line'),
});

/**
 * Items with a row of their own: duplicates, conflicts, rejected items, and all items of a stream. Accepted items of a JSON batch
 * are read from their jobs (`jobs.item_index`). The view `batch_items` combines both (drizzle/0012_items_of_jobs.sql). Always ask
 * the view for an index from 0 on, because it shows jobs with a stored item at -1. The view has no `label` and no `ignored`.
 */
export const storedItems = sluice.table(
  'stored_items',
  {
    ...item(),
    label: text('label'),
    /** The fields in which a duplicate differed from its job; null: none. */
    ignored: text('ignored').array(),
  },
  (t) => [
    primaryKey({ name: 'batch_items_pkey', columns: [t.batchId, t.index] }),
    // Which other batches have a job as a duplicate (sql/reports/batch-activity.sql).
    index('batch_items_duplicates').on(t.jobId).where(sql`${t.verdict} = 'duplicate'`),
    // The other items that an erasure must find (sql/erasure/erase-jobs.sql).
    index('batch_items_erasable')
      .on(t.jobId)
      .where(sql`${t.verdict} = 'conflict' or ${t.verdict} = 'accepted' and ${t.label} is not null`),
    // For `fn.describe_rejection`.
    index('batch_items_rejected').on(t.idempotencyKey, t.batchId, t.index).where(sql`${t.verdict} = 'rejected'`),
  ],
);

export const batchItems = sluice.view('batch_items', item()).existing();

/** The call to make. Written once; only a person's retry (retry-jobs.ts), a pack that fails and an erasure touch it again. */
export const jobs = sluice.table(
  'jobs',
  {
    id: uuid('id').primaryKey(),
    tenant: exactText('tenant').notNull(),
    batchId: uuid('batch_id').notNull(),
    laneId: bigint('lane_id', { mode: 'number' }).notNull(),
    /** -priority: with seq the position in the lane. */
    rank: integer('rank').notNull(),
    /** Order of acceptance. A job that supersedes another inherits it. */
    seq: bigint('seq', { mode: 'number' }).notNull(),
    queue: exactText('queue').notNull(),
    upstream: exactText('upstream').notNull(),
    /** Empty: none. */
    partitionKey: exactText('partition_key').notNull().default(''),
    idempotencyKey: exactText('idempotency_key').notNull(),
    keySource: text('key_source', { enum: ['given', 'derived'] }).notNull(),
    method: text('method').$type<Method>().notNull(),
    path: text('path').notNull(),
    /** JSON text of the item's own headers, names in lower case; null: none. */
    headers: text('headers'),
    /** JSON text of `body`, or of `body_text` as a JSON string (so NUL is escaped); null: no body. */
    body: text('body'),
    bodyIsText: boolean('body_is_text').notNull().default(false),
    /** The text is base64, and its bytes are sent. */
    bodyIsBase64: boolean('body_is_base64').notNull().default(false),
    cost: integer('cost').notNull().default(1),
    /** Costs that differ from `cost`, by rate limit: given with the item, or estimated when it was stored. null: none. */
    costs: jsonb('costs').$type<Record<string, number>>(),
    /** null: the upstream's. */
    maxAttempts: integer('max_attempts'),
    /** null: the upstream's. */
    timeoutMs: integer('timeout_ms'),
    payloadVersion: text('payload_version'),
    /** JSON text, as it was written; null: none. */
    metadata: text('metadata'),
    /** null: none. With a key, the job has a row in `ordered_jobs`. */
    orderingKey: exactText('ordering_key'),
    supersede: boolean('supersede').notNull().default(false),
    correlationId: text('correlation_id'),
    runAt: instant('run_at'),
    expiresAt: instant('expires_at'),
    createdAt: instant('created_at').notNull().default(clock),
    /** When a person last retried the job; null: never. */
    retriedAt: instant('retried_at'),
    /** Set by a manual retry. The age of the key counts from this time, if it is later than the first send. */
    keyAgeFrom: instant('key_age_from'),
    /** How many times a person has asked for a new outbound key. */
    freshKeys: integer('fresh_keys').notNull().default(0),
    /** The index of the item that created the job. -1: the item has a row in `stored_items`, or was deleted. */
    itemIndex: integer('item_index').notNull().default(-1),
    /** The label of the item that created the job; null: none. */
    label: text('label'),
    /** The API may have applied this pack, so the job is sent only with it (sql/claim/7-take/sealed-packs.sql). null: there is none. */
    sealedPack: uuid('sealed_pack'),
    /** After a split: the most jobs in its next pack. null: `max_items`. */
    packCap: smallint('pack_cap'),
    /** Its next call is a question (sql/jobs/questions.sql). */
    asksFirst: boolean('asks_first').notNull().default(false),
    /** When a person asked for its call by a retry that looks first, and does not renew the age of its key. */
    callAskedAt: instant('call_asked_at'),
    /** Since when it waits for a lookup although it will make no further call (sql/actions/last-lookups.sql). */
    lastLookupSince: instant('last_lookup_since'),
    /** When the last call in doubt ended among the jobs that it replaces (sql/jobs/doubts.sql). */
    inheritedDoubtAt: instant('inherited_doubt_at'),
    /** The API has accepted its last call, and no poll has found the end of that work (sql/jobs/operations.sql). */
    operation: jsonb('operation'),
    /** When its request and its answers were erased; null: they are there. */
    erasedAt: instant('erased_at'),
  },
  (t) => [
    index('jobs_batch').on(t.batchId, t.itemIndex, t.id),
    // Ids ascend with acceptance, so these give the newest first; see leads.ts for which of them leads when.
    index('jobs_newest').on(sql.raw(jobsKind('tenant', 'queue', 'upstream')), t.id),
    index('jobs_ordering_key')
      .on(sql.raw(orderingKind('tenant', 'ordering_key')), t.id)
      .where(sql`${t.orderingKey} is not null`),
    index('jobs_inherited_doubt').on(t.id).where(sql`${t.inheritedDoubtAt} is not null`),
    index('jobs_correlation').on(t.correlationId, t.id).where(sql`${t.correlationId} is not null`),
  ],
);

/** Jobs that share a call (sql/claim/7-take/packs.sql). A claim writes the row. It stays as long as an attempt names it. */
export const packs = sluice.table('packs', {
  id: uuid('id').primaryKey(),
  /** In the order of their elements. The first one leads, and is charged for the call. */
  jobIds: uuid('job_ids').array().notNull(),
  /** Of the entry of `packs` that applied. */
  entryHash: uuid('entry_hash').notNull(),
  /** A keyed hash of the body with the fields of its credentials (pack-fields.ts). null: they have set none. */
  bodyHash: text('body_hash'),
  isRepeatable: boolean('is_repeatable').notNull(),
  /** What the call costs, by rate limit. null: as much as its only job. */
  costs: jsonb('costs').$type<Record<string, number>>(),
});

/** Order of acceptance; only accepted items take from it. */
export const jobSequence = sluice.sequence('job_seq', { cache: 1 });

/** Outlives the job's rows: a key is known until it expires. */
export const idempotencyKeys = sluice.table(
  'idempotency_keys',
  {
    tenant: exactText('tenant').notNull(),
    key: exactText('key').notNull(),
    fingerprint: bytea('fingerprint').notNull(),
    /** false: an earlier release stored the key, so its fingerprint has numbers that were rounded to doubles. */
    exactNumbers: boolean('exact_numbers').notNull().default(false),
    jobId: uuid('job_id').notNull(),
    createdAt: instant('created_at').notNull().default(clock),
  },
  (t) => [primaryKey({ name: 'idempotency_keys_pkey', columns: [t.tenant, t.key] })],
);

/**
 * Expired keys of jobs that still exist, so that these jobs can be found by key. An index on `jobs` would slow down
 * every submission. A reused key has several rows.
 */
export const formerKeys = sluice.table(
  'former_keys',
  {
    tenant: exactText('tenant').notNull(),
    key: exactText('key').notNull(),
    jobId: uuid('job_id').notNull(),
  },
  (t) => [primaryKey({ name: 'former_keys_pkey', columns: [t.tenant, t.key, t.jobId] })],
);

/** An ordering key of a tenant, upstream and partition key, while it has jobs. See sql/order/heads.sql. */
export const orderingKeys = sluice.table('ordering_keys', {
  /** A hash of the four names. */
  id: uuid('id').primaryKey(),
  /** The job that was released last. It may have ended. */
  head: uuid('head'),
  /** No later job has had an effect, apart from the head and from `order_checks` (sql/order/overtaken.sql). */
  effectPosition: bigint('effect_position', { mode: 'number' }).notNull().default(0),
  /** The last position of a deleted job that may have had an effect, while earlier jobs stayed. */
  deletedPosition: bigint('deleted_position', { mode: 'number' }).notNull().default(0),
});

/** The jobs with an ordering key, in every state. */
export const orderedJobs = sluice.table(
  'ordered_jobs',
  {
    jobId: uuid('job_id').primaryKey(),
    orderId: uuid('order_id').notNull(),
    /** Order of acceptance. A replacement has the position of the replaced job. */
    position: bigint('position', { mode: 'number' }).notNull(),
    /** The job has not ended and is not dismissed, so it blocks later jobs. */
    isOpen: boolean('is_open').notNull(),
    /** The end of a backoff that the job keeps while it is blocked; null: none. */
    notBefore: instant('not_before'),
    /** The first refusals of the jobs that it has superseded (sql/order/records.sql); null: none. */
    refusals: jsonb('refusals'),
    /** A receipt has ended the job while this worker was making its call. null: no such call runs. */
    calledBy: uuid('called_by'),
    callEndsBy: instant('call_ends_by'),
  },
  (t) => [
    index('ordered_jobs_position').on(t.orderId, t.position, t.isOpen),
    index('ordered_jobs_open').on(t.orderId, t.position).where(sql`${t.isOpen}`),
  ],
);

/** Ordering keys whose next job may be able to start. A key can have many rows, so that no writer waits for another. */
export const orderChecks = sluice.table(
  'order_checks',
  {
    orderId: uuid('order_id').notNull(),
    id: uuid('id').notNull().defaultRandom(),
    /** As in `ordering_keys`; null: the jobs that caused the check had no effect. */
    effectPosition: bigint('effect_position', { mode: 'number' }),
    deletedPosition: bigint('deleted_position', { mode: 'number' }),
    dueAt: instant('due_at').notNull().defaultNow(),
  },
  (t) => [primaryKey({ name: 'order_checks_pkey', columns: [t.orderId, t.id] }), index('order_checks_due').on(t.dueAt)],
);

/** Retries and redrives of many jobs that are in progress (src/features/failures/keep-order.ts). */
export const bulkRetries = sluice.table('bulk_retries', {
  id: uuid('id').primaryKey(),
  tenant: exactText('tenant').notNull(),
  beganAt: instant('began_at').notNull(),
  /** The request extends it. After this time, its process has died. */
  until: instant('until').notNull(),
});

/** Due now; read by the claim in key order. */
export const readyJobs = sluice.table(
  'ready_jobs',
  {
    laneId: bigint('lane_id', { mode: 'number' }).notNull(),
    rank: integer('rank').notNull(),
    seq: bigint('seq', { mode: 'number' }).notNull(),
    jobId: uuid('job_id').notNull(),
    cost: integer('cost').notNull(),
    expiresAt: instant('expires_at'),
    /** Since when it could have run: the start of its wait for a slot. */
    eligibleAt: instant('eligible_at').notNull(),
    ...ledger(),
    reconcileFailures: reconcileFailures(),
    failingSince: failingSince(),
    yieldsUntil: yieldsUntil(),
    /** Its rank, if its next step is a question, which goes before older calls (sql/claim/7-take/search.sql). */
    questionRank: integer('question_rank'),
    /** The transaction that made it ready (sql/lanes/spans.sql). */
    writtenBy: xid8('written_by').default(sql`pg_current_xact_id()`),
  },
  (t) => [
    primaryKey({ name: 'ready_jobs_pkey', columns: [t.laneId, t.rank, t.seq] }),
    // The condition keeps the planner from using this index for other searches in a lane.
    index('ready_jobs_written').on(t.laneId, t.writtenBy).where(sql`${t.writtenBy} is not null`),
    index('ready_jobs_questions').on(t.laneId, t.questionRank, t.seq).where(sql`${t.questionRank} is not null`),
    index('ready_jobs_retries').on(t.laneId, t.rank, t.calls, t.seq).where(sql`${t.yieldsUntil} is not null`),
    index('ready_jobs_called').on(t.jobId).where(sql`(${t.calls} > 0 or ${t.outcomeUnknown})::int = 1`),
    index('ready_jobs_expiry').on(t.expiresAt).where(sql`${t.expiresAt} is not null`),
    index('ready_jobs_failing_since').on(t.failingSince).where(sql`${t.failingSince} is not null`),
  ],
);

/** Held by a worker, under its lease. */
export const runningJobs = sluice.table(
  'running_jobs',
  {
    jobId: uuid('job_id').primaryKey(),
    laneId: bigint('lane_id', { mode: 'number' }).notNull(),
    groupId: integer('group_id').notNull(),
    rank: integer('rank').notNull(),
    seq: bigint('seq', { mode: 'number' }).notNull(),
    cost: integer('cost').notNull(),
    expiresAt: instant('expires_at'),
    eligibleAt: instant('eligible_at').notNull(),
    workerId: uuid('worker_id').notNull(),
    admittedAt: instant('admitted_at').notNull(),
    /** The booked start. null: the call starts at its admission. */
    bookedFor: instant('booked_for'),
    /**
     * Windows it was charged to, so that a permit that was not used can go back: `s` (shared) or `p` (of its partition key),
     * microseconds of the charge, name of the limit, and the cost there if it is not `cost`, as in
     * `s:1790000000000000:stripe,p:…`; null: none.
     */
    charged: text('charged'),
    /** Whether the job counts as in flight for `max_in_flight`, a probe limit or a fifo queue. */
    counted: boolean('counted').notNull().default(false),
    /** The claim that prefetched the job; while that has a row in `claims_ahead`, its call has not been started. */
    claimAhead: uuid('claim_ahead'),
    /** Set while the job waits as a follower in a FIFO run, so its call has not left (sql/claim/4-visit/fifo-run.sql). */
    runStamp: text('run_stamp'),
    /** The success of its call within a FIFO run, until the settle (src/engine/io/settle/noted-outcomes.ts). */
    note: text('note'),
    /** What the lease is for (sql/jobs/steps.sql). */
    step: text('step').notNull(),
    /** true: a person has cancelled the job during this call, so it is not repeated. */
    isCancelled: boolean('is_cancelled'),
    ...inPack(),
    ...ledger(),
    reconcileFailures: reconcileFailures(),
    failingSince: failingSince(),
  },
  (t) => [
    index('running_jobs_counted').on(t.groupId, t.laneId).where(sql`${t.counted}`),
    // For `fn.failing_work` and `fn.failing_callbacks`. While a snapshot is open, the table has many dead rows.
    index('running_jobs_failing')
      .on(t.failingSince)
      .where(sql`${t.failingSince} is not null or ${t.attemptsUsed} >= 10`),
  ],
);

/**
 * Claims with prefetched jobs. A worker deletes the row before it starts these jobs. If the worker dies and the row
 * exists, their calls were never made.
 */
export const claimsAhead = sluice.table('claims_ahead', {
  id: uuid('id').primaryKey(),
  workerId: uuid('worker_id').notNull(),
});

/** What failures are grouped by, and what a person has decided about one. See sql/reports/failures.sql. */
const failure = () => ({
  /** Failures with the same cause have the same number; null: it is worked out when it is read. */
  cause: bigint('cause', { mode: 'bigint' }),
  /** A person needs this job no longer: it keeps its state and is not a dead letter. */
  dismissedAt: instant('dismissed_at'),
  /** `fn.tenant_upstream` of a failed or held job; null: of another state, or stored by 1.11.0 or earlier. */
  tenantUpstream: bigint('tenant_upstream', { mode: 'bigint' }),
});

/** Not due: scheduled (a time will wake it), held (a person decides), or ready but blocked by its ordering key. */
export const parkedJobs = sluice.table(
  'parked_jobs',
  {
    jobId: uuid('job_id').primaryKey(),
    laneId: bigint('lane_id', { mode: 'number' }).notNull(),
    rank: integer('rank').notNull(),
    seq: bigint('seq', { mode: 'number' }).notNull(),
    state: text('state', { enum: ['scheduled', 'held', 'ready'] }).notNull(),
    reason: text('reason'),
    /** null: held or blocked. */
    dueAt: instant('due_at'),
    cost: integer('cost').notNull(),
    expiresAt: instant('expires_at'),
    /** Since when it is scheduled or held; null: since before this column. */
    parkedAt: instant('parked_at').default(clock),
    /** Of a held job, as in `done_jobs`. */
    noteId: bigint('note_id', { mode: 'number' }),
    ...failure(),
    ...ledger(),
    reconcileFailures: reconcileFailures(),
    failingSince: failingSince(),
    yieldsUntil: yieldsUntil(),
    /** Its repeat waits under this row of `repeat_budgets`. */
    budgetId: bigint('budget_id', { mode: 'bigint' }),
  },
  (t) => [
    index('parked_jobs_turns').on(t.budgetId, t.dueAt).where(sql`${t.budgetId} is not null`),
    index('parked_jobs_lane_turns').on(t.laneId, t.dueAt).where(sql`${t.budgetId} is not null`),
    index('parked_jobs_due').on(t.dueAt).where(sql`${t.dueAt} is not null`),
    index('parked_jobs_lane').on(t.laneId, t.seq),
    index('parked_jobs_expiry').on(t.expiresAt).where(sql`${t.expiresAt} is not null`),
    // For `fn.failing_callbacks`.
    index('parked_jobs_failing').on(t.attemptsUsed).where(sql`${t.attemptsUsed} >= 10 and ${t.dueAt} is not null`),
    index('parked_jobs_failing_since')
      .on(t.failingSince)
      .where(sql`${t.failingSince} is not null and ${t.state} <> 'held'`),
    index('parked_jobs_called')
      .on(t.state, t.jobId)
      .where(sql`${t.state} <> 'held' and (${t.calls} > 0 or ${t.outcomeUnknown})::int = 1`),
    index('parked_jobs_held').on(t.jobId).where(sql`${t.state} = 'held'`),
    // For `fn.sample_held`. The form of the condition keeps the planner from using it for other searches.
    index('parked_jobs_held_by_tenant')
      .on(sql`((dismissed_at is not null)::int)`, sql`coalesce(tenant_upstream, 0)`, t.jobId)
      .where(sql`(state = 'held')::int = 1`),
  ],
);

/** What repeats have spent of a rate window (sql/windows/repeats.sql). A full budget needs no row. */
export const repeatBudgets = sluice.table('repeat_budgets', {
  /** A hash of the limit, its size and the partition key. */
  id: bigint('id', { mode: 'bigint' }).primaryKey(),
  fullAt: instant('full_at').notNull(),
});

export const doneJobs = sluice.table(
  'done_jobs',
  {
    jobId: uuid('job_id').primaryKey(),
    state: text('state', { enum: ['succeeded', 'failed', 'cancelled', 'expired'] }).notNull(),
    reason: text('reason'),
    evidence: text('evidence', { enum: ['response', 'receipt', 'reconciled'] }),
    status: smallint('status'),
    /** Why it did not succeed: the upstream's own words, else what went wrong with its last call. */
    message: text('message'),
    endedAt: instant('ended_at').notNull(),
    /** When a new judgement last changed its result; null: never. */
    endedAgainAt: instant('ended_again_at'),
    /** Its entries in `results` with a lower `note_id` are outdated. */
    noteId: bigint('note_id', { mode: 'number' }),
    ...failure(),
    /** The job that was submitted in its place (`replaces` or `supersede`); this one is never sent again. */
    replacedBy: uuid('replaced_by'),
    ...ledger(),
    /** The part of the response that is not stored, as the upstream's definition demands. null: nothing is missing. */
    answerMissing: text('answer_missing', { enum: ['incomplete', 'none'] }),
    /** Of a success whose response looks like an error: a `Suspect` (src/engine/decisions/outcome/suspects/suspect.ts). */
    suspect: jsonb('suspect'),
  },
  (t) => [
    index('done_jobs_ended').using('brin', t.endedAt),
    // Most jobs succeed, and need no entry in this index.
    index('done_jobs_unsuccessful').on(t.state, t.jobId).where(sql`${t.state} <> 'succeeded'`),
    index('done_jobs_called')
      .on(t.state, t.jobId)
      .where(sql`${t.state} in ('cancelled', 'expired') and (${t.calls} > 0 or ${t.outcomeUnknown})::int = 1`),
    // The failures that can be in doubt: all except `fn.is_plain_refusal`.
    index('done_jobs_unclear')
      .on(t.jobId)
      .where(
        sql`state = 'failed' and ((reason = 'rejected_by_upstream' and evidence = 'response' and calls = 1 and status / 100 = 4 and not outcome_unknown and ended_again_at is null) is true)::int = 0`,
      ),
    // The condition is `fn.is_closed`.
    index('done_jobs_closed')
      .on(t.jobId)
      .where(
        sql`(dismissed_at is not null and reason is distinct from 'superseded' or evidence = 'receipt' and calls = 0)::int = 1`,
      ),
    // For `fn.sample_failed`.
    index('done_jobs_failed_by_tenant')
      .on(sql`date_trunc('hour', ended_at at time zone 'UTC')`, sql`coalesce(tenant_upstream, 0)`, t.endedAt, t.jobId)
      .where(sql`(state = 'failed' and dismissed_at is null)::int = 1`),
    index('done_jobs_suspect').on(t.jobId).where(sql`${t.suspect} is not null`),
    index('done_jobs_replaced')
      .on(t.replacedBy)
      .where(sql`${t.replacedBy} is not null and ${t.reason} <> 'superseded'`),
  ],
);

export const attempts = sluice.table(
  'attempts',
  {
    jobId: uuid('job_id').notNull(),
    number: integer('number').notNull(),
    epoch: integer('epoch').notNull(),
    workerId: uuid('worker_id').notNull(),
    outcome: text('outcome').$type<OutcomeClass>().notNull(),
    charged: text('charged', { enum: ['attempt', 'throttle', 'none'] }).notNull(),
    status: smallint('status'),
    startedAt: instant('started_at').notNull(),
    /** The booked start. null: the call could start at its admission. */
    bookedFor: instant('booked_for'),
    sentAt: instant('sent_at'),
    endedAt: instant('ended_at').notNull(),
    slotWaitMs: integer('slot_wait_ms'),
    retryAfterMs: bigint('retry_after_ms', { mode: 'number' }),
    retryAfterCapped: boolean('retry_after_capped').notNull().default(false),
    /** The rule of the upstream that decided what the response meant, by its index in the list; null: none did. */
    rule: smallint('rule'),
    /** The upstream's own words, of a call that did not succeed. */
    message: text('message'),
    excerpt: text('excerpt'),
    truncated: boolean('truncated').notNull().default(false),
    sha256: bytea('sha256'),
    error: text('error'),
    /** What the call has cost, by rate limit, where its answer says it; null: what was charged for it. */
    costs: jsonb('costs').$type<Record<string, number>>(),
    /** The real outcome of a call that was recorded as unknown, reported later by its worker. */
    lateOutcome: text('late_outcome').$type<OutcomeClass>(),
    lateStatus: smallint('late_status'),
    lateAt: instant('late_at'),
    /** The content type of the response; null: application/json; empty: it has none. */
    contentType: text('content_type'),
    /** JSON text of the response's headers that an answer keeps; null: it has none of them. */
    headers: text('headers'),
    /** An `AttemptCode`. */
    code: text('code'),
    ...inPack(),
    /** The stored body is the job's element of this `list` of the response. null: it is the response itself. */
    packList: text('pack_list'),
    /** true: its response was erased, with this job or another one of its pack. */
    isErased: boolean('is_erased'),
    /** The status with which the API accepted the call. The other columns have the response that ended its operation. */
    acceptedStatus: smallint('accepted_status'),
  },
  (t) => [
    primaryKey({ name: 'attempts_pkey', columns: [t.jobId, t.number] }),
    index('attempts_status').on(t.status, t.jobId).where(sql`${t.status} >= 300`),
    index('attempts_started').using('brin', t.startedAt),
  ],
);

/**
 * Response bodies that are too long for the row of their attempt, or are not text. The attempt then has no excerpt. They have a
 * table of their own, so that reading attempts stays cheap. PostgreSQL does not compress the column; the process has done so.
 */
export const answers = sluice.table(
  'answers',
  {
    jobId: uuid('job_id').notNull(),
    /** The number of the attempt, or `fn.number_of_question`. */
    number: integer('number').notNull(),
    /** See src/engine/io/jobs/compressed-body.ts. */
    body: bytea('body').notNull(),
  },
  (t) => [primaryKey({ name: 'answers_pkey', columns: [t.jobId, t.number] })],
);

/** POSTs and PATCHes that were sent again while the outcome of an earlier call was unknown. */
export const repeatedJobs = sluice.table('repeated_jobs', { jobId: uuid('job_id').primaryKey() });

/** Calls that asked the upstream what became of an unknown call; at most one in each lease. */
export const reconciliations = sluice.table(
  'reconciliations',
  {
    jobId: uuid('job_id').notNull(),
    epoch: integer('epoch').notNull(),
    startedAt: instant('started_at').notNull(),
    /** null: it surely never left. */
    sentAt: instant('sent_at'),
    /** When its verdict was known. */
    at: instant('at').notNull(),
    /** null: no answer came. */
    status: smallint('status'),
    verdict: text('verdict', {
      enum: ['applied', 'absent', 'throttled', 'unclear', 'working', 'ended', 'failed', 'held', 'unfinished'],
    }).notNull(),
    error: text('error'),
    /** What each limit has counted for it. null: as much as for the job's own call. */
    cost: integer('cost'),
    /** Of the record that a lookup has found, as in `attempts`. */
    excerpt: text('excerpt'),
    truncated: boolean('truncated'),
    sha256: bytea('sha256'),
    headers: text('headers'),
  },
  (t) => [primaryKey({ name: 'reconciliations_pkey', columns: [t.jobId, t.epoch] })],
);

/**
 * What is left of a job under its key: written when the receiver's own evidence ends it, else when retention deletes its
 * rows before the key expires. Until then a receipt is read from the job's own rows.
 */
export const receipts = sluice.table(
  'receipts',
  {
    jobId: uuid('job_id').primaryKey(),
    tenant: exactText('tenant').notNull(),
    idempotencyKey: exactText('idempotency_key').notNull(),
    state: text('state', { enum: ['succeeded', 'failed', 'cancelled', 'expired'] }).notNull(),
    reason: text('reason'),
    evidence: text('evidence', { enum: ['response', 'receipt', 'reconciled'] }),
    /** How many calls were made. */
    attempts: integer('attempts').notNull(),
    status: smallint('status'),
    excerpt: text('excerpt'),
    truncated: boolean('truncated').notNull().default(false),
    sha256: bytea('sha256'),
    /** What the receiver said with its evidence. */
    note: text('note'),
    firstSentAt: instant('first_sent_at'),
    endedAt: instant('ended_at').notNull(),
    /** As in `jobs`. */
    erasedAt: instant('erased_at'),
    /** When the batch of its deleted job was last renewed; null: never. */
    renewedAt: instant('renewed_at'),
    /** The job that has replaced its deleted job; null: none. A job that supersedes another is no replacement. */
    replacedBy: uuid('replaced_by'),
  },
  (t) => [
    index('receipts_ended').on(t.endedAt),
    index('receipts_erasable').on(t.endedAt).where(sql`${t.erasedAt} is null`),
  ],
);

/** How far the erasure by age has read the jobs (sql/erasure/by-age.sql). */
export const erasureWalk = sluice.table('erasure_walk', {
  onlyRow: boolean('only_row').primaryKey().default(true),
  lastJob: uuid('last_job').notNull(),
});

/** The jobs that this walk has passed, and that are not yet erased. */
export const erasureChecks = sluice.table(
  'erasure_checks',
  {
    jobId: uuid('job_id').primaryKey(),
    /** The job has neither ended nor been dismissed before this time. */
    since: instant('since').notNull(),
  },
  (t) => [index('erasure_checks_oldest').on(t.since)],
);

// ---------------------------------------------------------------------------------------------- results

/** Jobs whose results have no position in a feed yet (sql/jobs/results.sql). */
export const newResults = sluice.table('new_results', {
  id: bigint('id', { mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
  at: instant('at').notNull(),
  jobIds: uuid('job_ids').array().notNull(),
});

/** The entries of the feeds. The positions of a tenant have no gaps. */
export const results = sluice.table(
  'results',
  {
    position: bigint('position', { mode: 'number' }).notNull(),
    /** Random, so that a cursor from before a restore fits no entry from after it. */
    mark: bigint('mark', { mode: 'number' }).notNull(),
    at: instant('at').notNull(),
    jobId: uuid('job_id').notNull(),
    tenant: exactText('tenant').notNull(),
    upstream: exactText('upstream').notNull(),
    queue: exactText('queue').notNull(),
    /** The id that it had in `new_results`. */
    noteId: bigint('note_id', { mode: 'number' }),
  },
  (t) => [
    primaryKey({ name: 'results_pkey', columns: [t.tenant, t.position] }),
    // With expressions, each filter fits only its own index, whatever the statistics say.
    index('results_upstream').on(sql`(tenant || '/' || upstream)`, t.position),
    index('results_queue').on(sql`(tenant || '/' || queue)`, t.position),
    index('results_upstream_queue').on(sql`(tenant || '/' || upstream || '/' || queue)`, t.position),
  ],
);

/** The two ends of a tenant's feed. */
export const resultFeeds = sluice.table('result_feeds', {
  tenant: exactText('tenant').primaryKey(),
  lastPosition: bigint('last_position', { mode: 'number' }).notNull(),
  /** Of the last entry that retention has deleted; 0: none. */
  deletedPosition: bigint('deleted_position', { mode: 'number' }).notNull().default(0),
  deletedMark: bigint('deleted_mark', { mode: 'number' }).notNull().default(0),
});

// ---------------------------------------------------------------------------------------------- API keys

/**
 * Keys that clients send; each acts for one tenant. Of the key itself only a hash is kept
 * (src/features/access/api-keys.ts).
 */
export const apiKeys = sluice.table('api_keys', {
  /** Part of the key's text, so that it can be looked up without its secret part. */
  id: uuid('id').primaryKey(),
  tenant: exactText('tenant').notNull(),
  name: text('name').notNull(),
  scopes: text('scopes', { enum: ['submit', 'read', 'receipts', 'admin', 'accounts', 'erase'] })
    .array()
    .notNull(),
  /** SHA-256 of the whole key. */
  hash: bytea('hash').notNull(),
  createdAt: instant('created_at').notNull().default(clock),
});

/** Recently deleted API keys. They tell an application that still sends one from a stranger. */
export const revokedKeys = sluice.table('revoked_keys', {
  id: uuid('id').primaryKey(),
  hash: bytea('hash').notNull(),
  revokedAt: instant('revoked_at').notNull().default(clock),
});

// ---------------------------------------------------------------------------------------------- workers

/** A worker process and the lease under which it runs all its jobs. */
export const workers = sluice.table(
  'workers',
  {
    id: uuid('id').primaryKey(),
    host: text('host').notNull(),
    pid: integer('pid').notNull(),
    concurrency: integer('concurrency').notNull(),
    leaseExpiresAt: instant('lease_expires_at').notNull(),
    /** Its buckets for rate limits with the scope `process`, as they were at the last renewal. */
    buckets: jsonb('buckets'),
    /** How many outcomes it could not write, at the last renewal. */
    unwritten: integer('unwritten').notNull().default(0),
    startedAt: instant('started_at').notNull().default(clock),
    /** The number of migrations that its program knows; see program-version.ts. */
    version: integer('version').notNull(),
    /** The version that users see. */
    release: text('release').notNull(),
  },
  // Says which versions may use the database: without a lease, a worker cannot claim jobs. A migration that older versions could
  // not survive raises the number (docs/internals/releases.md).
  (t) => [check('workers_version', sql`${t.version} >= 102`)],
);

/** Figures of the whole service, refreshed every few seconds by one process; see sql/reports/snapshot.sql. One row for each version. */
export const snapshots = sluice.table('snapshots', {
  version: text('version').primaryKey(),
  takenAt: instant('taken_at').notNull(),
  tookMs: doublePrecision('took_ms').notNull(),
  body: jsonb('body').notNull(),
});

/** Calls and the backlog in the periods of the last hour and day; see sql/reports/history.sql. */
export const history = sluice.table(
  'history',
  {
    /** The length of the period. */
    seconds: integer('seconds').notNull(),
    /** The beginning of the period. */
    at: instant('at').notNull(),
    /** Empty: the whole service. */
    upstream: exactText('upstream').notNull(),
    successes: bigint('successes', { mode: 'number' }).notNull().default(0),
    failures: bigint('failures', { mode: 'number' }).notNull().default(0),
    throttles: bigint('throttles', { mode: 'number' }).notNull().default(0),
    /** The highest number of ready jobs; null: none was noted. */
    backlog: bigint('backlog', { mode: 'number' }),
    /** The number of calls by their rounded milliseconds; null: none. */
    durations: jsonb('durations'),
    /** Live calls by their result, as `fn.sum_live_calls` returns them; null: none. */
    live: jsonb('live'),
    /** The calls that were packs, and the jobs in them. */
    packs: bigint('packs', { mode: 'number' }).notNull().default(0),
    packedJobs: bigint('packed_jobs', { mode: 'number' }).notNull().default(0),
  },
  (t) => [primaryKey({ name: 'history_pkey', columns: [t.seconds, t.at, t.upstream] })],
);

/** The last write of each writer of the history, so that a repeated write counts once. */
export const historyWriters = sluice.table('history_writers', {
  /** A random id of a process, or `backlog`. `even:NAME`: the log's last hint for that upstream (sql/reports/remedies.sql). */
  writer: text('writer').primaryKey(),
  number: bigint('number', { mode: 'number' }).notNull(),
  at: instant('at').notNull(),
});

/** Who paused an upstream, a queue, a rate limit or one of its partitions, and why. The definition or the window has the state. */
export const pauses = sluice.table(
  'pauses',
  {
    kind: text('kind', { enum: ['upstream', 'queue', 'limit'] }).notNull(),
    name: exactText('name').notNull(),
    partitionKey: exactText('partition_key').notNull().default(''),
    at: instant('at').notNull().default(clock),
    /** The name of an API key, or `config file`. null: a request without a key. */
    by: text('by'),
    reason: text('reason'),
  },
  (t) => [primaryKey({ name: 'pauses_pkey', columns: [t.kind, t.name, t.partitionKey] })],
);

/** The function schemas of versions that were in use lately; see functions.ts. */
export const functionSchemas = sluice.table('function_schemas', {
  name: text('name').primaryKey(),
  usedAt: instant('used_at').notNull().default(clock),
});
