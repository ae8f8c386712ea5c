/**
 * Lets the first calls of a run through with care, because a wrong address or body fails for every row. The first call goes alone.
 * Until one succeeds, at most ten may have failed or be in flight. Throttled calls do not count.
 */
import { messageOfRow, type SettleRow } from '../../../engine/decisions/outcome/settle-row.ts';
import type { Valve } from '../../../engine/worker/outcomes.ts';

/** The number of failed calls, and the last of them. */
export interface FirstFailures {
  readonly calls: number;
  readonly status: number | null;
  readonly message: string | null;
}

const maxFailures = 10;

export class FirstCalls implements Valve {
  /** No call leaves before `begin`. */
  maxJobs = 0;
  readonly #keepGoing: boolean;
  readonly #gaveUp = new AbortController();
  #failures = 0;

  constructor(keepGoing: boolean) {
    this.#keepGoing = keepGoing;
  }

  /** Aborts with FirstFailures. */
  get gaveUp(): AbortSignal {
    return this.#gaveUp.signal;
  }

  begin(): void {
    this.maxJobs = 1;
  }

  settled(rows: readonly SettleRow[]): void {
    const calls = rows.filter(({ outcome }) => outcome !== null && outcome !== 'throttled');
    const last = calls.at(-1);
    if (last === undefined) return;
    if (this.#keepGoing || calls.some(({ outcome }) => outcome === 'success')) {
      this.maxJobs = Infinity;
      return;
    }
    this.#failures += calls.length;
    this.maxJobs = Math.max(0, maxFailures - this.#failures);
    if (this.maxJobs > 0) return;
    const message = messageOfRow(last) ?? last.error;
    this.#gaveUp.abort({ calls: this.#failures, status: last.status, message } satisfies FirstFailures);
  }
}
