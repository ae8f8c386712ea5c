/**
 * Prepares each claim of a worker, and turns its result into calls.
 *
 * `request` says what the worker can take: for example 12 jobs, because 20 of its 32 slots are in use. `dispatch` gives
 * each claimed job a `Permit`, which says when its call may leave, and passes it to `claimed-calls.ts` to run. If the
 * upstream has sent a 429 during the claim, its jobs go back instead.
 *
 * If the result of a claim is lost, this class returns the jobs that the worker never saw. If the worker's lease has
 * expired, it aborts the calls whose jobs other workers may have taken over.
 */
import type { Database } from '../../db/database.ts';
import type { Recalls } from '../../db/notices.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { returnUnstarted } from '../decisions/outcome/settle-row.ts';
import type { ClaimMemory, ClaimRequest } from '../io/claim/claim-jobs.ts';
import { leasedJobs } from '../io/claim/leases.ts';
import type { WorkJournal } from '../io/journal/work-journal.ts';
import type { Tickets } from '../io/live/tickets.ts';
import { type ClaimedJob, jobsOfCall, lanesOfRetries } from '../model/jobs/job.ts';
import type { AnswerMemory } from './answer-memory.ts';
import { chooseBeat } from './beat.ts';
import type { TimedClaim } from './claim-loop.ts';
import { bytesOf, type ClaimedCall, type ClaimedCalls, leaseOf } from './claimed-calls.ts';
import type { ClosedTargets } from './closures.ts';
import { DatabaseTime } from './database-time.ts';
import { type FifoRuns, followerWaitMs } from './fifo-runs.ts';
import type { Heartbeat } from './heartbeat.ts';
import type { JobRunner } from './job-runner.ts';
import type { KnownUpstreams } from './known-upstreams.ts';
import { LastWrites } from './last-writes.ts';
import { MissedPermits } from './missed-permits.ts';
import { type GroupLoad, nextClaim } from './next-claim.ts';
import type { JobCap } from './outcomes.ts';
import { Permit } from './permit.ts';
import type { PrefetchMeter } from './prefetch-meter.ts';
import { targetOf } from './seen-responses.ts';
import { manyRows, type Settler } from './settler.ts';
import type { SlotShares } from './slot-shares.ts';
import type { TokenLoop } from './token-loop.ts';
import { isUnsafeToRepeat } from './unsafe-to-repeat.ts';

/**
 * After jobs that could start at once have found no slot, the worker claims less far ahead for this long (`beat.ts`).
 */
const shortOfSlotsMs = 300;

export interface DispatcherParts {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly journal: WorkJournal;
  readonly workerId: string;
  readonly leaseSeconds: number;
  readonly jobCap?: JobCap | undefined;
  readonly recalls?: Recalls | undefined;
  readonly calls: ClaimedCalls;
  readonly closures: ClosedTargets;
  readonly upstreams: KnownUpstreams;
  readonly meter: PrefetchMeter;
  readonly shares: SlotShares;
  readonly answers: AnswerMemory;
  readonly heartbeat: Heartbeat;
  readonly settler: Settler;
  readonly tickets: Tickets;
  readonly tokens: TokenLoop;
  readonly jobRunner: JobRunner;
  readonly runs: FifoRuns;
}

export class Dispatcher {
  readonly #parts: DispatcherParts;
  readonly #databaseTime = new DatabaseTime();
  readonly #lastWrites = new LastWrites();
  readonly #missed = new MissedPermits();
  #claimMemory: ClaimMemory = {};
  /** The targets that the last claim left out, because their responses use too much memory. */
  #fullTargets: readonly string[] = [];
  #shortUntilMs = -Infinity;
  #isClosed = false;

  constructor(parts: DispatcherParts) {
    this.#parts = parts;
  }

  get claimMemory(): ClaimMemory {
    return this.#claimMemory;
  }

  /** Like `request`, but also null if jobs have lately found no slot. */
  requestWithSlots(): ClaimRequest | null {
    return this.#parts.clock.monotonicMs() < this.#shortUntilMs ? null : this.request(0);
  }

  /**
   * The next claim, or null if the worker can take nothing.
   * @param keptSlots the free slots that the last claim has kept for other queues or upstreams. If no more are free,
   * another claim would bring nothing
   */
  request(keptSlots: number): ClaimRequest | null {
    const { workerId, calls, meter, shares, answers, settler, tickets, jobCap, recalls, clock } = this.#parts;
    const bytes = calls.freeBytes;
    const demand = nextClaim({
      freeSlots: calls.freeSlots,
      // If the last claim left a target out for lack of memory, and it has room again, any free slot is worth a claim.
      keptSlots: this.#fullTargets.some((target) => answers.hasRoomFor(target)) ? 0 : keptSlots,
      hasMemory: bytes > 0 && !answers.isFull,
      unfinished: calls.unfinished,
      unwritten: settler.unwritten,
      maxJobs: jobCap?.maxJobs ?? Infinity,
      hasTickets: tickets.wantsClaim,
      groups: this.#groupLoads(),
    });
    if (demand === null) return null;
    const takesJobs = demand.slots > 0 || demand.groups.length > 0;
    const { permitMs } = meter;
    const isUncapped = (jobCap?.maxJobs ?? Infinity) === Infinity;
    return {
      workerId,
      slots: demand.slots,
      groups: demand.groups,
      retryLanes: () => lanesOfRetries(Array.from(calls, ({ job }) => job)),
      permitMs,
      longerPermits: () => this.#missed.permits,
      timelyBytes: this.#missed.maxBytes,
      beat: chooseBeat(permitMs, !recalls?.isListening || clock.monotonicMs() < this.#shortUntilMs),
      bytes: takesJobs ? bytes : Infinity,
      fillsPacks: isUncapped,
      runs: isUncapped ? this.#parts.runs.sizes : undefined,
      memory: this.#claimMemory,
      shares: () =>
        shares.describe(
          meter.groups.filter((id) => meter.prefetchSize(id) > 0),
          calls,
        ),
      fullTargets: () => {
        this.#fullTargets = answers.fullTargets;
        return this.#fullTargets;
      },
      ...(tickets.wantsClaim && { tickets: () => tickets.postedIds }),
    };
  }

  /** Starts the calls of a claim without waiting for them. */
  dispatch(claim: TimedClaim): void {
    const { calls, closures, settler, jobRunner, logger, clock } = this.#parts;
    this.#learnFrom(claim);
    // Claims and writes of outcomes lock the same rate limit counters. If claims come at regular times, a write
    // directly after one claim does not collide with the next.
    if (claim.jobs.length >= manyRows || claim.nextIsBeat) settler.flush();
    // If a job was claimed again, its earlier call has lost its lease.
    const ids = new Set(claim.jobs.flatMap(jobsOfCall).map(({ jobId }) => jobId));
    const isClaimed = ({ jobId }: ClaimedJob) => ids.has(jobId);
    for (const { job, permit } of calls) if (isClaimed(job) || job.pack?.otherJobs.some(isClaimed)) permit.abort();
    // Return the jobs whose API has asked for a pause since the claim was sent, or all jobs during a shutdown.
    const isClosed = closures.since(claim.startedAtMs);
    const admitted: ClaimedCall[] = [];
    let bytes = 0;
    for (const call of this.#toCalls(claim)) {
      bytes += bytesOf(call);
      if (this.#isClosed || isClosed(call)) settler.add(returnUnstarted(call.job));
      else admitted.push(call);
    }
    const nowMs = clock.monotonicMs();
    this.#missed.claimed(claim.jobs, bytes, nowMs - claim.startedAtMs, nowMs);
    if (this.#isClosed || claim.jobs.length === 0) return;
    // Start the others. Booked and prefetched jobs first wait in the worker. For those, the database tracks whether the
    // call may have begun, which matters if the worker crashes.
    jobRunner.markBooked(admitted);
    calls.add(admitted);
    if (claim.prefetchId !== null) void jobRunner.releasePrefetched(claim.prefetchId, admitted);
    if (!calls.isDoubtBounded) logger.error('the worker has claimed more jobs than its slots allow');
  }

  /**
   * For the shutdown: gives back the jobs that wait for a slot or a start time, and the jobs of a claim in progress.
   */
  close(): void {
    this.#isClosed = true;
    this.#parts.calls.recall(({ state: { is } }) => is === 'prefetched' || is === 'waiting' || is === 'booked');
    this.#parts.settler.flush();
  }

  /**
   * The worker's lease has expired. Ends the calls of jobs that other workers may have taken over. A live call goes on,
   * because no other worker repeats it.
   * @param leased the jobs that the worker still has, each with the number of its lease (`epoch`). null counts as none
   */
  abortLostCalls(leased: ReadonlyMap<string, number> | null): void {
    const { calls } = this.#parts;
    for (const { job, permit } of calls)
      if (job.step !== 'live' && leased?.get(job.jobId) !== job.epoch) permit.abort();
    calls.recall(({ state }) => state.is === 'booked');
  }

  /** Returns the jobs of claims whose result was lost. */
  async returnUnknown(): Promise<void> {
    const { database, workerId, calls, settler } = this.#parts;
    // Read before the query, because its result still has jobs that end in the meantime.
    const known = new Set([...[...calls].flatMap(({ job }) => jobsOfCall(job)), ...settler.rows].map(leaseOf));
    for (const [jobId, epoch] of await leasedJobs(database, workerId)) {
      if (known.has(leaseOf({ jobId, epoch }))) continue;
      calls.addUnknown(leaseOf({ jobId, epoch }));
      // The worker never saw this job, so the fields besides its lease are placeholders. They do not matter for a job
      // that was not sent.
      settler.add(returnUnstarted({ step: 'call', jobId, epoch, upstream: '', outcomeUnknown: false }));
    }
  }

  #groupLoads(): GroupLoad[] {
    const { calls, meter } = this.#parts;
    const claimed = new Map(calls.groups.map((group) => [group.groupId, group]));
    return [...new Set([...claimed.keys(), ...meter.groups])].map((groupId) => {
      const { slots = 0, waiting = 0 } = claimed.get(groupId) ?? {};
      return { groupId, slots, waiting, prefetchSize: meter.prefetchSize(groupId) };
    });
  }

  #learnFrom(claim: TimedClaim): void {
    const { clock, heartbeat, meter, journal, tokens } = this.#parts;
    const nowMs = clock.monotonicMs();
    this.#claimMemory = claim.memory;
    heartbeat.reportBuckets();
    meter.claimed(nowMs - claim.startedAtMs);
    const { startedAtMs: sentAtMs, beganAtMs, endedAtMs } = claim;
    if (beganAtMs !== null && endedAtMs !== null)
      this.#databaseTime.claimed({ sentAtMs, arrivedAtMs: nowMs, beganAtMs, endedAtMs });
    // Jobs that could start now lack slots (`short`). So claim fewer calls that would only wait in a slot for their
    // start.
    if (claim.short && claim.jobs.every(({ startsAtMs }) => startsAtMs === null))
      this.#shortUntilMs = nowMs + shortOfSlotsMs;
    journal.claimed(claim.jobs, nowMs - claim.startedAtMs);
    if (claim.wantsToken) tokens.wake();
  }

  /** Notes whether a call has left within the time that its permit allowed. Misses make later permits longer. */
  #noteCheck(job: ClaimedJob, hasRunOut: boolean, neededMs: number): void {
    const { clock, meter } = this.#parts;
    if (hasRunOut) this.#missed.missed(job, neededMs, clock.monotonicMs());
    else this.#missed.sent(job, neededMs, clock.monotonicMs(), meter.permitMs);
  }

  #toCalls(claim: TimedClaim): ClaimedCall[] {
    const { clock, heartbeat, meter, leaseSeconds } = this.#parts;
    const { startedAtMs, startedWallMs } = claim;
    const arrivedAtMs = clock.monotonicMs();
    const shared = { clock, heartbeat, databaseTime: this.#databaseTime, lastWrites: this.#lastWrites };
    const admission = { ...shared, startedAtMs, startedWallMs, arrivedAtMs };
    const upstreamOf = this.#parts.upstreams.ofClaim(claim);
    const calls = claim.jobs.map((job): ClaimedCall => {
      const upstream = upstreamOf(job);
      const target = targetOf(job, claim.partitioned);
      // A call that misses its permit makes the next permits longer, unless its job was prefetched. Such a job is late
      // only because it has waited for a slot.
      const permit = new Permit(job, admission, target, job.prefetched ? undefined : this.#noteCheck.bind(this, job));
      const unlimitedMs = job.isFollower ? followerWaitMs : meter.unlimitedMs(job.groupId);
      return {
        job,
        lease: leaseOf(job),
        target,
        upstream,
        permit,
        goodUntilMs: startedAtMs + (job.permitMs ?? permit.bookedWaitMs + unlimitedMs),
        prefetchId: job.prefetched && !job.isFollower ? claim.prefetchId : null,
        isUnsafe: job.step !== 'live' && upstream !== undefined && isUnsafeToRepeat(job, upstream, leaseSeconds),
        state: job.prefetched ? { is: 'prefetched' } : { is: 'waiting', mark: null },
      };
    });
    calls.forEach((call, at) => {
      if (call.job.isFollower) calls[at - 1]!.follower = call;
    });
    return calls;
  }
}
