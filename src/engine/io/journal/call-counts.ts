/**
 * Counts the calls that end in this process, by upstream and second: for example, 40 successes and 2 throttles at
 * `crm`. The counts stay in memory until `history-writer.ts` takes them and adds them to the history in the database.
 */
import type { Clock } from '../../../system/clock.ts';
import { firstCharacters } from '../../decisions/outcome/errors/upstream-message.ts';
import type { OutcomeClass } from '../../model/jobs/outcome.ts';

export interface CallCount {
  readonly upstream: string;
  /** When the first of these calls ended, on the monotonic clock. */
  readonly at_ms: number;
  successes: number;
  failures: number;
  throttles: number;
  /** The packs, and the jobs in them. Absent: there was none. */
  packs?: number;
  packed_jobs?: number;
  /** The number of calls by their rounded milliseconds. */
  readonly durations: Record<number, number>;
  /** The live calls, by the API's status or the code of Sluice's own error. */
  readonly live: Record<string, LiveCount>;
}

export interface LiveCount {
  readonly calls: number;
  /** When the last of these calls ended. */
  readonly last_ms: number;
  /** Why Sluice refused the last one; null: the API responded. */
  readonly reason: string | null;
}

const figureOf = {
  success: 'successes',
  throttled: 'throttles',
  rejected: 'failures',
  error: 'failures',
  timeout: 'failures',
  not_sent: 'failures',
  unknown: 'failures',
} as const satisfies Record<OutcomeClass, keyof CallCount>;

/** Bounds the memory while the history cannot be written. Further calls are not counted. */
const maxCounts = 100_000;
/**
 * Durations are rounded to four values per doubling, such as 64, 76, 91, 108 and 128 ms. A duration is then off by
 * about 9 % at most, and the durations up to two hours have fewer than 100 values.
 */
const stepsPerDoubling = 4;
/** Each period of the history stores a reason for each code. */
const maxReasonCharacters = 300;

export class CallCounts {
  readonly #clock: Clock;
  readonly #counts = new Map<string, CallCount>();
  /** Most calls count in the same place as the call before. */
  #last: CallCount | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(upstream: string, outcome: OutcomeClass): void {
    this.#presentCount(upstream)[figureOf[outcome]] += 1;
  }

  addPack(upstream: string, jobs: number): void {
    const count = this.#presentCount(upstream);
    count.packs = (count.packs ?? 0) + 1;
    count.packed_jobs = (count.packed_jobs ?? 0) + jobs;
  }

  addDuration(upstream: string, ms: number): void {
    const { durations } = this.#presentCount(upstream);
    const step = Math.round(stepsPerDoubling * Math.log2(Math.max(1, ms)));
    const roundedMs = Math.round(2 ** (step / stepsPerDoubling));
    durations[roundedMs] = (durations[roundedMs] ?? 0) + 1;
  }

  addLive(upstream: string, result: string, reason: string | null): void {
    const { live } = this.#presentCount(upstream);
    live[result] = {
      calls: (live[result]?.calls ?? 0) + 1,
      last_ms: this.#clock.monotonicMs(),
      reason: reason && firstCharacters(reason, maxReasonCharacters),
    };
  }

  /** Returns the counts and forgets them. */
  take(): CallCount[] {
    const counts = [...this.#counts.values()];
    this.#counts.clear();
    this.#last = undefined;
    return counts;
  }

  #presentCount(upstream: string): CallCount {
    const nowMs = this.#clock.monotonicMs();
    const second = Math.floor(nowMs / 1000);
    if (this.#last?.upstream === upstream && Math.floor(this.#last.at_ms / 1000) === second) return this.#last;
    const key = `${second} ${upstream}`;
    let count = this.#counts.get(key);
    if (count === undefined) {
      count = { upstream, at_ms: nowMs, successes: 0, failures: 0, throttles: 0, durations: {}, live: {} };
      if (this.#counts.size < maxCounts) this.#counts.set(key, count);
    }
    this.#last = count;
    return count;
  }
}
