/**
 * Decides what a poll may reuse of the last polls of its batch. Each poll counts the jobs anew. But what they wait for, and
 * when they will end, costs PostgreSQL ten times as much, and rarely changes within a second.
 *
 * Only a batch that goes on by itself is remembered, so no conclusion rests on an old read. The stamp
 * (sql/reports/stamp.sql) shows a change of a definition, a pause, a stop, a cooldown or an outage, whichever replica made it.
 *
 * If a process falls behind, and cannot renew all reads every 5 s, each late poll would cost more, and delay the next ones
 * further. So it forgets the oldest reads only as fast as its budget can renew them, and reuses the others for longer.
 */
import { isDeepStrictEqual } from 'node:util';
import type { BatchProgress } from './batch-progress.ts';
import { withCounts } from './batch-status.ts';
import { goesOnByItself } from './conclusion.ts';
import type { Count } from './count-batch-jobs.ts';

/** The API promises 5 s, or 60 s when behind, and the response needs time too. */
const maxAgeMs = { usual: 4_800, behind: 59_000 };
/** A process is behind if a poll waits longer for its turn, or if renewals would take a larger share of its time. */
const budget = { waitMs: 1_000, share: 1 / 5 };
/** Even beyond the budget, all reads are renewed within this time. Otherwise, many would expire together. */
const longestRoundMs = 56_000;
/** The sample of a large batch has 200 jobs, so it practically never misses a lane with this share of them. */
const maxShareOutsideSample = 1 / 10;
/** More batches than one process can poll within 5 s. */
const maxPolls = 5_000;

/** The times are by the database's clock. */
export interface Poll {
  readonly count: Count;
  readonly progress: BatchProgress;
  /** The lanes of `stamp`, which is from the same snapshot as the obstacles. */
  readonly watchedLanes: readonly number[];
  readonly stamp: string | null;
  readonly estimatedAt: Date;
  /** What it has taken from the last poll. `all`: it has only counted the jobs. */
  readonly reused: 'nothing' | 'eta' | 'all';
}

export interface Recalled {
  readonly poll: Poll;
  readonly isBehind: boolean;
}

export class PollMemory {
  /** In the order of their renewals. Here and below, times are by the clock of this process. */
  readonly #polls = new Map<string, { readonly poll: Poll; readonly renewedMs: number }>();
  /** The batches that were polled since `sinceMs`, and how many in the 5 s before. */
  #polled = { sinceMs: 0, keys: new Set<string>(), earlier: 0 };
  /** The mean time of a renewal. */
  #renewalMs = 0;
  #forgetsAtMs = 0;

  /**
   * @param key must name the tenant too
   * @param waitedMs how long this poll has waited for its turn
   */
  recall(key: string, nowMs: number, waitedMs: number): Recalled | undefined {
    const roundMs = (this.#countPolled(key, nowMs) * this.#renewalMs) / budget.share;
    this.#forgetOldest(nowMs);
    const poll = this.#polls.get(key)?.poll;
    return poll && { poll, isBehind: waitedMs > budget.waitMs || roundMs > maxAgeMs.usual };
  }

  /** @param tookMs the poll's share of the time for which it ran beside others */
  remember(key: string, poll: Poll, nowMs: number, tookMs: number): void {
    const last = this.#polls.get(key);
    const isRenewed = poll.reused === 'nothing' || last === undefined;
    if (isRenewed) {
      // A session's first statements are very slow, so one poll may raise the mean only a little.
      this.#renewalMs += (Math.min(tookMs, 2 * this.#renewalMs + 10) - this.#renewalMs) / 16;
    }
    if (isRenewed || !goesOnByItself(poll.progress)) this.#polls.delete(key);
    for (const [oldKey, { renewedMs }] of this.#polls) {
      if (this.#polls.size < maxPolls && nowMs - renewedMs < maxAgeMs.behind) break;
      this.#polls.delete(oldKey);
    }
    if (goesOnByItself(poll.progress)) this.#polls.set(key, { poll, renewedMs: isRenewed ? nowMs : last.renewedMs });
  }

  #countPolled(key: string, nowMs: number): number {
    const { sinceMs, keys } = this.#polled;
    if (nowMs - sinceMs > maxAgeMs.usual) {
      const isRecent = nowMs - sinceMs < 2 * maxAgeMs.usual;
      this.#polled = { sinceMs: nowMs, keys: new Set(), earlier: isRecent ? keys.size : 0 };
    }
    return Math.max(this.#polled.keys.add(key).size, this.#polled.earlier);
  }

  /** The next poll of that batch renews it. */
  #forgetOldest(nowMs: number): void {
    const [oldest] = this.#polls;
    if (oldest === undefined || nowMs < this.#forgetsAtMs || nowMs - oldest[1].renewedMs < maxAgeMs.usual) return;
    const gapMs = Math.min(this.#renewalMs / budget.share, longestRoundMs / this.#polls.size);
    this.#forgetsAtMs = Math.max(this.#forgetsAtMs, nowMs - budget.waitMs) + gapMs;
    this.#polls.delete(oldest[0]);
  }
}

/** The last poll with the new counts; null: the rest may no longer be true. @param count has the stamp of the last poll's lanes */
export function reuse(last: Recalled, count: Count): Poll | null {
  const { poll, isBehind } = last;
  const { batch, counts, stamp, now } = count;
  const { condition, eta } = poll.progress;
  const isStillTrue =
    stamp === poll.stamp &&
    isRecent(poll.count.now, now, isBehind) &&
    isDeepStrictEqual(batch, poll.count.batch) &&
    (condition.until === null || new Date(condition.until) > now) &&
    (eta === null || isEtaStillTrue(last, stamp, now));
  if (!isStillTrue) return null;
  const progress = { ...poll.progress, ...withCounts(batch, counts) };
  const mayReuse =
    isDeepStrictEqual(counts, poll.count.counts) || (isBehind && hasOnlyMovedOn(poll.progress, progress));
  return mayReuse ? { ...poll, progress, reused: 'all' } : null;
}

/** An estimate outlasts the moves of jobs, because it has foreseen them. */
export function isEtaStillTrue({ poll, isBehind }: Recalled, stamp: string | null, now: Date): boolean {
  const { eta } = poll.progress;
  return eta !== null && eta.at > now && stamp === poll.stamp && isRecent(poll.estimatedAt, now, isBehind);
}

/** Whether jobs have only started or succeeded. If some waited for a person, the end of the others could be a conclusion. */
function hasOnlyMovedOn(before: BatchProgress, after: BatchProgress): boolean {
  const rest = ({ jobs: { ready, running, succeeded, ...others }, status, suspects }: BatchProgress) => [
    ready + running + succeeded,
    others,
    status,
    suspects,
  ];
  // The obstacle of a FIFO lane does not name the job ahead, which may be held.
  const waitsInOrder = before.obstacles.some(({ is }) => is === 'order');
  const hasBlockers = before.jobs.held > 0 || before.obstacles.some(({ is }) => is === 'failing');
  const needsNoPerson =
    before.eta !== null && before.heldBy === null && !before.refusal && !waitsInOrder && !hasBlockers;
  // The obstacles left out the running jobs, and the jobs outside the sample. These may be all that is left, in a paused lane.
  const unjudged = before.jobs.running + maxShareOutsideSample * before.counts.total;
  return needsNoPerson && after.jobs.ready > unjudged && isDeepStrictEqual(rest(before), rest(after));
}

/** A clock that was set back must not prolong the reuse. */
function isRecent(at: Date, now: Date, isBehind: boolean): boolean {
  return at <= now && now.getTime() - at.getTime() < (isBehind ? maxAgeMs.behind : maxAgeMs.usual);
}
