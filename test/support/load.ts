/**
 * Load that does not give up: batches posted to each replica in turn without a pause, and posted again until they are
 * accepted, as a careful client would. Every answer is kept, so that a test can judge them afterwards.
 */
import { setMaxListeners } from 'node:events';
import { systemClock } from '../../src/system/clock.ts';
import { type BatchAnswer, numberedItems, type TestClient } from './client.ts';

export interface LoadAnswer {
  /** null: no answer came at all. */
  readonly status: number | null;
  readonly retryAfter: string | null;
}

export interface LoadOptions {
  readonly clients: readonly TestClient[];
  readonly upstream: string;
  /** Of its keys. */
  readonly prefix: string;
}

const itemsPerBatch = 10;
/** Between two posts of one client. */
const pauseMs = 100;

export class Load {
  readonly answers: LoadAnswer[] = [];
  /** Of batches that were accepted. */
  readonly keys: string[] = [];
  readonly batchIds: string[] = [];
  readonly #options: LoadOptions;
  readonly #stopping = new AbortController();
  readonly #loops: Promise<void>[];

  constructor(options: LoadOptions) {
    this.#options = options;
    setMaxListeners(0, this.#stopping.signal);
    this.#loops = options.clients.map((client, index) => this.#run(client, index));
  }

  /** No new batches; resolves when those that were begun are accepted. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#loops);
  }

  async #run(client: TestClient, index: number): Promise<void> {
    const { upstream, prefix } = this.#options;
    const defaults = { upstream, path: '/charges' };
    for (let number = 1; !this.#stopping.signal.aborted; number += 1) {
      const items = numberedItems(`${prefix}-${index}-${number}`, itemsPerBatch);
      let batch = await this.#post(client, { defaults, items });
      while (batch === null) {
        await systemClock.sleep(pauseMs);
        batch = await this.#post(client, { defaults, items });
      }
      this.batchIds.push(batch.batch_id);
      this.keys.push(...items.map((item) => item.idempotency_key));
      await systemClock.sleep(pauseMs, this.#stopping.signal);
    }
  }

  /** null: not accepted. */
  async #post(client: TestClient, body: object): Promise<BatchAnswer | null> {
    const answer = await client.send<BatchAnswer>('POST', '/v1/batches', { body }).catch(() => null);
    this.answers.push({
      status: answer?.status ?? null,
      retryAfter: answer?.headers.get('retry-after') ?? null,
    });
    return answer?.status === 202 ? answer.body : null;
  }
}
