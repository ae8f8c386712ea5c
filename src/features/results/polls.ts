/**
 * The polls that wait at the end of a feed. One statement in each tick says whether any feed has changed. Then one statement serves
 * all polls of a tenant. It moves a poll past the results that its filter leaves out, so a poll reads for itself only if it will
 * find something. Ticks are slower while nothing happens. Notifications only speed them up, so no result depends on one.
 */
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import { WakeSignal } from '../../system/wake-signal.ts';
import type { FeedPoint } from './cursor.ts';
import { type FeedFilter, type FeedNews, hasNews, readNews } from './queries.ts';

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
  readonly #numberResults: () => Promise<void>;
  readonly #byTenant = new Map<string, Set<Poll>>();
  readonly #work: WakeSignal;
  #idle: AbortController | undefined;
  #activeAtMs: number;

  constructor(deps: PollDependencies, numberResults: () => Promise<void>) {
    this.#database = deps.database;
    this.#clock = deps.clock;
    this.#numberResults = numberResults;
    this.#work = new WakeSignal(deps.clock);
    this.#activeAtMs = deps.clock.monotonicMs();
    deps.onWork?.(() => {
      this.#activeAtMs = deps.clock.monotonicMs();
      this.#work.set();
    });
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
    const own = this.#byTenant.get(filter.tenant) ?? new Set();
    this.#byTenant.set(filter.tenant, own.add(poll));
    if (this.#idle === undefined) {
      this.#idle = new AbortController();
      void this.#run(this.#idle.signal);
    }
    signal.addEventListener('abort', poll.wake);
    if (!signal.aborted) await this.#clock.sleep(ms, woken.signal);
    signal.removeEventListener('abort', poll.wake);
    own.delete(poll);
    if (own.size === 0) this.#byTenant.delete(filter.tenant);
    if (this.#byTenant.size === 0) {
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
      try {
        if (!(await hasNews(this.#database, this.#points()))) continue;
        this.#activeAtMs = this.#clock.monotonicMs();
        await this.#numberResults();
        for (const [tenant, own] of [...this.#byTenant]) await this.#check(tenant, [...own]);
      } catch {
        // Each poll then reads for itself, and reports the error to its client.
        for (const own of this.#byTenant.values()) for (const poll of own) announce(poll);
      }
    }
  }

  /** Each point once. The polls of a tenant usually share one. */
  #points(): Array<FeedPoint & { readonly tenant: string }> {
    return [...this.#byTenant].flatMap(([tenant, own]) => {
      const points = new Map([...own].map(({ point }) => [`${point.position} ${point.mark}`, point]));
      return [...points.values()].map(({ position, mark }) => ({ tenant, position, mark }));
    });
  }

  async #check(tenant: string, polls: readonly Poll[]): Promise<void> {
    if (polls.length === 0) return;
    const news = await readNews(this.#database, tenant, [...new Set(polls.map(({ point }) => point.position))]);
    for (const poll of polls) {
      if (concerns(news, poll)) announce(poll);
      else poll.point = news.end;
    }
  }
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
