/**
 * Watches batches for clients that wait for the end or follow the events, with one watcher per process. No client holds a
 * database connection while it waits. Once a tick, one statement checks one unfinished job of each batch. If that job has
 * ended, the batch is counted. Followed batches are also counted at intervals, which are longer for expensive batches. The
 * watcher polls, so a missed notification delays nothing.
 */

import { isDeepStrictEqual } from 'node:util';
import { type Database, DatabaseUnavailableError } from '../../../db/database.ts';
import { waitsOnlyInStoppedLanes } from '../../../engine/io/jobs/stopped-lanes.ts';
import type { Reading } from '../../../http/reading.ts';
import type { Clock } from '../../../system/clock.ts';
import { ProblemError } from '../../../system/errors.ts';
import { FairTurns } from '../../../system/fair-turns.ts';
import { jointReads } from '../../../system/joint-reads.ts';
import { WakeSignal } from '../../../system/wake-signal.ts';
import type { BatchCounts } from '../batch-counts.ts';
import { hasEnded } from '../batch-status.ts';
import { type BatchProgress, requireBatch } from '../get-batch.ts';
import { parseSnapshot, type Snapshot } from './event-position.ts';
import { type JobEvent, readBatchEvents, readBatchSnapshot } from './read-batch-events.ts';
import { findLastUnfinished, findMoved, findUnfinished, type UnfinishedJob } from './read-unfinished.ts';

export interface WatchDependencies {
  readonly database: Database;
  readonly clock: Clock;
}

/** The state of a batch at one moment. */
export interface BatchLook {
  readonly batch: BatchProgress;
  /** The transactions that had committed at the count. It may include a few later ones. */
  readonly snapshot: Snapshot;
  /** The number of items in that snapshot. */
  readonly items: number;
  /** The batch goes on only after a person has resumed a stopped lane. Known only while a client follows it. */
  readonly isStopped: boolean;
}

/** The watcher notices the end of a batch within this time. */
const tickMs = 250;
/** Between two counts of a followed batch. Two updates a second are enough for people. */
const shortestGapMs = 500;
/** The pause after a count is this many times as long as the count, so counting takes at most a tenth of the time. */
const gapForCost = 10;
/** If one of the last items is unfinished, a client can start to wait without a count of the batch. */
const lastItems = 100;
/** Waits that begin at once, so that a burst of them leaves connections to other work. */
const maxLookups = 4;
/** Batches that one statement checks. */
const batchesOfTick = 1_000;
/** Pages of events that are kept for other followers of the same batch, because most of them ask for the same pages. */
const keptPages = 4;

interface Watched {
  readonly tenant: string;
  readonly batchId: string;
  clients: number;
  /** The number of clients that want to see progress. */
  followers: number;
  /** An unfinished job. undefined: not searched yet. null: none found. */
  pivot: UnfinishedJob | null | undefined;
  nextLookMs: number;
  look: BatchLook | undefined;
  /** Reads the state. Callers at the same time share a read. */
  readonly lookNow: () => Promise<BatchLook>;
  failure: { readonly error: unknown } | undefined;
  readonly listeners: Set<() => void>;
  readonly pages: Map<string, Promise<JobEvent[]>>;
}

/** A batch that a client follows. The client must end it. */
export interface Following {
  /** The current state of the batch. */
  now(): Promise<BatchLook>;
  /** The next state after `seen`, or null if `signal` aborted. Throws if the batch was deleted. */
  next(seen: BatchLook, signal: AbortSignal): Promise<BatchLook | null>;
  /**
   * The events of the items after `after` up to `until` that happened after `from`. They include at least all events before `to`.
   */
  page(range: {
    readonly after: number;
    readonly until: number;
    readonly from: Snapshot;
    readonly to: Snapshot;
  }): Promise<JobEvent[]>;
  /** Waits for `ms` milliseconds, or until `signal` aborts, and lets other reads work meanwhile. */
  pause(ms: number, signal: AbortSignal): Promise<void>;
  end(): void;
}

export class BatchWatches {
  readonly #database: Database;
  readonly #clock: Clock;
  readonly #counts: BatchCounts;
  readonly #watched = new Map<string, Watched>();
  readonly #wake: WakeSignal;
  #running = false;
  readonly #lookups = new FairTurns(maxLookups);
  /** A job that proves that the batch has not ended, or null. */
  readonly #firstPivot = jointReads((tenant: string, batchId: string) =>
    this.#lookups.run(tenant, async () => {
      const { counts, cancelledAt } = await requireBatch(this.#database, tenant, batchId);
      if (cancelledAt !== null) return null;
      return findUnfinished(this.#database, batchId, { below: counts.total, max: lastItems });
    }),
  );

  /** @param counts shared with other readers, so that each batch is counted once */
  constructor({ database, clock }: WatchDependencies, counts: BatchCounts) {
    this.#database = database;
    this.#clock = clock;
    this.#counts = counts;
    this.#wake = new WakeSignal(clock);
  }

  /**
   * Returns the batch when it has ended, or its current state after `ms` milliseconds or when `signal` aborts. Throws a
   * ProblemError `not_found` if the tenant has no such batch, and DatabaseUnavailableError at the start or the end.
   */
  async waitForEnd(
    { tenant, batchId }: { readonly tenant: string; readonly batchId: string },
    ms: number,
    signal: AbortSignal,
  ): Promise<BatchProgress> {
    const endMs = this.#clock.monotonicMs() + ms;
    const pivot = await this.#firstPivot(tenant, batchId);
    if (pivot === null) {
      const batch = await this.#counts.read(tenant, batchId);
      if (hasEnded(batch.status)) return batch;
    }
    const watched = this.#enter(tenant, batchId, false, pivot ?? undefined);
    try {
      // An earlier state may be from before a retry.
      let seen = watched.look;
      for (;;) {
        const look = await this.#next(watched, seen, Math.max(0, endMs - this.#clock.monotonicMs()), signal);
        if (look === null) return await this.#counts.read(tenant, batchId);
        if (hasEnded(look.batch.status)) return look.batch;
        seen = look;
      }
    } finally {
      this.#leave(watched, false);
    }
  }

  /** @param reading rests while the client waits for the watcher */
  follow({ tenant, batchId }: { readonly tenant: string; readonly batchId: string }, reading?: Reading): Following {
    const watched = this.#enter(tenant, batchId, true);
    let ended = false;
    const resting = <T>(news: Promise<T>) => reading?.restUntil(news) ?? news;
    return {
      now: () => resting(watched.lookNow()),
      next: (seen, signal) => resting(this.#next(watched, seen, Number.POSITIVE_INFINITY, signal)),
      page: (range) => this.#page(watched, range),
      pause: (ms, signal) => resting(this.#clock.sleep(ms, signal)),
      end: () => {
        if (!ended) this.#leave(watched, true);
        ended = true;
      },
    };
  }

  #enter(tenant: string, batchId: string, follows: boolean, pivot?: UnfinishedJob): Watched {
    const watched: Watched = this.#watched.getOrInsertComputed(keyOf({ tenant, batchId }), () => ({
      tenant,
      batchId,
      clients: 0,
      followers: 0,
      pivot,
      nextLookMs: 0,
      look: undefined,
      lookNow: jointReads(() => this.#look(watched)),
      failure: undefined,
      listeners: new Set(),
      pages: new Map(),
    }));
    watched.clients += 1;
    if (follows) watched.followers += 1;
    if (!this.#running) {
      this.#running = true;
      void this.#run();
    }
    return watched;
  }

  #leave(watched: Watched, follows: boolean): void {
    watched.clients -= 1;
    if (follows) watched.followers -= 1;
    if (watched.clients > 0) return;
    this.#watched.delete(keyOf(watched));
    if (this.#watched.size === 0) this.#wake.set();
  }

  async #run(): Promise<void> {
    while (this.#watched.size > 0) {
      try {
        await this.#round();
      } catch (error) {
        // The next round notifies the waiting clients, or their time runs out.
        if (!(error instanceof DatabaseUnavailableError)) this.#fail([...this.#watched.values()], error);
      }
      await this.#wake.wait(tickMs);
    }
    this.#running = false;
  }

  /** Runs the steps one after the other, so that the watcher uses one connection at a time. */
  async #round(): Promise<void> {
    const all = [...this.#watched.values()].filter(({ failure }) => failure === undefined);
    const known = all.flatMap(({ batchId, pivot }) => (pivot == null ? [] : [{ batchId, jobId: pivot.jobId }]));
    const moved = new Map<string, { readonly ended: boolean; readonly cancelled: boolean }>();
    for (let at = 0; at < known.length; at += batchesOfTick) {
      for (const each of await findMoved(this.#database, known.slice(at, at + batchesOfTick))) {
        moved.set(each.batchId, each);
      }
    }
    for (const watched of all) {
      const { ended = false, cancelled = false } = moved.get(watched.batchId) ?? {};
      let mayBeDone = false;
      if (watched.pivot === undefined || ended) {
        // Search below the last known job, because all jobs above it had ended.
        watched.pivot = await findLastUnfinished(this.#database, watched.batchId, watched.pivot?.index);
        mayBeDone = watched.pivot === null;
      }
      const atIntervals = cancelled || watched.pivot === null || watched.followers > 0;
      if (mayBeDone || (atIntervals && this.#clock.monotonicMs() >= watched.nextLookMs)) await this.#tryLook(watched);
    }
  }

  async #tryLook(watched: Watched): Promise<void> {
    const startMs = this.#clock.monotonicMs();
    try {
      const { batch } = await watched.lookNow();
      if (hasEnded(batch.status) || watched.pivot !== null) return;
      // No job was found, but the batch is unfinished: a person retried a later job, or new items arrived. Search from the top.
      watched.pivot = await findLastUnfinished(this.#database, watched.batchId);
      this.#spaceOut(watched, startMs);
    } catch (error) {
      if (error instanceof DatabaseUnavailableError) throw error;
      this.#fail([watched], error);
    }
  }

  async #look(watched: Watched): Promise<BatchLook> {
    const startMs = this.#clock.monotonicMs();
    const batch = await this.#counts.read(watched.tenant, watched.batchId, Number.POSITIVE_INFINITY);
    // Read the snapshot after the count, so that it includes every job that was counted as ended.
    const at = await readBatchSnapshot(this.#database, watched.batchId);
    if (at === null) throw new ProblemError('not_found', `there is no batch ${watched.batchId} any more`);
    const isStopped = watched.followers > 0 && (await this.#isStopped(watched, batch));
    this.#spaceOut(watched, startMs);
    watched.look = { batch, snapshot: parseSnapshot(at.snapshot), items: at.items, isStopped };
    for (const tell of [...watched.listeners]) tell();
    return watched.look;
  }

  async #isStopped(
    { tenant, batchId }: Watched,
    { status, heldBy, jobs, waitsForPerson }: BatchProgress,
  ): Promise<boolean> {
    const mayBeStopped =
      status === 'processing' && heldBy !== null && jobs.running === 0 && jobs.scheduled + jobs.ready > 0;
    if (!mayBeStopped || !(await waitsOnlyInStoppedLanes(this.#database, batchId))) return false;
    // A job of another lane may have ended since the count. The event would report it as held.
    const fresh = await this.#counts.read(tenant, batchId, Number.POSITIVE_INFINITY, { mayReuse: false });
    return isDeepStrictEqual([fresh.jobs, fresh.heldBy, fresh.waitsForPerson], [jobs, heldBy, waitsForPerson]);
  }

  #spaceOut(watched: Watched, startMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    watched.nextLookMs = nowMs + Math.max(shortestGapMs, (nowMs - startMs) * gapForCost);
  }

  #fail(failed: readonly Watched[], error: unknown): void {
    for (const watched of failed) {
      watched.failure = { error };
      for (const tell of [...watched.listeners]) tell();
    }
  }

  async #next(
    watched: Watched,
    seen: BatchLook | undefined,
    ms: number,
    signal: AbortSignal,
  ): Promise<BatchLook | null> {
    const isNew = () => watched.failure !== undefined || (watched.look !== undefined && watched.look !== seen);
    if (!isNew()) {
      const cut = new AbortController();
      const stop = () => cut.abort();
      watched.listeners.add(stop);
      if (!signal.aborted) await this.#clock.sleep(ms, AbortSignal.any([cut.signal, signal]));
      watched.listeners.delete(stop);
    }
    if (watched.failure !== undefined) throw watched.failure.error;
    return isNew() ? watched.look! : null;
  }

  #page(watched: Watched, { after, until, from, to }: Parameters<Following['page']>[0]): Promise<JobEvent[]> {
    const key = `${to.timeline} ${from.xmin} ${to.xmax} ${to.open.join()} ${after} ${until}`;
    const known = watched.pages.get(key);
    if (known !== undefined) return known;
    const page = readBatchEvents(this.#database, watched.batchId, { after, until, xmin: from.xmin });
    watched.pages.set(key, page);
    page.catch(() => watched.pages.delete(key));
    const [oldest] = watched.pages.keys();
    if (watched.pages.size > keptPages && oldest !== undefined) watched.pages.delete(oldest);
    return page;
  }
}

/** If a tenant asks for another tenant's batch, it gets a separate watch, which finds nothing. */
function keyOf({ tenant, batchId }: { readonly tenant: string; readonly batchId: string }): string {
  return `${batchId} ${tenant}`;
}
