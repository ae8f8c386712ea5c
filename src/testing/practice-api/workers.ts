/**
 * The few workers of a server that refuses nothing, such as php-fpm. Calls wait for a worker in the order of their arrival.
 * The queue does not know who still waits for a response, so an abandoned call costs as much as any other.
 */

export interface WorkerOptions {
  /** How many calls the server handles at once. */
  readonly count: number;
}

export class Workers {
  readonly #options: WorkerOptions;
  readonly #waiting: Array<() => void> = [];
  #busy = 0;

  constructor(options: WorkerOptions) {
    if (!(options.count >= 1)) throw new RangeError(`workers.count must be at least 1, got ${options.count}`);
    this.#options = options;
  }

  /** Runs `work` as soon as a worker is free. */
  async run(work: () => Promise<void>): Promise<void> {
    if (this.#busy < this.#options.count) this.#busy += 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    await work();
    // The worker passes straight to the next call, so that no new call overtakes it.
    const next = this.#waiting.shift();
    if (next === undefined) this.#busy -= 1;
    else next();
  }
}
