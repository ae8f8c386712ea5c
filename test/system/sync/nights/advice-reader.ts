/**
 * A person who follows the service's advice, and knows nothing of the sync. The API has no late effects, so this person need
 * not wait for `search_after`.
 */
import { randomUUID } from 'node:crypto';
import type { AdvisedRequest } from '../../../../src/clients/library/generated/api-types.ts';
import { type JobSummary, SluiceError } from '../../../../src/clients/library/index.ts';
import type { Dice } from '../../simulation/dice.ts';
import { type Fields, textOf } from './catalog.ts';
import { senderHeader } from './model-api.ts';
import type { Site } from './site.ts';

const maxJobsRead = 4;

export class AdviceReader {
  readonly #site: Site;
  readonly #dice: Dice;
  /** The SKU of each of this person's items, by its idempotency key. */
  readonly #ownItems = new Map<string, string>();
  #receipts = 0;

  constructor(site: Site, dice: Dice) {
    this.#site = site;
    this.#dice = dice;
  }

  /** Reads the advice for these jobs, or else for some that have not succeeded, even dismissed ones. */
  async follow(jobIds?: readonly string[]): Promise<void> {
    const jobs = await this.#site.jobsAtRest();
    const unsuccessful = jobs.filter(({ state }) => state !== 'succeeded');
    const chosen = unsuccessful.filter(({ job_id }) => jobIds?.includes(job_id) ?? true);
    const rank = (job: JobSummary) => Number(job.dismissed_at !== null || job.replaced_by !== null);
    for (const job of chosen.toSorted((a, b) => rank(a) - rank(b)).slice(0, maxJobsRead)) {
      await this.#decide(job, jobs).catch((error) => {
        if (!(error instanceof SluiceError) || error.status !== 409) throw error;
        this.#site.story.note(`Sluice refuses: ${error.message}`);
      });
    }
  }

  async #decide(job: JobSummary, jobs: readonly JobSummary[]): Promise<void> {
    const { client } = this.#site.service;
    const explanation = await client.explainJob(job.job_id);
    const { step, step_job_id = job.job_id } = explanation;
    const mayReplace = (step === 'correct' || step === 'replace') && step_job_id === job.job_id;
    if (mayReplace && this.#dice.next() < 0.6) return this.#replace(job);
    const { advised_requests = [] } = this.#dice.next() < 0.7 ? explanation : await client.getBatch(job.batch_id);
    const fitting: [AdvisedRequest, JobSummary | undefined][] = [];
    for (const request of advised_requests) {
      const subject = jobs.find(({ idempotency_key }) => idempotency_key === request.idempotency_key);
      if (await this.#isTrue(request.when, subject)) fitting.push([request, subject]);
    }
    if (fitting.length > 0) await this.#send(...this.#dice.pick(fitting));
  }

  /** Whether a call is wanted or a cause is fixed is an opinion, which may be wrong. */
  async #isTrue(when: AdvisedRequest['when'], job: JobSummary | undefined): Promise<boolean> {
    if (when === 'not_wanted') return this.#dice.next() < 0.3;
    if (!when?.startsWith('record_')) return true;
    return job !== undefined && (await this.#hasTakenEffect(job)) === (when === 'record_exists');
  }

  async #hasTakenEffect(job: JobSummary): Promise<boolean> {
    const found = this.#site.catalog.search(this.#skuOf(job));
    if (job.path === '/products') return found.length > 0;
    const active = found.filter(({ archived }) => !archived);
    const title = (await this.#bodyOf(job))?.title;
    return title === undefined ? active.length === 0 : active.some((product) => product.title === title);
  }

  async #bodyOf({ job_id }: JobSummary): Promise<Partial<Fields> | undefined> {
    const { body } = await this.#site.service.client.getJob(job_id);
    return (body ?? undefined) as Partial<Fields> | undefined;
  }

  async #send({ method, path, headers, body, when }: AdvisedRequest, job: JobSummary | undefined): Promise<void> {
    const { catalog, service, story } = this.#site;
    const subject = job === undefined ? 'many jobs' : this.#describe(job);
    const line = `${when}: ${path.replace(/[\da-f-]{36}/, '…')} ${JSON.stringify(body)} for ${subject}`;
    let text = JSON.stringify(body);
    if (path.startsWith('/v1/receipts')) {
      const [found] = ++this.#receipts % 2 === 0 ? catalog.search(this.#skuOf(job!)) : [];
      if (found !== undefined) text = `{"body":${textOf(found)}}`;
      story.tell(`a person sends a receipt ${found === undefined ? 'without' : 'with'} a body`, subject);
    } else if (/retry|redrive/.test(path)) story.tell('a person retries a job', line);
    else story.note(`a person sends ${line}`);
    await service.client.call(method, path, { headers: headers as Record<string, string>, body: text });
  }

  async #replace(job: JobSummary): Promise<void> {
    const { service, story, upstream } = this.#site;
    const { method, path, idempotency_key: replaces } = job;
    const [sku, idempotency_key] = [this.#skuOf(job), randomUUID()];
    const former = await this.#bodyOf(job);
    const body = former?.sku === undefined ? former : { ...former, title: 'by hand' };
    const item = { idempotency_key, replaces, method, path, headers: { [senderHeader]: sku }, body };
    this.#ownItems.set(idempotency_key, sku);
    const { items } = await service.client.submit(upstream, [item]);
    if (items[0]!.verdict === 'accepted') story.tell('a person replaces a job', this.#describe(job));
  }

  #skuOf({ idempotency_key, metadata }: JobSummary): string {
    return this.#ownItems.get(idempotency_key) ?? (metadata as { key?: string } | null)?.key ?? 'a read';
  }

  #describe(job: JobSummary): string {
    const state = job.dismissed_at === null ? job.state : `${job.state} and dismissed`;
    return `${job.method} ${job.path} of ${this.#skuOf(job)}, ${state}`;
  }
}
