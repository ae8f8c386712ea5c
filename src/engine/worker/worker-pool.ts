/**
 * The worker of one process. It connects the loops: claims bring jobs, slots start them, and the settler writes their
 * outcomes. It starts a call only while the permit and the lease are valid. It decides nothing about jobs.
 *
 * What a crash leaves in doubt is bounded. A job that is unsafe to repeat has a slot from the moment at which the database
 * takes it for called until its outcome is written. All jobs together are at most slots + `maxPrefetched` + `maxUnwritten`.
 */
import { hostname } from 'node:os';
import { v7 as uuidv7 } from 'uuid';
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import type { Issue } from '../../system/errors.ts';
import { noFaultPoints } from '../../system/fault-points.ts';
import type { MemoryBudget } from '../../system/memory-budget.ts';
import { type RunAttemptDependencies, runAttempt } from '../attempt/run-attempt.ts';
import type { ClaimMemory, ClaimRequest } from '../claim/claim-jobs.ts';
import { deregisterWorker, heldJobs, releaseJob, releasePrefetched, releasePrefetchedExcept } from '../claim/leases.ts';
import { Vault } from '../credentials/vault.ts';
import type { Upstream } from '../definitions/definitions.ts';
import type { TermsByUpstream } from '../definitions/run-terms.ts';
import type { ClaimedJob } from '../jobs/job.ts';
import type { WorkJournal } from '../journal/work-journal.ts';
import { reportSuccessHeaders } from '../live/success-headers.ts';
import { isTicket, type LiveCalls } from '../live/ticket.ts';
import { Tickets } from '../live/tickets.ts';
import type { Sender } from '../outbound/send-request.ts';
import type { SpareConnections } from '../outbound/spare-connections.ts';
import { returnUnstarted, type SettleRow } from '../settle/settle-row.ts';
import type { Reaction } from '../targets/controller.ts';
import { TokenLoop } from '../tokens/token-loop.ts';
import { AnswerMemory } from './answer-memory.ts';
import { ClaimLoop, type TimedClaim } from './claim-loop.ts';
import { ClaimPace, maxPrefetched, type PrefetchCost } from './claim-pace.ts';
import { ConnectAhead } from './connect-ahead.ts';
import { DatabaseTime } from './database-time.ts';
import { Heartbeat } from './heartbeat.ts';
import { KnownUpstreams } from './known-upstreams.ts';
import { type Chores, maintain } from './maintenance.ts';
import { bucketLevels } from './process-buckets.ts';
import { SeenResponses, targetOf } from './seen-responses.ts';
import { Settler, slowWriteMs } from './settler.ts';
import { SlotShares } from './slot-shares.ts';
import { Slots } from './slots.ts';
import { isUnsafeToRepeat } from './unsafe-to-repeat.ts';

/** How long the worker tries to write outcomes at the end of a shutdown. */
const lastWritesMs = 5_000;
/** A shutdown waits at least this time for a claim in progress, so that its jobs can be returned. */
const lastClaimMs = 1_000;
/** If claims fail for longer, the process is not ready. */
const failingClaimsMs = 3_000;
/** With so many outcomes that are not written, the worker claims nothing. They fill two writes. */
const maxUnwritten = 1_024;

/** The wall clock counts whole milliseconds, so a span differs by this much from the monotonic clock without a suspension. */
const wallClockErrorMs = 2;

/** Shares the memory budget with the tenants, whose names have no slash. */
const memoryOwner = '/worker';

export interface WorkerPoolOptions extends RunAttemptDependencies {
  readonly database: Database;
  /** For token requests, so that slow ones take no connections from calls. Default: `sender`. */
  readonly tokenSender?: Sender;
  readonly concurrency: number;
  readonly leaseSeconds: number;
  readonly chores: Chores;
  readonly journal: WorkJournal;
  /** For the bodies of claimed jobs and of their responses. */
  readonly memory: MemoryBudget;
  /** Called when other replicas may claim jobs that this one has returned. */
  readonly notifyWorkers?: () => void;
  /** See `KnownUpstreams`. */
  readonly mayIgnoreKeys?: boolean | undefined;
  /** Only with `mayIgnoreKeys`, which every run has. */
  readonly runTerms?: TermsByUpstream | undefined;
  readonly valve?: Valve | undefined;
}

/** Holds calls back until the outcomes of earlier ones are known. */
export interface Valve {
  /** The most jobs that the worker may have claimed and not settled. Infinity: the valve is open. */
  readonly maxJobs: number;
  /** Called with outcomes after they were written. */
  settled(rows: readonly SettleRow[]): void;
}

/** A job that this worker has claimed: it waits for a slot, or has one. The ticket of a live call starts at once. */
interface Held {
  readonly job: ClaimedJob;
  /** Its key in `#held`. */
  readonly lease: string;
  readonly target: string;
  /** undefined: its upstream is no longer defined, so the job goes back. */
  readonly upstream: Upstream | undefined;
  readonly upstreamVersion: number | undefined;
  /** Ends the call. An object, because an AbortSignal for each call is slow. */
  readonly cancel: { aborted: boolean };
  /** Before the claim was sent, by both clocks. */
  readonly startedAtMs: number;
  readonly startedWallMs: number;
  /** How long the job may wait for its slot after that. */
  readonly goodForMs: number;
  /**
   * The claim that prefetched the job. It must not start before `releasePrefetched`. null: it was claimed for a free slot.
   */
  readonly prefetchId: string | null;
  /** See `unsafe-to-repeat.ts`. If such a job was prefetched, it needs `releaseJob` too. */
  readonly isUnsafe: boolean;
  /** Its target has throttled a call since the claim. Its call must not start, but goes on if it has. */
  isRecalled: boolean;
}

export class WorkerPool {
  readonly workerId = uuidv7();
  readonly #options: WorkerPoolOptions;
  /** By lease, not by job: the worker may claim a job again while a call under its lost lease still ends. */
  readonly #held = new Map<string, Held>();
  /** Leases of jobs whose call has ended, and that keep their slot until the outcome is written. */
  readonly #ended = new Set<string>();
  /** Leases from claims whose result was lost. Each takes a slot until its return is written. */
  readonly #unknown = new Set<string>();
  /** Jobs that have a slot, and wait for `releaseJob`. */
  readonly #releasing = new Set<Held>();
  /** Outcomes whose write can make room for another job: the call counted as in flight, or its cost is corrected. */
  readonly #freeing = new WeakSet<SettleRow>();
  readonly #upstreams: KnownUpstreams;
  readonly #databaseTime = new DatabaseTime();
  readonly #responses: SeenResponses;
  readonly #shares: SlotShares;
  readonly #slots: Slots<Held>;
  readonly #pace: ClaimPace;
  readonly #answers: AnswerMemory;
  readonly #heartbeat: Heartbeat;
  readonly #settler: Settler;
  readonly #claims: ClaimLoop;
  readonly #connectAhead: ConnectAhead;
  readonly #tokens: TokenLoop;
  readonly #tickets: Tickets;
  #fetchingTokens: Promise<void> = Promise.resolve();
  /** Ends maintenance, retention, and the loops of tokens and of spare connections. */
  readonly #stopping = new AbortController();
  #housekeeping: Promise<unknown> = Promise.resolve();
  #onIdle: (() => void) | undefined;
  #claimMemory: ClaimMemory = {};
  /** Claims have stopped until outcomes are written. */
  #waitsForWrites = false;
  #draining = false;
  #outdated = false;

  constructor(options: WorkerPoolOptions) {
    this.#options = options;
    const { database, clock, logger, leaseSeconds, concurrency } = options;
    const { workerId } = this;
    const identity = { workerId, host: hostname(), pid: process.pid, concurrency };
    this.#upstreams = new KnownUpstreams(options.mayIgnoreKeys, options.runTerms);
    this.#pace = new ClaimPace(clock);
    this.#responses = new SeenResponses(clock);
    this.#shares = new SlotShares(clock, concurrency);
    this.#answers = new AnswerMemory(options.memory);
    this.#heartbeat = new Heartbeat({
      database,
      clock,
      logger,
      identity,
      leaseSeconds,
      buckets: () => bucketLevels(this.#claimMemory, clock.wallMs()),
      unwritten: () => this.unwritten,
      onLapse: (held) => this.#abortLostCalls(held),
      onOutdated: () => this.#retire(),
    });
    this.#settler = new Settler({
      database,
      clock,
      logger,
      workerId,
      memory: this.#answers,
      onSettled: (rows, stale, reaction) => this.#onSettled(rows, stale, reaction),
      onRefused: (row) => {
        this.#responses.written(leaseOf(row));
        if (!this.#held.get(leaseOf(row))?.isUnsafe) this.#freeSlot(leaseOf(row));
      },
    });
    this.#claims = new ClaimLoop({
      database,
      clock,
      logger,
      demand: (kept) => this.#withTickets(this.#demand(kept)),
      onClaim: (claim) => this.#start(claim),
      onLeaseLost: () => this.#heartbeat.renewNow(),
      recheckLeases: () => this.#giveBackUnknown(),
    });
    this.#connectAhead = new ConnectAhead({ database, clock, logger, freeSlots: () => this.#slots.free });
    this.#tickets = new Tickets({ database, clock, logger, onPosted: () => this.wake() });
    this.#tokens = new TokenLoop({
      ...options,
      sender: options.tokenSender ?? options.sender,
      vault: options.vault ?? new Vault([]),
      parse: (stored) => this.#upstreams.read([stored]).get(stored.name)!,
      onWritten: () => {
        this.wake();
        options.notifyWorkers?.();
      },
    });
    this.#slots = new Slots({
      clock,
      size: concurrency,
      groupOf: ({ job }) => job,
      start: (held) => this.#call(held),
      goodUntilMs: ({ startedAtMs, goodForMs }) => startedAtMs + goodForMs,
      giveBack: (jobs, late) => this.#returnUnstarted(jobs, late),
    });
  }

  /** Registers the worker and starts claiming. Throws if PostgreSQL cannot be reached. */
  async start(): Promise<void> {
    await this.#heartbeat.start();
    this.#settler.start();
    this.#claims.start();
    const { signal } = this.#stopping;
    this.#fetchingTokens = this.#tokens.run(signal);
    this.#housekeeping = Promise.all([
      maintain(this.#options, signal),
      this.#connectAhead.run(signal),
      this.#options.chores.retain({ ...this.#options, workerId: this.workerId }, signal),
    ]);
  }

  get live(): LiveCalls {
    return this.#tickets;
  }

  /** New jobs may be ready. */
  wake(): void {
    this.#claims.wake();
  }

  /** Calls in progress, and ended calls that keep their slot. */
  get slotsUsed(): number {
    return this.#slots.used;
  }

  /** Ended calls whose outcome could not be written yet. */
  get unwritten(): number {
    return this.#settler.stuck;
  }

  /** Why this process is not ready. Empty: it is. */
  issues(): Issue[] {
    if (this.#outdated) {
      return [{ code: 'claims_stopped', message: 'a newer version of Sluice has taken over the database' }];
    }
    const issues: Issue[] = [];
    const failing = this.#claims.failingForMs;
    if (failing !== null && failing >= failingClaimsMs) {
      issues.push({ code: 'claims_stopped', message: `claims have failed for ${Math.round(failing / 1000)} s` });
    }
    const { stuckForMs } = this.#settler;
    if (stuckForMs >= slowWriteMs) {
      const message = `outcomes of calls could not be written for ${Math.round(stuckForMs / 1000)} s`;
      issues.push({ code: 'outcomes_unwritten', message });
    }
    return issues;
  }

  /**
   * Shuts down: stops claiming, waits `graceMs` for calls in progress, ends the others, writes all outcomes, and gives up
   * the lease. Every step has a time limit. Other workers take over what is left when the lease expires.
   */
  async drain(graceMs: number): Promise<void> {
    const { clock, logger, database, faultPoints = noFaultPoints } = this.#options;
    await faultPoints.pass('drain.begin');
    this.#draining = true;
    this.#stopping.abort();
    const loops = Promise.all([this.#claims.stop(), this.#tickets.close(), this.#housekeeping]);
    // Also beyond the grace, because a rotated refresh token that is not stored can cost its grant.
    const tokens = endsWithin(
      this.#fetchingTokens,
      Math.max(graceMs, this.#tokens.longestCallMs + lastWritesMs),
      clock,
    );
    this.#slots.clear(() => true);
    const [idle] = await Promise.all([
      this.#idleWithin(graceMs),
      endsWithin(loops, Math.max(graceMs, lastClaimMs), clock),
    ]);
    if (!idle) {
      logger.warn({ calls: this.#unfinished }, 'the grace is over: calls in flight are handed back');
      for (const { cancel } of this.#held.values()) cancel.aborted = true;
      await this.#idleWithin(lastWritesMs);
    }
    const late = new AbortController();
    const written = await endsWithin(this.#settler.drain(late.signal), lastWritesMs, clock);
    late.abort();
    await tokens;
    this.#tokens.abandon();
    await faultPoints.pass('drain.written');
    const left = this.#heartbeat
      .stop()
      .then(() => deregisterWorker(database, this.workerId))
      .catch((err: unknown) => {
        logger.warn({ err }, 'the worker could not be deregistered; its lease runs out by itself');
      });
    // If the outcomes could not be written, the database is unreachable.
    if (written) await endsWithin(left, lastWritesMs, clock);
  }

  /** A newer version has taken over the database. Calls in progress end as usual. */
  #retire(): void {
    this.#outdated = true;
    this.#stopping.abort();
    void this.#claims.stop();
    void this.#tickets.close();
  }

  #start({ jobs, prefetchId, startedAtMs, startedWallMs, ...claim }: TimedClaim): void {
    const tookMs = this.#options.clock.monotonicMs() - startedAtMs;
    this.#claimMemory = claim.memory;
    this.#heartbeat.reportBuckets();
    this.#pace.claimed(tookMs);
    if (claim.beganAtMs !== null) this.#databaseTime.claimed(startedAtMs, claim.beganAtMs);
    this.#options.journal.claimed(jobs, tookMs);
    if (claim.wantsToken) this.#tokens.wake();
    this.#giveUpLost(jobs);
    if (this.#draining) {
      // The claim was in progress when the shutdown began.
      for (const job of jobs) this.#settler.add(returnUnstarted(job));
      return;
    }
    const upstreams = this.#upstreams.read(claim.upstreams);
    const versions = new Map(claim.upstreams.map(({ name, updatedAt }) => [name, updatedAt]));
    const claimed = jobs.map((job): Held => {
      const upstream = upstreams.get(job.upstream);
      return {
        job,
        lease: leaseOf(job),
        target: targetOf(job, upstream, claim.partitioned),
        upstream,
        upstreamVersion: versions.get(job.upstream),
        cancel: { aborted: false },
        isRecalled: false,
        startedAtMs,
        startedWallMs,
        goodForMs: job.permitMs ?? this.#pace.unlimitedMs(job.groupId),
        prefetchId: job.prefetched ? prefetchId : null,
        isUnsafe:
          upstream !== undefined && !isTicket(job) && isUnsafeToRepeat(job, upstream, this.#options.leaseSeconds),
      };
    });
    const closed = this.#responses.closedSince(startedAtMs);
    const admitted: Held[] = [];
    for (const each of claimed) {
      if (closed.has(each.job.laneId) || closed.has(each.target)) this.#settler.add(returnUnstarted(each.job));
      else admitted.push(each);
    }
    for (const each of admitted) if (isTicket(each.job)) void this.#callLive(each);
    const held = admitted.filter(({ job }) => !isTicket(job));
    for (const each of held) this.#hold(each);
    const prefetched = held.filter(({ job }) => job.prefetched);
    this.#slots.addFirst(held.filter(({ job, isUnsafe }) => !job.prefetched && isUnsafe));
    this.#slots.add(
      held.filter(({ job, isUnsafe }) => !job.prefetched && !isUnsafe),
      prefetched,
    );
    if (prefetchId !== null) void this.#releasePrefetched(prefetchId, prefetched);
  }

  /** Allows prefetched jobs to start. If this cannot be written, they go back when their time is over. */
  async #releasePrefetched(claimId: string, prefetched: readonly Held[]): Promise<void> {
    const { database } = this.#options;
    // A group of safe jobs can bring unsafe ones at any time.
    const unsafe = prefetched.filter(({ isUnsafe }) => isUnsafe).map(({ job }) => job);
    const release =
      unsafe.length === 0
        ? releasePrefetched(database, this.workerId, claimId)
        : releasePrefetchedExcept(database, this.workerId, claimId, unsafe);
    if (await this.#isReleased(release)) this.#slots.release(({ prefetchId }) => prefetchId === claimId);
  }

  /** Allows an unsafe job that was prefetched to start, now that it has a slot. If this cannot be written, it goes back. */
  async #releaseJob(held: Held): Promise<void> {
    this.#releasing.add(held);
    const release = releaseJob(this.#options.database, this.workerId, held.job);
    if (!(await this.#isReleased(release))) held.cancel.aborted = true;
    this.#releasing.delete(held);
  }

  #isReleased(release: Promise<boolean>): Promise<boolean> {
    return release.catch((err: unknown) => {
      this.#options.logger.warn({ err }, 'prefetched jobs could not be released; they go back unstarted');
      return false;
    });
  }

  /**
   * The next claim, or null if the worker can take nothing. It prefetches jobs of a group only if half of the prefetched
   * ones are used.
   * @param kept free slots that the last claim left to other groups
   */
  #demand(kept: number): ClaimRequest | null {
    // The responses cannot be written fast enough, or the database is unreachable.
    const { unwritten } = this.#settler;
    this.#waitsForWrites = unwritten >= maxUnwritten || this.#unknown.size > 0;
    if (this.#answers.isFull || unwritten >= maxUnwritten) return null;
    const maxJobs = this.#options.valve?.maxJobs ?? Infinity;
    const isOpen = maxJobs === Infinity;
    const free = Math.max(0, this.#slots.free - this.#unknown.size);
    const slots = isOpen ? free : Math.min(free, maxJobs - this.#unfinished - unwritten);
    const held = new Map(this.#slots.groups.map((group) => [group.groupId, group]));
    let room = isOpen ? maxPrefetched : 0;
    for (const { waiting } of held.values()) room -= waiting;
    const groups = [...new Set([...held.keys(), ...this.#pace.groups])].map((groupId) => {
      const { slots: used = 0, waiting = 0 } = held.get(groupId) ?? {};
      const target = this.#pace.prefetch(groupId);
      const prefetch = waiting <= target / 2 ? Math.max(0, Math.min(room, target - waiting)) : 0;
      room -= prefetch;
      return { groupId, slots: used, prefetch };
    });
    const bytes = this.#options.memory.roomFor(memoryOwner);
    if (slots <= kept && groups.every(({ prefetch }) => prefetch === 0)) return null;
    if (bytes === 0 && this.#held.size > 0) return null;
    const { permitMs } = this.#pace;
    return {
      workerId: this.workerId,
      slots,
      groups,
      permitMs,
      bytes,
      memory: this.#claimMemory,
      shares: () => this.#shares.describe(this.#pace.groups.filter((id) => this.#pace.prefetch(id) > 0)),
    };
  }

  /** Adds the live calls that wait. They need a claim even if the worker can take no job. */
  #withTickets(request: ClaimRequest | null): ClaimRequest | null {
    if (!this.#tickets.wantsClaim || this.#settler.unwritten >= maxUnwritten) return request;
    const noJobs = { workerId: this.workerId, slots: 0, permitMs: this.#pace.permitMs, memory: this.#claimMemory };
    return { ...(request ?? noJobs), tickets: () => this.#tickets.postedIds };
  }

  /** Jobs that wait for a slot, or whose call is in progress. */
  get #unfinished(): number {
    return this.#held.size - this.#ended.size;
  }

  #hold(held: Held): void {
    this.#held.set(held.lease, held);
    this.#shares.taken(held.job);
    this.#options.memory.add(memoryOwner, bytesOf(held));
  }

  /** undefined: the worker does not have the job. */
  #drop(lease: string): Held | undefined {
    const held = this.#held.get(lease);
    if (held === undefined) return undefined;
    this.#held.delete(lease);
    this.#ended.delete(lease);
    this.#shares.given(held.job);
    this.#options.memory.give(memoryOwner, bytesOf(held));
    return held;
  }

  /** Makes the call of a job that has a slot. */
  #call(held: Held): void {
    const { job, upstream, cancel, startedAtMs } = held;
    this.#pace.started(job.groupId, prefetchCostOf(held));
    const terms = {
      startedAtMs,
      mayStillSend: () => this.#mayStillSend(held),
      signal: cancel,
      mayGrow: (bytes: number, readOn: () => void) => this.#answers.grow(held, bytes, readOn),
      onRoute: (spares: SpareConnections) => this.#connectAhead.called(job, held.upstreamVersion, spares),
    };
    const attempt = () =>
      upstream === undefined || cancel.aborted
        ? Promise.resolve(returnUnstarted(job))
        : runAttempt(job, upstream, terms, this.#options);
    const inTime = () => (job.startsAtMs === null ? attempt() : this.#waitUntil(job.startsAtMs).then(attempt));
    const ended = job.prefetched && held.isUnsafe ? this.#releaseJob(held).then(inTime) : inTime();
    void ended.then((row) => this.#end(held, row));
  }

  /**
   * The times of a call end its count in a rate window early. They are too low if the machine was suspended, because the monotonic
   * clock then stops. Such a call gets the start 0, which means "not measured".
   */
  #timed({ job, startedAtMs, startedWallMs }: Held, row: SettleRow): SettleRow {
    if (job.permitMs === null || row.sentAfterMs === null) return row;
    const { clock } = this.#options;
    const lostMs = clock.wallMs() - startedWallMs - (clock.monotonicMs() - startedAtMs);
    return lostMs > wallClockErrorMs ? { ...row, sentAfterMs: 0 } : row;
  }

  /** Lets the caller of a ticket make its call. */
  async #callLive(held: Held): Promise<void> {
    const { job, upstream, cancel, startedAtMs, lease } = held;
    this.#held.set(lease, held);
    this.#tickets.admitted(job, cancel);
    if (job.startsAtMs !== null) await this.#waitUntil(job.startsAtMs);
    const terms = {
      startedAtMs,
      mayStillSend: () => this.#mayStillSend(held),
      signal: cancel,
      onSuccessHeaders: (status: number) => {
        const isRunning = () => this.#held.has(lease) && !this.#ended.has(lease);
        void reportSuccessHeaders({ ...this.#options, workerId: this.workerId }, job, status, isRunning);
      },
    };
    this.#end(held, await this.#tickets.attempt(job, upstream, terms));
  }

  #waitUntil(databaseMs: number): Promise<void> {
    const { clock } = this.#options;
    const waitMs = this.#databaseTime.toMonotonicMs(databaseMs) - clock.monotonicMs();
    // A start lies within a permit, unless the database's clock has jumped.
    return clock.sleep(Math.min(Math.max(0, waitMs), this.#pace.permitMs));
  }

  /**
   * The longer of two times counts: the monotonic clock stops while a machine is suspended, and the wall clock can be set
   * back.
   */
  #mayStillSend({ job, cancel, isRecalled, startedAtMs, startedWallMs }: Held): boolean {
    if (cancel.aborted || isRecalled || !this.#heartbeat.hasHeldSince(startedAtMs)) return false;
    const { clock } = this.#options;
    const tokenEndsMs = job.token?.usableUntilMs ?? null;
    if (tokenEndsMs !== null && clock.monotonicMs() >= this.#databaseTime.toMonotonicMs(tokenEndsMs)) return false;
    if (job.permitMs === null) return true;
    return Math.max(clock.monotonicMs() - startedAtMs, clock.wallMs() - startedWallMs) < job.permitMs;
  }

  #end(held: Held, outcome: SettleRow): void {
    const { job, cancel } = held;
    const row = withToken(this.#responses.note(held.lease, held.target, this.#timed(held, outcome)), job);
    this.#answers.end(held);
    if (row.outcome === null && job.permitMs !== null && !cancel.aborted && !held.isRecalled) this.#expired(job);
    if (row.throttle !== null)
      for (const other of this.#held.values()) other.isRecalled ||= other.target === held.target;
    if (isTicket(job)) this.#tickets.ended(row);
    else {
      this.#pace.ended(job.groupId, !row.permitUnused);
      this.#shares.ended(job, row);
    }
    this.#options.journal.callEnded(job, row);
    if (job.counted || row.costs !== null) this.#freeing.add(row);
    // The database gives out more jobs of an upstream until it has the outcome that stops them.
    const keepsSlot = held.isUnsafe || stopsOthers(row);
    this.#settler.add(row, keepsSlot || job.counted);
    if (this.#options.logger.isLevelEnabled('debug')) this.#logAttempt(held, row);
    if (!keepsSlot) {
      this.#freeSlot(held.lease);
      return;
    }
    this.#ended.add(held.lease);
    if (stopsOthers(row)) this.#returnWaiting(held, row);
    if (this.#unfinished === 0) this.#onIdle?.();
  }

  /** Returns the jobs that this outcome stops, if their calls have not started: of its lane, or of its target. */
  #returnWaiting({ job: { laneId }, target }: Held, { next }: SettleRow): void {
    const isStopped = (other: Held) =>
      next.kind === 'stopped' ? other.job.laneId === laneId : other.target === target;
    this.#slots.clear(isStopped);
    for (const other of this.#releasing) if (isStopped(other)) other.cancel.aborted = true;
  }

  #logAttempt({ job, startedAtMs }: Held, row: SettleRow): void {
    this.#options.logger.debug(
      {
        job_id: job.jobId,
        batch_id: job.batchId,
        queue: job.queue,
        upstream: job.upstream,
        attempt: job.calls + 1,
        epoch: job.epoch,
        outcome: row.outcome,
        reconciliation: row.reconciliation,
        status: row.status,
        next: row.next,
        slot_wait_ms: Math.round(job.slotWaitMs),
        sent_after_ms: row.sentAfterMs,
        took_ms: Math.round(this.#options.clock.monotonicMs() - startedAtMs),
      },
      'attempt',
    );
  }

  /** A call has ended, and its slot is free. */
  #freeSlot(lease: string): void {
    const held = this.#drop(lease);
    if (held === undefined) return;
    if (!isTicket(held.job)) {
      this.#slots.ended(held);
      this.#claims.slotFreed();
    }
    if (this.#unfinished === 0) this.#onIdle?.();
  }

  /** Returns jobs that have not started. */
  #returnUnstarted(jobs: readonly Held[], late: boolean): void {
    if (late) this.#options.journal.permitsExpired(jobs.length);
    for (const { job, lease } of jobs) {
      this.#drop(lease);
      this.#settler.add(returnUnstarted(job));
    }
    if (this.#unfinished === 0) this.#onIdle?.();
  }

  /** The permit ran out before the call could start. A prefetched job has only waited too long for its slot. */
  #expired({ prefetched }: ClaimedJob): void {
    if (!prefetched) this.#pace.expired();
    this.#options.journal.permitsExpired(1);
  }

  #onSettled(rows: readonly SettleRow[], stale: readonly SettleRow[], reaction?: Reaction): void {
    const { journal, valve } = this.#options;
    const decided = reaction?.rows ?? rows;
    journal.settled(decided);
    this.#tickets.settled(stale.length === 0 ? decided : [...decided, ...stale], reaction?.stops ?? []);
    for (const { name, partition_key, per_second, pace_status, pace_in_flight } of reaction?.slowed ?? []) {
      const rate = { per_second: per_second!, status: pace_status, max_in_flight: pace_in_flight ?? undefined };
      journal.paceLowered({ upstream: name, partition_key, ...rate });
    }
    if (valve !== undefined && valve.maxJobs !== Infinity) {
      valve.settled(rows);
      this.#claims.wake();
    }
    const waited = this.#waitsForWrites;
    const written = [...rows, ...stale];
    // A claim that was in progress when the call ended may have brought more jobs.
    for (const row of written.filter(stopsOthers)) {
      const held = this.#held.get(leaseOf(row));
      this.#responses.written(leaseOf(row));
      if (held === undefined) continue;
      this.#returnWaiting(held, row);
      const stop = reaction?.stops.find(({ lane }) => lane.id === row.laneId)?.stop;
      if (row.tokenVersion !== undefined && row.next.kind === 'stopped' && stop && stop.state !== 'resumed')
        journal.tokenRefused(held.job, row);
    }
    for (const lease of this.#ended.size + this.#unknown.size > 0 ? written.map(leaseOf) : []) {
      this.#unknown.delete(lease);
      this.#freeSlot(lease);
    }
    if (stale.length > 0) {
      const jobs = stale.map((row) => row.jobId);
      this.#options.logger.warn({ jobs }, 'results of jobs that were taken over were dropped');
    }
    // Claims may have waited for this write, or for the memory of these responses.
    if (waited || rows.some(({ response }) => response?.packed)) this.#claims.slotFreed();
    if (rows.some((row) => this.#freeing.has(row))) this.#claims.wake();
    // A returned job may be ready at once, or earlier than the next planned claim. A corrected cost can make room for any worker,
    // and so can the end of a stop.
    if (decided.some((row) => row.next.kind !== 'done' || row.costs !== null) || reaction?.stops.length) {
      this.#claims.wake();
      this.#options.notifyWorkers?.();
    }
  }

  /** The lease has expired. Ends the calls of jobs that other workers may have taken over. No other worker repeats a live call. */
  #abortLostCalls(held: ReadonlyMap<string, number> | null): void {
    for (const { job, cancel } of this.#held.values()) {
      if (held?.get(job.jobId) !== job.epoch && !isTicket(job)) cancel.aborted = true;
    }
  }

  /** If a job was claimed again, its earlier call has lost its lease. */
  #giveUpLost(claimed: readonly ClaimedJob[]): void {
    const ids = new Set(claimed.map((job) => job.jobId));
    for (const { job, cancel } of this.#held.values()) if (ids.has(job.jobId)) cancel.aborted = true;
  }

  async #giveBackUnknown(): Promise<void> {
    const { database } = this.#options;
    // Read before the query, because its result still has jobs that end in the meantime.
    const known = new Set([...this.#held.keys(), ...this.#settler.rows.map(leaseOf)]);
    const held = await heldJobs(database, this.workerId);
    for (const [jobId, epoch] of held) {
      if (known.has(leaseOf({ jobId, epoch }))) continue;
      this.#unknown.add(leaseOf({ jobId, epoch }));
      this.#settler.add(returnUnstarted({ jobId, epoch, upstream: '', outcomeUnknown: false }));
    }
  }

  /** Whether all calls ended within `ms`. */
  async #idleWithin(ms: number): Promise<boolean> {
    if (this.#unfinished === 0) return true;
    const over = new AbortController();
    this.#onIdle = () => over.abort();
    await this.#options.clock.sleep(ms, over.signal);
    this.#onIdle = undefined;
    return this.#unfinished === 0;
  }
}

/** Whether `work` ended in this time. Otherwise it continues. */
async function endsWithin(work: Promise<unknown>, ms: number, clock: Clock): Promise<boolean> {
  const ended = new AbortController();
  const done = () => ended.abort();
  work.then(done, done);
  await clock.sleep(ms, ended.signal);
  return ended.signal.aborted;
}

function withToken(row: SettleRow, { token }: ClaimedJob): SettleRow {
  return token === undefined ? row : { ...row, tokenVersion: token.version };
}

function prefetchCostOf({ job, isUnsafe }: Held): PrefetchCost {
  if (isUnsafe) return 'unsafe';
  return job.permitMs === null ? 'cheap' : 'holds_quota';
}

function bytesOf({ job: { body } }: Held): number {
  return body?.length ?? 0;
}

/** Whether other calls of the lane or the target must not start after this outcome. */
function stopsOthers({ throttle, ifRefused, next, quota }: SettleRow): boolean {
  return throttle !== null || ifRefused !== null || next.kind === 'stopped' || quota?.calls === 0;
}

function leaseOf({ jobId, epoch }: Pick<ClaimedJob, 'jobId' | 'epoch'>): string {
  return `${jobId}/${epoch}`;
}
