/** Limits the log to one line about held jobs a minute for each upstream. Jobs in between count for the next line. */
import type { HeldJobs } from '../../../db/ended-jobs.ts';

const quietMs = 60_000;

export class HeldLines {
  readonly #unreported = new Map<string, number>();
  readonly #quietUntilMs = new Map<string, number>();

  add({ upstream, jobs }: HeldJobs): void {
    this.#unreported.set(upstream, (this.#unreported.get(upstream) ?? 0) + jobs);
  }

  /** Removes and returns the lines that are due. @param all the process ends, so none can wait */
  take(nowMs: number, all: boolean): HeldJobs[] {
    for (const [upstream, untilMs] of this.#quietUntilMs) {
      if (all || untilMs <= nowMs) this.#quietUntilMs.delete(upstream);
    }
    const due: HeldJobs[] = [];
    for (const [upstream, jobs] of this.#unreported) {
      if (this.#quietUntilMs.has(upstream)) continue;
      this.#unreported.delete(upstream);
      this.#quietUntilMs.set(upstream, nowMs + quietMs);
      due.push({ upstream, jobs });
    }
    return due;
  }
}
