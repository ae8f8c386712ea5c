/**
 * Adds to the outcome of a call what this worker has lately seen of the same target.
 *
 * For example, a call gets a 503, but another call to that API succeeded 50 ms ago. The API is then probably limiting
 * the rate, and is not down. The database does not record such successes, so the outcome carries `acceptedAgoMs: 50`.
 * This class also compares the duration of each call with recent successes, which shows that an API becomes slow.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../system/clock.ts';
import { judgeTiming, type Successes, withSuccess } from '../decisions/outcome/outages/call-timing.ts';
import { namesLogin } from '../decisions/outcome/redirect.ts';
import type { SettleRow } from '../decisions/outcome/settle-row.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';

type Request = Pick<ClaimedJob, 'method' | 'path'>;

/** A map is cleared at this size. That loses little, because a success matters only for some seconds. */
const maxTargets = 10_000;

/**
 * Names the target of a job. An account is a target of its own if it has its own host, or its own rate limit counter.
 * @param partitioned the `groupId`s (queues at an upstream) that are under a rate limit with `by_partition`
 */
export function targetOf(job: ClaimedJob, partitioned: readonly number[]): string {
  const isOwnTarget = job.account?.hasOwnOrigin === true || partitioned.includes(job.groupId);
  return isOwnTarget ? `${job.upstream}/${job.partitionKey ?? ''}` : job.upstream;
}

export class SeenResponses {
  readonly #clock: Clock;
  readonly #accepted = new Map<string, { readonly atMs: number; readonly request: Request }>();
  readonly #successes = new Map<string, Successes>();
  readonly #redirectPaths = new Map<string, string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Remembers the time of a success, or adds the age of the last success to a failure. Returns the row to write. */
  note(target: string, { method, path }: Request, ended: SettleRow): SettleRow {
    const row = this.#withJudgedRedirect(target, { method, path }, this.#withJudgedTiming(target, ended));
    if (row.outcome === 'success') {
      if (this.#accepted.size >= maxTargets) this.#accepted.clear();
      this.#accepted.set(target, { atMs: this.#clock.monotonicMs(), request: { method, path } });
    }
    // The failures that need it: a stop as after a 401, a rejected gateway request, a 503 that may be a throttle
    // (`ifRefused`), and a possible outage.
    const isRefused = row.next.kind === 'stopped' || (row.step === 'live' && row.outcome === 'rejected');
    const hasFailed = row.ifRefused !== null || row.outage !== null || isRefused;
    const acceptedAtMs = hasFailed ? this.#accepted.get(target)?.atMs : undefined;
    return acceptedAtMs === undefined ? row : { ...row, acceptedAgoMs: this.#clock.monotonicMs() - acceptedAtMs };
  }

  /**
   * An expired login redirects each POST to `/login`, and each job is held. So a path that repeats counts towards an
   * outage. But an API can also redirect each good call to `/thanks`. Without a rule, none of those calls succeeds, so
   * the path counts only if the last success had the same method and path, or if it names a login.
   */
  #withJudgedRedirect(target: string, request: Request, row: SettleRow): SettleRow {
    if (row.heldRedirect === undefined) return row;
    const { path, outage } = row.heldRedirect;
    const mayBeLogin = isDeepStrictEqual(this.#accepted.get(target)?.request, request) || namesLogin(path);
    if (mayBeLogin && this.#redirectPaths.get(target) === path) return { ...row, outage };
    if (this.#redirectPaths.size >= maxTargets) this.#redirectPaths.clear();
    this.#redirectPaths.set(target, path);
    return row;
  }

  #withJudgedTiming(target: string, row: SettleRow): SettleRow {
    if (row.timing === undefined) return row;
    const nowMs = this.#clock.monotonicMs();
    const recent = this.#successes.get(target);
    if (row.timing.is === 'usual') {
      if (this.#successes.size >= maxTargets) this.#successes.clear();
      this.#successes.set(target, withSuccess(recent, row.timing.tookMs, nowMs));
    }
    const timing = judgeTiming(row.timing, recent, nowMs);
    return timing === row.timing ? row : { ...row, timing };
  }
}
