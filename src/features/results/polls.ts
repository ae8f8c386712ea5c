/**
 * The polls that wait at the end of a feed. One statement in each tick reads the changed feeds for all of them. It moves a poll past
 * the results that its filter leaves out, so a poll reads for itself only if it will find something. Ticks are slower while nothing
 * happens. Notifications only speed them up, so no result depends on one.
 */
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import { WakeSignal } from '../../system/wake-signal.ts';
import type { FeedPoint } from './cursor.ts';
import { type FeedFilter, type FeedNews, gatherNews, type TenantPoint } from './queries.ts';

interface Poll {
  readonly filter: FeedFilter;
  point: FeedPoint;
  hasNews: boolean;
  readonly wake: () => void;
}

export interface PollDependencies {
  readonly database: Database;
  readonly clock: Clock;
  /** Registers a callback for new jobs of any process. */
  readonly onWork?: ((callback: () => void) => void) | undefined;
}

const tickMs = 200;
/** It leaves time to read a result within a second of its commit. */
const slowTickMs = 800;
/** Ticks become slow after this time without a new job or result. */
const quietAfterMs = 10_000;

export class Polls {
  readonly #database: Database;
  readonly #clock: Clock;
  readonly #polls = new Set<Poll>();
  /** The keys of the points that the last tick has found to be the end of their feeds. Empty unless the next tick is awaited. */
  #ends = new Set<string>();
  readonly #work: WakeSignal;
  #idle: AbortController | undefined;
  #activeAtMs: number;

  constructor(deps: PollDependencies) {
    this.#database = deps.database;
    this.#clock = deps.clock;
    this.#work = new WakeSignal(deps.clock);
    this.#activeAtMs = deps.clock.monotonicMs();
    deps.onWork?.(() => {
      this.#activeAtMs = deps.clock.monotonicMs();
      this.#work.set();
    });
  }

  /** Whether the last tick has found this point to be the end. A poll can then wait without a read, as if it had never left. */
  wasEnd(tenant: string, point: FeedPoint): boolean {
    return this.#ends.has(keyOf(tenant, point));
  }

  /** Waits for news after `point`, at most `ms` milliseconds. The filter matches nothing up to the returned point. */
  async wait(
    filter: FeedFilter,
    point: FeedPoint,
    ms: number,
    signal: AbortSignal,
  ): Promise<Pick<Poll, 'point' | 'hasNews'>> {
    const woken = new AbortController();
    const poll: Poll = { filter, point, hasNews: false, wake: () => woken.abort('woken') };
    this.#polls.add(poll);
    if (this.#idle === undefined) {
      this.#idle = new AbortController();
      void this.#run(this.#idle.signal);
    }
    if (!signal.aborted) await this.#clock.sleep(ms, AbortSignal.any([woken.signal, signal]));
    this.#polls.delete(poll);
    if (this.#polls.size === 0) {
      this.#ends.clear();
      this.#idle?.abort();
      this.#idle = undefined;
      this.#work.set();
    }
    return { point: poll.point, hasNews: poll.hasNews };
  }

  async #run(idle: AbortSignal): Promise<void> {
    while (!idle.aborted) {
      if (this.#clock.monotonicMs() - this.#activeAtMs > quietAfterMs) await this.#work.wait(slowTickMs - tickMs);
      await this.#clock.sleep(tickMs, idle);
      if (idle.aborted) return;
      // If a tick is slow, a short poll can end before it. The next poll then reads for itself.
      this.#ends.clear();
      const polls = [...this.#polls];
      try {
        await this.#check(polls);
      } catch {
        // Each poll then reads for itself, and reports the error to its client.
        for (const poll of this.#polls) announce(poll);
      }
      if (idle.aborted) return;
      this.#ends = new Set(polls.filter((poll) => !poll.hasNews).map((poll) => keyOf(poll.filter.tenant, poll.point)));
    }
  }

  async #check(polls: readonly Poll[]): Promise<void> {
    for (let hasMore = true; hasMore;) {
      const waiting = polls.filter((poll) => !poll.hasNews);
      const found = await gatherNews(this.#database, pointsOf(waiting));
      if (found === undefined) return;
      this.#activeAtMs = this.#clock.monotonicMs();
      const changed = new Map(found.feeds);
      for (const poll of waiting) {
        const news = changed.get(poll.filter.tenant);
        if (news === undefined) continue;
        if (concerns(news, poll)) announce(poll);
        else poll.point = news.end;
      }
      hasMore = found.hasMore;
    }
  }
}

function keyOf(tenant: string, { position, mark }: FeedPoint): string {
  return `${tenant} ${position} ${mark}`;
}

/** Each point once. The polls of a tenant usually share one. */
function pointsOf(polls: readonly Poll[]): TenantPoint[] {
  const byKey = new Map(polls.map(({ filter: { tenant }, point }) => [keyOf(tenant, point), { ...point, tenant }]));
  return [...byKey.values()];
}

function announce(poll: Poll): void {
  poll.hasNews = true;
  poll.wake();
}

/** A point that the feed has lost is news too: the poll's own read then finds the cause. */
function concerns({ marks, groups }: FeedNews, { point, filter }: Poll): boolean {
  if (marks[point.position] !== point.mark) return true;
  return groups.some(
    ({ upstream, queue, position }) =>
      position > point.position && (filter.upstream ?? upstream) === upstream && (filter.queue ?? queue) === queue,
  );
}
