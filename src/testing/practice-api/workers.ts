/**
 * The few workers of a server that refuses nothing, such as php-fpm. Calls wait for a worker in the order of their arrival.
 * The queue does not know who still waits for a response, so an abandoned call costs as much as any other.
 */

export interface WorkerOptions {
  /** How many calls the server handles at once. */
  readonly count: number;
  /**
   * For a server that works in batches: a call takes this share longer for each call that is running when it starts.
   * With 0.1, a call of 1 s takes 1.5 s beside five others. Default: 0.
   */
  readonly slowdown?: number;
}

export class Workers {
  readonly #options: WorkerOptions;
  readonly #waiting: Array<() => void> = [];
  #busy = 0;

  constructor(options: WorkerOptions) {
    if (!(options.count >= 1)) throw new RangeError(`workers.count must be at least 1, got ${options.count}`);
    this.#options = options;
  }

  /** Runs `work` as soon as a worker is free, and passes it the factor by which the other calls slow it down. */
  async run(work: (stretch: number) => Promise<void>): Promise<void> {
    const { count, slowdown = 0 } = this.#options;
    if (this.#busy < count) this.#busy += 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    await work(1 + slowdown * (this.#busy - 1));
    // The worker passes straight to the next call, so that no new call overtakes it.
    const next = this.#waiting.shift();
    if (next === undefined) this.#busy -= 1;
    else next();
  }
}
