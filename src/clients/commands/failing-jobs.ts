/**
 * Names the jobs that keep failing while a command waits for their batch. Sluice tries such a job for a day, and the counts of
 * the batch do not show it. So the command says which record it is, until when it is tried, and how to stop that.
 */
import { type Clock, systemClock } from '../../system/clock.ts';
import type { FailureGroups } from '../library/generated/api-types.ts';
import { type SluiceClient, SluiceConnectionError, SluiceError } from '../library/index.ts';
import { cancelCommand } from './advice-commands.ts';
import { failingLine } from './failure-lines.ts';
import type { ProgressView } from './progress-view.ts';

/** Ordinary retries end sooner. This is also the shortest time between two reads. */
const patienceMs = 15_000;
/** The report of a batch with many failed jobs is expensive, so it gets at most a tenth of the time. */
const restFactor = 10;

export class FailingJobs {
  readonly #client: SluiceClient;
  readonly #view: Pick<ProgressView, 'say'>;
  readonly #clock: Clock;
  readonly #dueAtMs = new Map<string, number>();
  readonly #named = new Set<string>();

  constructor(client: SluiceClient, view: Pick<ProgressView, 'say'>, clock: Clock = systemClock) {
    this.#client = client;
    this.#view = view;
    this.#clock = clock;
  }

  /** For a command that does not poll. Resolves when the signal aborts. */
  async watch(batchId: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.nameIfDue(batchId, signal);
      await this.#clock.sleep(1_000, signal);
    }
  }

  async nameIfDue(batchId: string, signal: AbortSignal): Promise<void> {
    const startMs = this.#clock.monotonicMs();
    if (startMs < this.#dueAtMs.getOrInsert(batchId, startMs + patienceMs)) return;
    try {
      await this.#name(batchId, signal);
    } catch (error) {
      // The command's own requests report a service that fails.
      if (!(signal.aborted || error instanceof SluiceError || error instanceof SluiceConnectionError)) throw error;
    }
    const tookMs = this.#clock.monotonicMs() - startMs;
    this.#dueAtMs.set(batchId, startMs + Math.max(patienceMs, restFactor * tookMs));
  }

  /** One job for each cause: the one that has been failing for longest. */
  async #name(batchId: string, signal: AbortSignal): Promise<void> {
    const path = `/v1/batches/${encodeURIComponent(batchId)}/failures`;
    const { failing = [] } = await this.#client.call<FailureGroups>('GET', path, { signal });
    for (const group of failing) {
      const { job_id, first_at, gives_up_at } = group;
      const isNew = this.#clock.wallMs() - Date.parse(first_at) < patienceMs;
      if (gives_up_at === null || isNew || this.#named.has(job_id)) continue;
      const cancel = cancelCommand(await this.#client.getJob(job_id, { signal }), this.#client);
      this.#named.add(job_id);
      this.#view.say(failingLine(group));
      this.#view.say(`  Sluice tries that job until ${gives_up_at}. To give it up now: ${cancel}`);
    }
  }
}
