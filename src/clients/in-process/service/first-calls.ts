/**
 * Stops a run without a service early if its first calls all fail. With a wrong URL or body, each of 10,000 rows would
 * fail in the same way. So the first call goes alone. Until one succeeds, at most ten calls may have failed or be in
 * flight, and the tenth failure stops the run. Throttled calls do not count. `--keep-going` lifts the bound after the
 * first result.
 *
 * An API may respond with 202, and give the result only to later polls. Such a call counts among the ten until its
 * result is known. Whenever a poll is due, the call frees its slot. The poll then gets that slot, because polls go
 * before new calls.
 */

import { messageOfRow, type SettleRow } from '../../../engine/decisions/outcome/settle-row.ts';
import { conclusionOf } from '../../../engine/decisions/outcome/step-result.ts';
import type { JobCap } from '../../../engine/worker/outcomes.ts';
import type { Clock } from '../../../system/clock.ts';

/** The number of failed calls, and the last of them. */
export interface FirstFailures {
  readonly calls: number;
  readonly status: number | null;
  readonly message: string | null;
}

const maxFailures = 10;

interface FirstCallsOptions {
  readonly keepGoing: boolean;
  readonly clock: Clock;
  readonly notifyWorkers: () => void;
}

export class FirstCalls implements JobCap {
  /** How many jobs the worker may have in flight. It is 0 until `begin`, and unlimited after the first success. */
  maxJobs = 0;
  readonly #options: FirstCallsOptions;
  readonly #ended = new AbortController();
  readonly #gaveUp = new AbortController();
  #failures = 0;
  #betweenPolls = 0;

  constructor(options: FirstCallsOptions) {
    this.#options = options;
  }

  /** Aborts with FirstFailures. */
  get gaveUp(): AbortSignal {
    return this.#gaveUp.signal;
  }

  begin(): void {
    this.maxJobs = 1;
  }

  /** Ends its timers. */
  end(): void {
    this.#ended.abort();
  }

  /** Takes the outcomes of requests that have ended, and adjusts `maxJobs`. */
  settled(rows: readonly SettleRow[]): void {
    const pauses = rows.flatMap((row) => pauseBeforePoll(row) ?? []);
    const calls = rows.filter((row) => pauseBeforePoll(row) === null && isResult(row));
    if (calls.length + pauses.length === 0) return;
    if (this.#options.keepGoing || calls.some((row) => (conclusionOf(row) ?? row.outcome) === 'success')) {
      this.maxJobs = Infinity;
      this.end();
      return;
    }
    this.#failures += calls.length;
    for (const pauseMs of pauses) void this.#keepRoom(pauseMs);
    this.#resize();
    const last = calls.at(-1);
    if (last === undefined || this.#failures < maxFailures) return;
    const message = messageOfRow(last) ?? last.error;
    this.#gaveUp.abort({ calls: this.#failures, status: last.status, message } satisfies FirstFailures);
  }

  /** Counts an accepted call among the ten until its next poll is due. */
  async #keepRoom(pauseMs: number): Promise<void> {
    const { clock, notifyWorkers } = this.#options;
    this.#betweenPolls += 1;
    // Each sleep gets a signal of its own, because Node.js warns if one signal has more than ten listeners.
    await clock.sleep(pauseMs, AbortSignal.any([this.#ended.signal]));
    if (this.#ended.signal.aborted) return;
    this.#betweenPolls -= 1;
    this.#resize();
    notifyWorkers();
  }

  #resize(): void {
    this.maxJobs = Math.max(0, maxFailures - this.#failures - this.#betweenPolls);
  }
}

function pauseBeforePoll({ next }: SettleRow): number | null {
  return next.kind === 'scheduled' && next.reason === 'following' ? next.delayMs : null;
}

/** Whether the outcome counts as a success or a failure. For a call that got a 202, its last poll decides. */
function isResult(row: SettleRow): boolean {
  const { outcome, next, inPack } = row;
  const concludes = conclusionOf(row);
  if (next.kind === 'held' && next.reason === 'operation_unknown') return true;
  // This poll ends a bulk call with several jobs, which an earlier run has sent. One bad row can fail them all, so only
  // a success counts.
  if (concludes !== undefined && (inPack?.size ?? 1) > 1) return concludes === 'success';
  const result = concludes ?? outcome;
  return result !== null && result !== 'throttled';
}
