/**
 * Keeps the calls that a worker has claimed, and starts each when one of the worker's slots is free. Only this class
 * takes and frees their slots and memory. A call usually comes in by `add`, gets a slot, is made by `run`, and leaves
 * by `remove`, before its outcome is written to the database.
 *
 * The exception is a call that is unsafe to repeat, such as a POST without an idempotency key. After a crash, a person
 * must find out whether it took effect. So it keeps its slot until its outcome is written (`keepUntilWritten`, then
 * `written`), and a crash of a worker with 32 slots leaves at most 32 such jobs.
 */
import type { Clock } from '../../system/clock.ts';
import type { MemoryBudget } from '../../system/memory-budget.ts';
import type { KnownUpstream } from '../decisions/definitions/read-stored.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';
import type { Permit } from './permit.ts';
import { maxPrefetched } from './prefetch-meter.ts';
import { Slots } from './slots.ts';

/** The name under which request bodies count in the memory budget. The slash keeps it apart from the tenants' names. */
const memoryOwner = '/worker';

/**
 * Where a call is on its way through the worker. It skips the states that it does not need. A job has a slot from
 * `releasing` on, and a live call needs none.
 *
 *     prefetched ──► releasing ──┐
 *                                ├──► booked ──► calling ──► ended
 *     waiting ───────────────────┘
 */
type CallState =
  /** It was claimed before a slot was free, and waits for one. A follower waits for the call before it. */
  | { readonly is: 'prefetched' }
  /** It was claimed for a free slot, and is about to get it. */
  | { readonly is: 'waiting'; readonly mark: Mark | null }
  /** An unsafe job has got its slot, and waits until the database has recorded that its call may leave. */
  | { readonly is: 'releasing' }
  /** It waits for its start time. */
  | { readonly is: 'booked'; readonly mark: Mark | null }
  | { readonly is: 'calling' }
  /** It keeps its slot until its outcome is written. */
  | { readonly is: 'ended' };

/**
 * The write that marks a booked job as "not called" (`job-runner.ts`). If it resolves to false, the write has failed,
 * but might still commit later. The call must then not leave.
 */
export type Mark = Promise<boolean>;

export interface ClaimedCall {
  readonly job: ClaimedJob;
  readonly lease: string;
  /** The upstream, or the account at the upstream, that the call goes to. */
  readonly target: string;
  /** undefined: its upstream is no longer defined, so the job goes back. */
  readonly upstream: KnownUpstream | undefined;
  /** Says when the call may leave. */
  readonly permit: Permit;
  /** Until when the job may wait for its slot. */
  readonly goodUntilMs: number;
  /** The claim that prefetched the job. null: it was claimed for a free slot. */
  readonly prefetchId: string | null;
  /** See `unsafe-to-repeat.ts`. */
  readonly isUnsafe: boolean;
  /** The next job of its FIFO run (`fifo-runs.ts`). */
  follower?: ClaimedCall;
  state: CallState;
}

export interface ClaimedCallsOptions {
  readonly clock: Clock;
  readonly concurrency: number;
  readonly memory: MemoryBudget;
  /** Makes the call. `remove` must follow. */
  readonly run: (call: ClaimedCall) => void;
  /** These jobs got no slot, and are removed. `late`: because they waited too long. */
  readonly onUnstarted: (calls: readonly ClaimedCall[], late: boolean) => void;
  readonly onSlotFreed: () => void;
}

export class ClaimedCalls {
  readonly #options: ClaimedCallsOptions;
  /** By lease, not by job: the worker may claim a job again while a call under its lost lease still ends. */
  readonly #calls = new Map<string, ClaimedCall>();
  /**
   * The database has leased these jobs, but its reply was lost. Each takes a slot until the job has been given back.
   */
  readonly #lostLeases = new Set<string>();
  readonly #slots: Slots<ClaimedCall>;
  #ended = 0;
  /** The number of calls in the state `ended` that have a slot. `#ended` also counts live calls. */
  #settlingSlots = 0;
  #onIdle: (() => void) | undefined;

  constructor(options: ClaimedCallsOptions) {
    this.#options = options;
    this.#slots = new Slots({
      clock: options.clock,
      size: options.concurrency,
      groupOf: ({ job }) => job,
      start: options.run,
      goodUntilMs: ({ goodUntilMs }) => goodUntilMs,
      giveBack: (calls, late) => {
        for (const call of calls) this.#forget(call);
        options.onUnstarted(calls, late);
      },
    });
  }

  /** In the order of their claims. */
  [Symbol.iterator](): Iterator<ClaimedCall> {
    return this.#calls.values();
  }

  get(lease: string): ClaimedCall | undefined {
    return this.#calls.get(lease);
  }

  get unfinished(): number {
    return this.#calls.size - this.#ended;
  }

  /** The slots that ended calls keep until their outcomes are written. */
  get settlingSlots(): number {
    return this.#settlingSlots;
  }

  get slotsUsed(): number {
    return this.#slots.used;
  }

  get freeSlots(): number {
    return Math.max(0, this.#slots.free - this.#lostLeases.size);
  }

  /** Memory for more bodies. A worker without calls may always take one job. */
  get freeBytes(): number {
    return Math.max(this.#calls.size === 0 ? 1 : 0, this.#options.memory.roomFor(memoryOwner));
  }

  /** What the slots know about the jobs of each queue and upstream. */
  get groups(): Slots<ClaimedCall>['groups'] {
    return this.#slots.groups;
  }

  /**
   * A self-check: the unsafe jobs that a crash would leave in doubt fit into the slots, and not too many jobs are
   * prefetched.
   */
  get isDoubtBounded(): boolean {
    let [jobs, unsafe] = [0, 0];
    for (const { isUnsafe, job, state } of this.#calls.values()) {
      if (job.step !== 'live') jobs += 1;
      if (isUnsafe && state.is !== 'prefetched') unsafe += 1;
    }
    return unsafe <= this.#options.concurrency && jobs <= this.#options.concurrency + maxPrefetched;
  }

  /** Runs live calls at once, and jobs when they have a slot. Prefetched jobs need `release` first. */
  add(calls: readonly ClaimedCall[]): void {
    const unsafe: ClaimedCall[] = [];
    const safe: ClaimedCall[] = [];
    const prefetched: ClaimedCall[] = [];
    for (const call of calls) {
      this.#calls.set(call.lease, call);
      this.#options.memory.add(memoryOwner, bytesOf(call));
      if (call.job.step === 'live') this.#options.run(call);
      else if (call.job.prefetched) prefetched.push(call);
      else (call.isUnsafe ? unsafe : safe).push(call);
    }
    this.#slots.addFirst(unsafe);
    this.#slots.add(safe, prefetched);
  }

  addUnknown(lease: string): void {
    this.#lostLeases.add(lease);
  }

  /** Lets the prefetched jobs of this claim start. */
  release(claimId: string): void {
    this.#slots.release(({ prefetchId }) => prefetchId === claimId);
  }

  releaseFollower(follower: ClaimedCall): void {
    this.#slots.release((call) => call === follower);
  }

  /** Returns these jobs to their queues without spending an attempt, unless their calls have already been sent. */
  recall(which: (call: ClaimedCall) => boolean): void {
    for (const call of this.#calls.values()) if (which(call)) call.permit.recall();
    this.#slots.clear(which);
  }

  keepUntilWritten(call: ClaimedCall): void {
    call.state = { is: 'ended' };
    this.#ended += 1;
    if (call.job.step !== 'live') this.#settlingSlots += 1;
    if (this.unfinished === 0) this.#onIdle?.();
  }

  /** Frees the slots that waited for these outcomes. */
  written(rows: readonly Lease[]): void {
    if (this.#ended + this.#lostLeases.size === 0) return;
    for (const lease of rows.map(leaseOf)) {
      const call = this.#calls.get(lease);
      if (call?.state.is === 'ended') this.remove(call);
      if (this.#lostLeases.delete(lease)) this.#options.onSlotFreed();
    }
  }

  /** Frees the slot and the memory of a call that has ended. */
  remove(call: ClaimedCall): void {
    this.#forget(call);
    if (call.job.step === 'live') return;
    if (call.state.is === 'ended') this.#settlingSlots -= 1;
    this.#slots.ended(call);
    this.#options.onSlotFreed();
  }

  /** Whether all calls ended within `ms`. */
  async idleWithin(ms: number): Promise<boolean> {
    if (this.unfinished === 0) return true;
    const over = new AbortController();
    this.#onIdle = () => over.abort();
    await this.#options.clock.sleep(ms, over.signal);
    this.#onIdle = undefined;
    return this.unfinished === 0;
  }

  #forget(call: ClaimedCall): void {
    this.#calls.delete(call.lease);
    if (call.state.is === 'ended') this.#ended -= 1;
    this.#options.memory.give(memoryOwner, bytesOf(call));
    if (this.unfinished === 0) this.#onIdle?.();
  }
}

type Lease = Pick<ClaimedJob, 'jobId' | 'epoch'>;

export function leaseOf({ jobId, epoch }: Lease): string {
  return `${jobId}/${epoch}`;
}

export function bytesOf({ job: { body, pack } }: ClaimedCall): number {
  return (body?.length ?? 0) + (pack?.otherJobs.reduce((sum, other) => sum + other.body!.length, 0) ?? 0);
}
