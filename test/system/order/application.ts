/**
 * An application with two replicas of Sluice. It numbers the values of each record, and submits them to either replica.
 * A record has one sender at a time, so the numbers are the order of acceptance.
 */
import type { Test } from 'tap';
import { SluiceError } from '../../../src/clients/library/index.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { shortLease } from '../../support/service.ts';
import { Stage } from '../../support/stage.ts';
import { type Change, inWords, keyOf, RecordApi } from './record-api.ts';

export type Draft = Pick<Change, 'record'> & Partial<Omit<Change, 'value'>>;

export class Application {
  readonly api: RecordApi;
  readonly changes = new Map<string, Change[]>();
  /** The batches in which the API may hide an error in a 200. */
  readonly suspectBatches: string[] = [];
  readonly stage: Stage;

  private constructor(api: RecordApi, stage: Stage) {
    [this.api, this.stage] = [api, stage];
  }

  static async start(t: Test): Promise<Application> {
    const api = await RecordApi.start(t);
    const application = new Application(api, await new Stage(t, await createTestDatabase(t), shortLease).scaleTo(2));
    await application.define({});
    return application;
  }

  /** No job runs out of attempts, because Sluice promises no order after a job has ended with a call in doubt. */
  define(more: object): Promise<void> {
    const retry = { max_attempts: 100, base_ms: 20, cap_ms: 100, for_s: 3_600 };
    // The 503s among successes would lower the pace, which only makes the test longer.
    const definition = { retry, timeout_ms: 600_000, pace: 'off', ...more };
    return this.stage.ask((client) => client.putUpstream('api', this.api.url, definition));
  }

  async submit(drafts: readonly Draft[]): Promise<{ batchId: string; changes: Change[] }> {
    const changes = drafts.map((draft) => this.#number(draft));
    const items = changes.map(({ record, value, supersede, runAtMs, timeoutMs }) => ({
      idempotency_key: keyOf({ record, value }),
      method: 'PUT',
      path: `/records/${record}`,
      body: { record, value },
      ordering_key: record,
      supersede,
      run_at: runAtMs && new Date(runAtMs).toISOString(),
      timeout_ms: timeoutMs,
    }));
    const batch = await this.stage.ask((client) => client.submit('api', items));
    const refused = batch.items.find(({ verdict }) => verdict !== 'accepted' && verdict !== 'duplicate');
    if (refused !== undefined) throw new Error(`an item was not accepted: ${JSON.stringify(refused)}`);
    if (changes.some(({ fate }) => fate === 'error in a 200')) this.suspectBatches.push(batch.batch_id);
    return { batchId: batch.batch_id, changes };
  }

  async submitOne(draft: Draft): Promise<Change> {
    return (await this.submit([draft])).changes[0]!;
  }

  #number(draft: Draft): Change {
    const earlier = this.changes.get(draft.record) ?? [];
    const change: Change = { fate: 'sound', supersede: false, ...draft, value: earlier.length + 1 };
    this.changes.set(draft.record, [...earlier, change]);
    this.api.expect(change);
    this.api.note(change, `submitted (${change.fate}${change.supersede ? ', supersede' : ''})`);
    return change;
  }

  /** Waits until the API has applied the value, so the receipt is true. The job may have ended meanwhile. */
  async putReceipt(change: Change): Promise<void> {
    await this.until(change, 'applied');
    try {
      await this.stage.ask((client) => client.putReceipt(keyOf(change)));
      this.api.note(change, this.api.isHanging(change) ? 'receipt during a call' : 'receipt');
    } catch (error) {
      if (!(error instanceof SluiceError && error.status === 409)) throw error;
    }
  }

  async until(change: Change, what: string, holds = () => this.api.has(change, what)): Promise<void> {
    await eventually(what, holds).catch(() => this.#explainHang(keyOf(change), what));
  }

  async untilAllEnded(): Promise<void> {
    const firstOpen = () => this.stage.firstOpenJob();
    await eventually('all jobs end', async () => (await firstOpen()) === undefined).catch(async () =>
      this.#explainHang((await firstOpen())!, 'ended'),
    );
  }

  async #explainHang(key: string, what: string): Promise<never> {
    const { job_id } = await this.stage.ask((client) => client.getReceipt(key));
    const explanation = await this.stage.ask((client) => client.call('GET', `/v1/jobs/${job_id}/explain`));
    const history = inWords(this.api.log.filter(({ record }) => key.startsWith(`${record}-`)));
    throw new Error(`waited in vain for "${what}" of ${key}: ${JSON.stringify(explanation)}; ${history}`);
  }
}
