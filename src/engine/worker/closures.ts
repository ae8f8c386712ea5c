/**
 * The closed lanes and targets that this process knows of, and that a claim may not have seen. A closure withdraws the permits
 * that it covers, so their last check refuses the write. It also covers the calls of a claim that is still in progress.
 */
import type { Clock } from '../../system/clock.ts';
import type { SettleRow } from '../settle/settle-row.ts';
import type { ClaimedCall, ClaimedCalls } from './claimed-calls.ts';

/** Whether other calls of the lane or the target must not start after this outcome. */
export function stopsOthers({ throttle, ifRefused, next, quota }: SettleRow): boolean {
  return throttle !== null || ifRefused !== null || next.kind === 'stopped' || quota?.calls === 0;
}

export class Closures {
  readonly #clock: Clock;
  readonly #calls: Pick<ClaimedCalls, 'recall'>;
  /** By lease: responses that close a lane, named by its id, or a target. */
  readonly #read = new Map<string, { readonly closes: number | string; writtenAtMs: number }>();

  constructor(clock: Clock, calls: Pick<ClaimedCalls, 'recall'>) {
    this.#clock = clock;
    this.#calls = calls;
  }

  /** This process has read an outcome that stops others. */
  read(call: ClaimedCall, row: SettleRow): void {
    const closes = row.next.kind === 'stopped' ? call.job.laneId : row.throttle && call.target;
    if (closes !== null) this.#read.set(call.lease, { closes, writtenAtMs: Infinity });
    if (row.throttle !== null) this.#calls.recall(({ target }) => target === call.target);
    this.#returnWaiting(call, row);
  }

  /** From now on, the database decides. Claims may have brought more jobs until now. */
  written(call: ClaimedCall, row: SettleRow): void {
    const closure = this.#read.get(call.lease);
    if (closure !== undefined) closure.writtenAtMs = this.#clock.monotonicMs();
    this.#returnWaiting(call, row);
  }

  /** Says which calls of a claim of this time must go back. Call it once for each claim. */
  since(claimedAtMs: number): (call: ClaimedCall) => boolean {
    for (const [lease, { writtenAtMs }] of this.#read) if (writtenAtMs <= claimedAtMs) this.#read.delete(lease);
    const closed = new Set(Array.from(this.#read.values(), ({ closes }) => closes));
    return ({ job, target }) => closed.has(job.laneId) || closed.has(target);
  }

  #returnWaiting(call: ClaimedCall, { next }: SettleRow): void {
    this.#calls.recall(
      ({ phase, job, target }) =>
        (phase === 'waiting' || phase === 'releasing') &&
        (next.kind === 'stopped' ? job.laneId === call.job.laneId : target === call.target),
    );
  }
}
