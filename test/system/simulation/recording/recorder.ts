/** Writes down the claims of one run, and draws from its seed what other runs leave to chance. */
import type { Claim } from '../../../../src/engine/io/claim/claim-jobs.ts';
import type { Claims } from '../../../support/claims.ts';
import { Dice } from '../dice.ts';
import type { Fleet, Recorder } from '../fleet.ts';
import type { Violation } from '../invariants.ts';
import type { Worker } from '../worker.ts';
import { SharingWorker } from './sharing-worker.ts';

/** A line for each claim, and a last line that says how the run has ended. */
export type Recording = readonly string[];

export class ClaimRecorder implements Recorder {
  readonly #lines: string[] = [];
  readonly #dice: Dice;
  #ids = 0;

  constructor(seed: number) {
    this.#dice = new Dice(seed + 2 ** 29);
  }

  /** The store with this run's ids and jitter. */
  seeded(store: Claims): Claims {
    return {
      ...store,
      addJobs: (jobs) => store.addJobs({ ...jobs, makeId: () => this.newId() }),
      settle: (jobs, fields, workerId) => store.settle(jobs, fields, workerId, { random: () => this.#dice.next() }),
    };
  }

  /** Ascending, as real ids are. */
  newId(): string {
    this.#ids += 1;
    return `00000000-0000-7000-8000-${String(this.#ids).padStart(12, '0')}`;
  }

  newWorker(slots: number, listens: boolean, nowMs: () => number): Worker {
    const prefetchSize = this.#dice.pick([0, 2, 8]);
    const bytes = this.#dice.pick([1e6, 1e6, 1e6, this.#dice.int(1, 60)]);
    return new SharingWorker(this.newId(), slots, listens, { nowMs, prefetchSize, bytes });
  }

  note(fleet: Fleet, worker: Worker, claim: Claim, names: readonly string[]): void {
    const { more, short, busy, nextInMs, nextIsBeat, wantsToken, partitioned } = claim;
    const jobs = claim.jobs.map(({ permitMs, prefetched, counted, groupSlots, settleFrom, routedFrom }, nth) => ({
      job: names[nth],
      permitMs,
      prefetched,
      counted,
      groupSlots,
      ...(settleFrom && { settleFrom }),
      ...(routedFrom && { routedFrom }),
    }));
    const about = {
      more,
      short,
      busy,
      nextInMs,
      nextIsBeat,
      wantsToken: wantsToken === true,
      partitioned: partitioned.toSorted((a, b) => a - b),
    };
    this.#lines.push(`${fleet.nowMs} ms: worker ${worker.id.slice(-3)} ${JSON.stringify({ jobs, ...about })}`);
  }

  end(violation: Violation | null): Recording {
    return [...this.#lines, violation?.message.replaceAll('\n', ' ') ?? 'ended'];
  }
}
