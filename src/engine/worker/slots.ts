/**
 * Limits how many calls a worker makes at once: one for each slot, 32 by default.
 *
 * The jobs of one group may use only some of them, such as 28 of the 32. So an API whose calls never end leaves slots
 * to the others. The database sets that number with each claim (sql/claim/4-visit/free-slots.sql).
 *
 * Usually a job starts as soon as it is added. But a busy worker also prefetches jobs, and they wait here for some
 * milliseconds. The database must note that such a call may start, and the caller then calls `release`. A job that
 * waits too long returns to its queue.
 */
import type { Clock } from '../../system/clock.ts';
import { WakeSignal } from '../../system/wake-signal.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';

export interface SlotsOptions<Job> {
  readonly clock: Clock;
  readonly size: number;
  /** The job's group, and how many calls that group may have at once. A follower inherits the slot of its FIFO run. */
  readonly groupOf: (job: Job) => Pick<ClaimedJob, 'groupId' | 'groupSlots' | 'isFollower'>;
  /** Starts the call of a job. When the call has ended, the caller must call `ended`. */
  readonly start: (job: Job) => void;
  /** Until when a job may wait, by `clock.monotonicMs()`. */
  readonly goodUntilMs: (job: Job) => number;
  /** Returns jobs to the database. `late`: because they waited too long. */
  readonly giveBack: (jobs: readonly Job[], late: boolean) => void;
}

interface Group<Job> {
  calls: number;
  /** How many calls it may have at once, by the last claim with jobs of the group. */
  max: number;
  /** These jobs need only a slot. */
  waiting: Job[];
  /** Prefetched jobs that `release` has not allowed to start yet. */
  unreleased: Job[];
}

export class Slots<Job> {
  readonly #options: SlotsOptions<Job>;
  readonly #groups = new Map<number, Group<Job>>();
  /** A new job may have to go back sooner than the jobs that wait already. */
  readonly #added: WakeSignal;
  #calls = 0;
  #watching = false;

  constructor(options: SlotsOptions<Job>) {
    this.#options = options;
    this.#added = new WakeSignal(options.clock);
  }

  /** Slots without a call and without a job that waits for them. */
  get free(): number {
    const taken = this.groups.reduce((sum, { slots }) => sum + slots, 0);
    return Math.max(0, this.#options.size - taken);
  }

  /** Calls in progress. */
  get used(): number {
    return this.#calls;
  }

  /** The groups with jobs: how many slots they use, and how many of their jobs wait. */
  get groups(): { groupId: number; slots: number; waiting: number }[] {
    return [...this.#groups].map(([groupId, { calls, max, waiting: ready, unreleased }]) => {
      const waiting = ready.length + unreleased.filter((job) => !this.#options.groupOf(job).isFollower).length;
      return { groupId, slots: Math.max(calls, Math.min(max, calls + waiting)), waiting };
    });
  }

  /** @param unreleased jobs that must not start before `release` */
  add(jobs: readonly Job[], unreleased: readonly Job[] = []): void {
    for (const job of jobs) this.#groupOf(job).waiting.push(job);
    for (const job of unreleased) this.#groupOf(job).unreleased.push(job);
    this.#fill();
    if (this.#watching) this.#added.set();
    else void this.#watch();
  }

  /** Starts jobs that were claimed for free slots, before the prefetched jobs that wait. */
  addFirst(jobs: readonly Job[]): void {
    for (const job of jobs.toReversed()) this.#groupOf(job).waiting.unshift(job);
    this.#fill();
  }

  /** Allows these jobs to start. */
  release(which: (job: Job) => boolean): void {
    for (const group of this.#groups.values()) {
      group.waiting.push(...group.unreleased.filter(which));
      group.unreleased = group.unreleased.filter((job) => !which(job));
    }
    this.#fill();
  }

  /** The call of this job has ended. */
  ended(job: Job): void {
    const group = this.#groups.get(this.#options.groupOf(job).groupId)!;
    group.calls -= 1;
    this.#calls -= 1;
    this.#fill();
  }

  /** Returns these of the waiting jobs to the database. */
  clear(which: (job: Job) => boolean): void {
    this.#giveBack(which, false);
  }

  #groupOf(job: Job): Group<Job> {
    const { groupId, groupSlots } = this.#options.groupOf(job);
    const group = this.#groups.getOrInsertComputed(groupId, () => ({ calls: 0, max: 0, waiting: [], unreleased: [] }));
    group.max = groupSlots;
    return group;
  }

  #giveBack(which: (job: Job) => boolean, late: boolean): void {
    const back: Job[] = [];
    for (const group of this.#groups.values()) {
      back.push(...group.waiting.filter(which), ...group.unreleased.filter(which));
      group.waiting = group.waiting.filter((job) => !which(job));
      group.unreleased = group.unreleased.filter((job) => !which(job));
    }
    if (back.length === 0) return;
    this.#options.giveBack(back, late);
    this.#fill();
  }

  /** Starts jobs while slots are free, and removes groups without jobs. */
  #fill(): void {
    for (const [id, group] of this.#groups) {
      while (this.#calls < this.#options.size && group.calls < group.max && group.waiting.length > 0) {
        group.calls += 1;
        this.#calls += 1;
        this.#options.start(group.waiting.shift()!);
      }
      if (group.calls + group.waiting.length + group.unreleased.length === 0) this.#groups.delete(id);
    }
  }

  /** Gives back jobs that have waited too long. A job may wait only briefly, so the loop needs no signal to stop. */
  async #watch(): Promise<void> {
    const { clock, goodUntilMs } = this.#options;
    this.#watching = true;
    while (true) {
      const waiting = [...this.#groups.values()].flatMap((group) => [...group.waiting, ...group.unreleased]);
      if (waiting.length === 0) break;
      await this.#added.wait(Math.max(1, Math.min(...waiting.map(goodUntilMs)) - clock.monotonicMs()));
      const now = clock.monotonicMs();
      this.#giveBack((job) => goodUntilMs(job) <= now, true);
    }
    this.#watching = false;
  }
}
