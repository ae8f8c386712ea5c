/** The waits before a list is read once more, because it does not show a change yet. */
import type { Clock } from '../../system/clock.ts';
import type { Run } from './run.ts';

/** A list can lag behind the calls, as a search index does. */
const lagPausesMs = [5_000, 20_000];

export class LagPauses {
  readonly #run: Run;
  readonly #clock: Clock;
  readonly #leftMs = [...lagPausesMs];

  constructor(run: Run, clock: Clock) {
    this.#run = run;
    this.#clock = clock;
  }

  /** false: no pause is left. */
  async wait(): Promise<boolean> {
    const pauseMs = this.#leftMs.shift();
    if (pauseMs === undefined) return false;
    this.#run.view.say(`The list does not show all changes. It may lag, so it is read again in ${pauseMs / 1000} s.`);
    await this.#clock.sleep(pauseMs, this.#run.service.signal);
    return true;
  }
}
