/**
 * Turns the work of this process into metrics and a few log lines. The worker reports each event here, such as a claim
 * or the end of a call. No call waits for this code.
 *
 * The log shows changes, and not single calls: the calls to an upstream start to fail, they recover, or Sluice slows
 * them to a pace. It also shows jobs that have failed or are held. Repeated lines are only counted.
 */

import { and, eq } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import type { EndedJobs, HeldJobs } from '../../../db/ended-jobs.ts';
import { anyOf, orm } from '../../../db/orm.ts';
import { doneJobs, jobs } from '../../../db/schema.ts';
import type { Clock } from '../../../system/clock.ts';
import type { ProblemCode } from '../../../system/errors.ts';
import { holdsBeforeCall } from '../../../system/job-values.ts';
import { LineLimit } from '../../../system/line-limit.ts';
import type { Logger } from '../../../system/logger.ts';
import type { Metrics } from '../../../system/metrics.ts';
import { type Health, type HealthSign, UpstreamHealth } from '../../decisions/outcome/outages/upstream-health.ts';
import { messageOfRow, type SettleRow } from '../../decisions/outcome/settle-row.ts';
import { jobRowsOf } from '../../decisions/packs/job-rows.ts';
import { evenPaceRemedy } from '../../decisions/reports/remedies.ts';
import { refusalKindOf } from '../../decisions/targets/blame.ts';
import { type ClaimedJob, jobsOfCall, type Verdict } from '../../model/jobs/job.ts';
import type { OutcomeClass } from '../../model/jobs/outcome.ts';
import { describePace, type LoweredPace } from '../../model/windows/pace-in-force.ts';
import type { FetchEnd, TokenLease } from '../tokens/token-store.ts';
import { CallCounts } from './call-counts.ts';
import { EvenHints } from './even-hints.ts';
import { HeldLines } from './held-lines.ts';
import { PaceLines } from './pace-lines.ts';

/** The number of observed upstreams and partitions. The oldest one is removed first. */
const maxWatched = 1_000;
const flushEveryMs = 10_000;
/**
 * Some APIs throttle with 503s, which arrive before the responses to the calls that they have accepted. So the log
 * reports 503s as failures only after this time without such a response. Under a pace, calls are further apart.
 */
const refusalPatienceMs = { unpaced: 3_000, paced: 15_000 };

const outcomes = ['success', 'rejected', 'throttled', 'error', 'timeout', 'not_sent', 'unknown'] as const;

const healthLines = {
  fine: ['info', 'calls to the upstream succeed again'],
  failing: ['warn', 'calls to the upstream fail'],
  cooling: ['warn', 'the upstream throttles calls: it cools down'],
  refused: ['warn', 'the upstream has refused a call: its lane waits until another call succeeds'],
  stopped: ['error', 'the upstream refuses all calls: their lane stops'],
} as const satisfies Record<Health, readonly ['info' | 'warn' | 'error', string]>;

const tokenLines = {
  success: ['info', 'tokens can be fetched again'],
  delayed: ['warn', 'a token could not be fetched: its lanes wait if they have none'],
  refused: ['error', 'the token endpoint refuses the credentials: their lanes stop'],
} as const satisfies Record<Exclude<FetchEnd['kind'], 'postponed'>, readonly ['info' | 'warn' | 'error', string]>;

export interface JournalOptions {
  readonly metrics: Metrics;
  readonly logger: Logger;
  readonly clock: Clock;
}

export class WorkJournal {
  /** For the history. */
  readonly calls: CallCounts;
  readonly #options: JournalOptions;
  readonly #health = new Map<string, UpstreamHealth>();
  readonly #paces = new PaceLines();
  readonly #evenHints = new EvenHints();
  readonly #held = new HeldLines();
  readonly #upstreams = new Set<string>();
  readonly #failedJobs: LineLimit;
  readonly #troubles: LineLimit;
  #database: Database | undefined;

  constructor(options: JournalOptions) {
    this.#options = options;
    this.calls = new CallCounts(options.clock);
    this.#failedJobs = new LineLimit(options.clock);
    this.#troubles = new LineLimit(options.clock);
    const { metrics } = options;
    for (const verdict of ['accepted', 'duplicate', 'conflict', 'rejected']) {
      metrics.count('sluice_batch_items_total', { verdict }, 0);
    }
    for (const [state, reasons] of Object.entries(knownEnds)) {
      for (const reason of reasons) metrics.count('sluice_jobs_terminal_total', { state, reason }, 0);
    }
  }

  /** Sets the database to read the details of failed jobs and of paces from. */
  readFrom(database: Database): void {
    this.#database = database;
  }

  /** Logs the number of omitted lines at intervals, until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#options.clock.sleep(flushEveryMs, signal);
      this.flush(signal.aborted);
    }
  }

  flush(all = false): void {
    this.#logHeld(all);
    this.#evenHints.flush();
    for (const pace of this.#paces.flush(this.#options.clock.monotonicMs())) this.#logPace(pace);
    for (const { kind, lines } of this.#failedJobs.flush(all)) {
      this.#options.logger.warn({ upstream: kind, jobs: lines }, 'more jobs failed');
    }
    for (const { kind, lines } of this.#troubles.flush(all)) {
      this.#options.logger.warn({ upstream: kind, lines }, 'more changes of the upstream were left out');
    }
  }

  claimed(jobs: readonly ClaimedJob[], tookMs: number): void {
    const { metrics } = this.#options;
    metrics.observe('sluice_claim_seconds', tookMs / 1000);
    for (const { slotWaitMs } of jobs) metrics.observe('sluice_slot_wait_seconds', slotWaitMs / 1000);
  }

  stallsFound(stalls: number): void {
    this.#options.metrics.count('sluice_scheduler_stalls_total', {}, stalls);
  }

  permitsExpired(jobs: number): void {
    this.#options.metrics.count('sluice_permits_expired_total', {}, jobs);
  }

  /** Counts jobs that were taken back from workers with an expired lease. */
  leasesExpired(rows: readonly SettleRow[]): void {
    const jobRows = jobRowsOf(rows);
    this.#options.metrics.count('sluice_lease_expirations_total', {}, jobRows.length);
    for (const row of rows) if (row.outcome !== null) this.#countAttempt(row, row.outcome);
    this.settled(jobRows);
  }

  callEnded(job: ClaimedJob, row: SettleRow): void {
    const { metrics } = this.#options;
    if (row.step === 'poll' && !row.permitUnused) metrics.count('sluice_polls_total');
    if (row.outcome !== null) {
      this.#countAttempt(row, row.outcome);
      if (row.step === 'pack') {
        const { length } = jobsOfCall(job);
        metrics.observe('sluice_pack_size', length, { upstream: row.upstream });
        this.calls.addPack(row.upstream, length);
      }
      if (row.sentAfterMs !== null) {
        const ms = (row.endedAfterMs ?? 0) - row.sentAfterMs;
        metrics.observe('sluice_attempt_duration_seconds', ms / 1000, { upstream: row.upstream });
        this.calls.addDuration(row.upstream, ms);
      }
    }
    // Two refusals of credentials are not logged as a stop. An OAuth token may only need renewing, and `tokenRefused`
    // reports it if the lane does stop. A live call never stops a lane.
    if (row.tokenVersion !== undefined && row.next.kind === 'stopped') return;
    if (row.step === 'live' && refusalKindOf(row) === 'stop') return;
    const sign = signOf(row);
    if (sign !== null) this.#watch(job, row, sign);
  }

  /**
   * @param result what the caller gets: the API's status, or the code of Sluice's own error, which has a `reason`
   * @param storedAs the result in the history
   */
  liveCallEnded(
    upstream: string,
    result: number | ProblemCode,
    reason: string | null,
    storedAs = String(result),
  ): void {
    this.calls.addLive(upstream, storedAs, reason);
    const label = typeof result === 'number' ? `${Math.floor(result / 100)}xx` : result;
    this.#options.metrics.count('sluice_live_calls_total', { upstream, result: label });
  }

  /** The refusal of a call with a token has stopped its lane. */
  tokenRefused(job: ClaimedJob, row: SettleRow): void {
    this.#watch(job, row, signOf(row) ?? 'stop');
  }

  tokenFetched({ upstream: { name: upstream }, partitionKey, failures }: TokenLease, end: FetchEnd): void {
    if (end.kind === 'postponed') return;
    const { metrics, logger } = this.#options;
    for (const outcome of Object.keys(tokenLines)) {
      metrics.count('sluice_token_fetches_total', { upstream, outcome }, outcome === end.kind ? 1 : 0);
    }
    const ids = { upstream, partition_key: partitionKey || undefined };
    if (end.kind === 'success') logger.debug(ids, 'a token was fetched');
    // Logs a refusal, the first failure after a success, and the first success after failures.
    const isChange = end.kind === 'refused' || (end.kind === 'success') === failures > 0;
    if (!isChange || !this.#troubles.allows(upstream)) return;
    const [level, message] = tokenLines[end.kind];
    logger[level](end.kind === 'success' ? ids : { ...ids, status: end.status, message: end.error }, message);
  }

  /** Counts written outcomes. */
  settled(rows: readonly SettleRow[]): void {
    let succeeded = 0;
    for (const { next, jobId, upstream, step } of rows) {
      if (next.kind !== 'done' || step === 'live') continue;
      if (next.evidence === 'reconciled') this.#options.metrics.count('sluice_jobs_reconciled_total');
      if (next.state === 'succeeded') succeeded += 1;
      else this.jobsEnded({ state: next.state, reason: next.reason, jobs: 1, job_ids: [jobId] }, upstream);
    }
    this.jobsEnded({ state: 'succeeded', reason: null, jobs: succeeded, job_ids: [] });
  }

  /** @param upstream empty: the jobs may belong to several upstreams */
  jobsEnded({ state, reason, jobs, job_ids }: EndedJobs, upstream = ''): void {
    this.#options.metrics.count('sluice_jobs_terminal_total', { state, reason: reason ?? '' }, jobs);
    if (state !== 'failed') return;
    const reported = job_ids.filter(() => this.#failedJobs.allows(upstream));
    if (reported.length > 0) void this.#logFailed(reported);
  }

  jobsHeld(held: HeldJobs): void {
    this.#held.add(held);
    this.#logHeld(false);
  }

  paceLowered(pace: LoweredPace): void {
    if (this.#paces.note(pace, this.#options.clock.monotonicMs())) this.#logPace(pace);
    void this.#proposeEven(pace);
  }

  itemsDecided(verdicts: Iterable<{ readonly verdict: Verdict }>): void {
    const counts = new Map<Verdict, number>();
    for (const { verdict } of verdicts) counts.set(verdict, (counts.get(verdict) ?? 0) + 1);
    for (const [verdict, count] of counts) this.#options.metrics.count('sluice_batch_items_total', { verdict }, count);
  }

  /** Shows the metrics of an upstream from the start, so that its first failure appears as an increase. */
  knowUpstream(upstream: string): void {
    if (this.#upstreams.has(upstream)) return;
    this.#upstreams.add(upstream);
    for (const outcome of outcomes) this.#options.metrics.count('sluice_attempts_total', { upstream, outcome }, 0);
  }

  knowsUpstream(upstream: string): boolean {
    return this.#upstreams.has(upstream);
  }

  #countAttempt(row: SettleRow, outcome: OutcomeClass): void {
    const { upstream } = row;
    if (!isKeptBack(row)) this.calls.add(upstream, outcome);
    this.knowUpstream(upstream);
    this.#options.metrics.count('sluice_attempts_total', { upstream, outcome });
  }

  /** Records what a call says about the health of its upstream and partition key, and logs a change of that health. */
  #watch(job: ClaimedJob, row: SettleRow, sign: HealthSign): void {
    const { clock, logger } = this.#options;
    if (sign === 'answer' && this.#health.size === 0) return;
    const key = `${job.upstream}/${job.partitionKey ?? ''}`;
    let health = this.#health.get(key);
    if (health === undefined) {
      // Most calls succeed, and an upstream without a record is healthy.
      if (sign === 'answer') return;
      if (this.#health.size >= maxWatched) this.#health.delete(this.#health.keys().next().value!);
      health = new UpstreamHealth();
      this.#health.set(key, health);
    }
    const patienceMs = row.status === 503 ? refusalPatienceMs[this.#paces.covers(job) ? 'paced' : 'unpaced'] : 0;
    const state = health.note(sign, clock.monotonicMs(), patienceMs);
    if (state === null || !this.#troubles.allows(job.upstream)) return;
    const [level, message] = healthLines[state];
    const evidence = {
      outcome: row.outcome,
      status: row.status,
      retry_after: row.throttle?.header ?? undefined,
      message: messageOfRow(row) ?? row.error,
    };
    const ids = {
      upstream: job.upstream,
      queue: job.queue,
      partition_key: job.partitionKey ?? undefined,
      job_id: job.jobId,
      batch_id: job.batchId,
      correlation_id: job.correlationId,
    };
    logger[level](state === 'fine' ? ids : { ...ids, ...evidence }, message);
  }

  #logHeld(all: boolean): void {
    const { clock, logger } = this.#options;
    for (const held of this.#held.take(clock.monotonicMs(), all))
      logger.warn(held, 'jobs are held: they need a decision');
  }

  #logPace(pace: LoweredPace): void {
    if (!this.#troubles.allows(pace.upstream)) return;
    const fields = { ...pace, partition_key: pace.partition_key.trim() || undefined };
    this.#options.logger.info(fields, `calls to the upstream are ${describePace(pace)}`);
  }

  async #proposeEven(pace: LoweredPace): Promise<void> {
    const { upstream } = pace;
    // If the database fails, a later refusal asks again.
    const isDue = this.#database && (await this.#evenHints.isDue(this.#database, pace).catch(() => false));
    if (isDue) this.#options.logger.info({ upstream }, evenPaceRemedy(upstream));
  }

  async #logFailed(jobIds: readonly string[]): Promise<void> {
    const { logger } = this.#options;
    try {
      const jobs = this.#database === undefined ? [] : await readFailedJobs(this.#database, jobIds);
      for (const job of jobs) logger.warn(job, 'a job failed');
    } catch (err) {
      logger.warn({ err, job_ids: jobIds }, 'jobs failed; their details could not be read');
    }
  }
}

/** Reasons by state, to show each metric from the start. */
const knownEnds = {
  succeeded: [''],
  failed: ['rejected_by_upstream', 'attempts_exhausted', 'throttled_too_long', 'cost_exceeds_limit'],
  cancelled: ['cancelled'],
  expired: ['expired'],
} as const;

/**
 * What a call says about the health of its upstream. `answer`: the API works, even if it has rejected this request.
 * null: nothing, as when the API only replays the error that it has stored for an idempotency key (`isFutile`).
 */
function signOf(row: SettleRow): HealthSign | null {
  const { outcome, throttle, next, isFutile } = row;
  if (isFutile || isKeptBack(row)) return null;
  if (next.kind === 'stopped') return next.probeSeconds === undefined ? 'stop' : 'refusal';
  if (throttle !== null) return 'throttle';
  if (outcome === 'success' || outcome === 'rejected') return 'answer';
  return outcome === null ? null : 'failure';
}

/** Sluice itself has kept such a job back, for example because its tenant is excluded. No call has failed. */
function isKeptBack({ outcome, next }: SettleRow): boolean {
  return outcome === 'not_sent' && 'reason' in next && holdsBeforeCall.includes(next.reason ?? '');
}

/** Details of failed jobs, for the log. Uses only primary keys. */
async function readFailedJobs(database: Database, jobIds: readonly string[]) {
  const { id, batchId, correlationId, upstream } = jobs;
  const { reason, status, message } = doneJobs;
  return orm(database)
    .select({ job_id: id, batch_id: batchId, correlation_id: correlationId, upstream, reason, status, message })
    .from(jobs)
    .innerJoin(doneJobs, eq(doneJobs.jobId, id))
    .where(and(anyOf(id, jobIds), anyOf(doneJobs.jobId, jobIds)));
}
