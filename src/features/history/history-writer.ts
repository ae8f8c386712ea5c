/**
 * Keeps the history (sql/reports/history.sql) up to date. Every process runs this loop, and adds its counts of calls, if any, in one statement.
 * No call waits for it. A process that crashes loses the counts of its last seconds.
 */
import { randomUUID } from 'node:crypto';
import { type Database, DatabaseUnavailableError } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import type { CallCount, CallCounts } from '../../engine/io/journal/call-counts.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';

const writeEveryMs = 5_000;
/** A process that stops does not wait longer for its last write. */
const lastWriteMs = 2_000;

export interface HistoryDependencies {
  readonly database: Pick<Database, 'query'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly calls: CallCounts;
}

export class HistoryWriter {
  readonly #deps: HistoryDependencies;
  readonly #id = randomUUID();
  readonly #stop = new AbortController();
  #running: Promise<void> | undefined;
  #number = 0;
  /** The counts of the write with `#number`. They may be stored already, so they are sent again unchanged. */
  #unconfirmed: CallCount[] = [];

  constructor(deps: HistoryDependencies) {
    this.#deps = deps;
  }

  start(): void {
    this.#running = this.#run(this.#stop.signal);
  }

  /** Writes the remaining counts. */
  async stop(): Promise<void> {
    this.#stop.abort();
    const written = new AbortController();
    await Promise.race([this.#running, this.#deps.clock.sleep(lastWriteMs, written.signal)]);
    written.abort();
  }

  /** If this throws, the next call writes the same counts. Calls must not overlap. */
  async writeCalls(): Promise<void> {
    await this.#send();
    this.#unconfirmed = this.#deps.calls.take();
    this.#number += 1;
    await this.#send();
  }

  async noteBacklogAndPrune(): Promise<void> {
    await this.#deps.database.query(`select ${fn}.keep_history($1)`, [fn]);
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#deps;
    const report = (err: unknown) => {
      // Other loops report a lost database.
      const level = err instanceof DatabaseUnavailableError ? 'debug' : 'warn';
      logger[level]({ err }, 'the history could not be written; the next round tries again');
    };
    while (!signal.aborted) {
      await clock.sleep(writeEveryMs, signal);
      if (!signal.aborted) await this.writeCalls().catch(report);
    }
    await this.writeCalls().catch(report);
  }

  async #send(): Promise<void> {
    if (this.#unconfirmed.length === 0) return;
    const { database, clock } = this.#deps;
    const values = [this.#id, this.#number, clock.monotonicMs(), JSON.stringify(this.#unconfirmed)];
    await database.query(`select ${fn}.add_to_history($1, $2, $3, $4)`, values);
    this.#unconfirmed = [];
  }
}
