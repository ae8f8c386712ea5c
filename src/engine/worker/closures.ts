/**
 * Keeps claimed calls from starting after their API has asked for a pause or has refused the credentials.
 *
 * Suppose that a worker has claimed 20 jobs of one upstream, and the first call gets a 429. The database gives out no
 * more jobs once it has that outcome, but the other 19 are here already. This class *recalls* them: calls that have not
 * left return to the queue. It does the same for a claim that is still in progress.
 *
 * After a 429, such a *closure* covers a target. After a 401, it covers one lane. The worker has either `read` the
 * closure in a response, or `heard` it in a notification. A heard one recalls only booked calls.
 */

import type { Recall } from '../../db/notices.ts';
import type { Clock } from '../../system/clock.ts';
import type { SettleRow } from '../decisions/outcome/settle-row.ts';
import type { ClaimedCall, ClaimedCalls } from './claimed-calls.ts';

/** If more notifications arrive between two claims, the worker forgets their details and recalls all booked calls. */
const maxHeard = 100;

/**
 * Whether other calls of the lane or the target must not start after this outcome: a throttle, a 503 that may be one
 * (`ifRefused`), a stop as after a 401, or headers that report a used-up quota.
 */
export function stopsOthers({ throttle, ifRefused, next, quota }: SettleRow): boolean {
  return throttle !== null || ifRefused !== null || next.kind === 'stopped' || quota?.calls === 0;
}

export class ClosedTargets {
  readonly #clock: Clock;
  readonly #calls: Pick<ClaimedCalls, 'recall'>;
  /** By lease: responses that close a lane, named by its id, or a target. */
  readonly #read = new Map<string, { readonly closes: number | string; writtenAtMs: number }>();
  #heard: { readonly recall: Recall; readonly atMs: number }[] = [];

  constructor(clock: Clock, calls: Pick<ClaimedCalls, 'recall'>) {
    this.#clock = clock;
    this.#calls = calls;
  }

  /** This process has read an outcome that stops others. */
  read(call: ClaimedCall, row: SettleRow): void {
    // A stop closes the lane, and a throttle closes the target. null: it is not known yet whether anything closes.
    const closes = row.next.kind === 'stopped' ? call.job.laneId : row.throttle && call.target;
    if (closes === null) {
      this.#returnWaiting(call);
      return;
    }
    this.#read.set(call.lease, { closes, writtenAtMs: Infinity });
    this.#calls.recall(({ job, target }) => job.laneId === closes || target === closes);
  }

  /** Some process has stored a cooldown or a stop. */
  heard(recall: Recall): void {
    const atMs = this.#clock.monotonicMs();
    if (this.#heard.push({ recall, atMs }) > maxHeard) this.#heard = [{ recall: {}, atMs }];
    this.#calls.recall((call) => covers(recall, call));
  }

  /** The outcome is stored, so later claims respect it. Claims that began earlier may still bring jobs to recall. */
  written(call: ClaimedCall): void {
    const closure = this.#read.get(call.lease);
    if (closure !== undefined) closure.writtenAtMs = this.#clock.monotonicMs();
    else this.#returnWaiting(call);
  }

  /** Returns a test for the calls that must go back, of a claim that was sent at this time. Call it once per claim. */
  since(claimedAtMs: number): (call: ClaimedCall) => boolean {
    for (const [lease, { writtenAtMs }] of this.#read) if (writtenAtMs <= claimedAtMs) this.#read.delete(lease);
    const closed = new Set(Array.from(this.#read.values(), ({ closes }) => closes));
    this.#heard = this.#heard.filter(({ atMs }) => atMs >= claimedAtMs);
    return (call) =>
      closed.has(call.job.laneId) || closed.has(call.target) || this.#heard.some(({ recall }) => covers(recall, call));
  }

  /**
   * The target may be about to close, as after a 503, so jobs that wait for a slot go back. Booked calls stay, because
   * evenly spaced calls could not make up for the lost start times.
   */
  #returnWaiting(call: ClaimedCall): void {
    this.#calls.recall(
      ({ state: { is }, target }) =>
        target === call.target && (is === 'prefetched' || is === 'waiting' || is === 'releasing'),
    );
  }
}

function covers({ upstreams, partitionKey, laneId }: Recall, { job, permit }: ClaimedCall): boolean {
  return (
    permit.isBooked &&
    (upstreams === undefined || upstreams.includes(job.upstream)) &&
    (partitionKey === undefined || partitionKey === (job.partitionKey ?? '')) &&
    (laneId === undefined || laneId === job.laneId)
  );
}
