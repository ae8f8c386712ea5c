/** Reads the jobs of the open calls, batch by batch, and follows a person's replacement. */
import { type AnswerText, type BatchProgress, type JobSummary, SluiceError } from '../client/index.ts';
import { patiently } from '../client/patience.ts';
import type { Service } from './journal.ts';
import { type Call, callOf, type OpenJob, type SyncRecord } from './record.ts';
import type { Requests } from './requests.ts';

/** The keys of open calls, by the id of their job. */
type Keys = ReadonlyMap<string, string>;

export class OpenJobs {
  readonly #service: Service;
  readonly #records: Map<string, SyncRecord>;
  readonly #requests: Requests;
  /** By key. */
  readonly #jobs = new Map<string, OpenJob & { readonly jobId: string }>();

  constructor(service: Service, records: Map<string, SyncRecord>, requests: Requests) {
    this.#service = service;
    this.#records = records;
    this.#requests = requests;
  }

  /** undefined: the key has no open call. A job that was not read yet is `going`. */
  of(key: string): OpenJob | undefined {
    const call = callOf(this.#records.get(key));
    if (call === undefined) return undefined;
    const job = this.#jobs.get(key);
    return job?.jobId === call.jobId ? job : { is: 'going' };
  }

  /** @param polls the batches to read, each with its latest poll if there is one. Default: all */
  async read(polls?: ReadonlyMap<string, BatchProgress | undefined>): Promise<void> {
    const batches = new Map<string, Map<string, string>>();
    for (const [key, record] of this.#records) {
      const call = callOf(record);
      if (call === undefined) this.#jobs.delete(key);
      else if (polls?.has(call.batchId) ?? true)
        batches.set(call.batchId, (batches.get(call.batchId) ?? new Map()).set(call.jobId, key));
    }
    const replacements = new Map<string, undefined>();
    for (const [batchId, keys] of batches) {
      await patiently(() => this.#readBatch(batchId, keys, polls?.get(batchId), replacements), this.#service);
    }
    if (replacements.size > 0) await this.read(replacements);
  }

  /** Cancels and dismisses the job. false: it is running, or a person was faster. */
  async close(key: string): Promise<boolean> {
    const { client, signal } = this.#service;
    const { jobId } = callOf(this.#records.get(key))!;
    const isWaiting = ['scheduled', 'ready', 'held'].includes(this.of(key)!.state ?? 'ready');
    try {
      if (isWaiting) await patiently(() => client.cancelJob(jobId, { signal }), this.#service);
      await patiently(() => client.dismissJob(jobId, { signal }), this.#service);
      return true;
    } catch (error) {
      if (error instanceof SluiceError && [404, 409].includes(error.status)) return false;
      throw error;
    }
  }

  async #readBatch(
    batchId: string,
    keys: Keys,
    poll: BatchProgress | undefined,
    replacements: Map<string, undefined>,
  ): Promise<void> {
    const { client, signal } = this.#service;
    const summaries = new Map<string, JobSummary>();
    for await (const job of client.listJobs({ batch_id: batchId }, { signal }))
      if (keys.has(job.job_id)) summaries.set(job.job_id, job);
    for (const [jobId, key] of keys)
      if (!summaries.has(jobId)) this.#jobs.set(key, { jobId, is: 'deleted', isClosed: true });
    if (summaries.size === 0) return;
    for await (const line of client.answerLines(batchId, { signal, patienceMs: 0 })) {
      const job = summaries.get(line.answer.job_id);
      if (job === undefined) continue;
      const key = keys.get(job.job_id)!;
      const call = callOf(this.#records.get(key))!;
      if (call.jobId !== job.job_id) continue;
      if (job.replaced_by !== null) {
        replacements.set(await this.#followReplacement(key, call, job), undefined);
        continue;
      }
      const read = describeJob(job, line, call, poll);
      const id = read.is === 'succeeded' && call.action === 'create' ? this.#requests.idIn(line, key) : undefined;
      this.#jobs.set(key, { ...read, id, jobId: job.job_id });
    }
  }

  /** Returns the batch of the replacement, which becomes the record's call. It may carry anything. */
  async #followReplacement(key: string, call: Call, job: JobSummary): Promise<string> {
    const next = await findJob(this.#service, job.replaced_by!);
    const isSameDelete = call.action === 'delete' && next?.method === 'DELETE' && next.path === job.path;
    const followed = {
      ...call,
      jobId: job.replaced_by!,
      batchId: next?.batch_id ?? call.batchId,
      provesNoValue: isSameDelete ? call.provesNoValue : (true as const),
    };
    // A person may create a record whose update has got a 404.
    const isNewCreate = next?.method === 'POST' && next.path !== job.path;
    const record = this.#records.get(key) as Exclude<SyncRecord, { is: 'confirmed' | 'stale' | 'forgotten' }>;
    this.#records.set(
      key,
      isNewCreate ? { is: 'creating', call: { ...followed, action: 'create' } } : { ...record, call: followed },
    );
    return followed.batchId;
  }
}

/** undefined: Sluice has deleted it. */
export function findJob({ client, signal }: Service, jobId: string): Promise<JobSummary | undefined> {
  return client.getJob(jobId, { signal }).catch((error: unknown) => {
    if (error instanceof SluiceError && error.status === 404) return undefined;
    throw error;
  });
}

function describeJob(
  job: JobSummary,
  { answer }: AnswerText,
  { action }: Call,
  poll: BatchProgress | undefined,
): OpenJob {
  const { state, suspect } = job;
  const status = job.response?.status ?? job.last_call?.status ?? null;
  const isErased = job.erased_at !== null;
  const isDismissed = job.dismissed_at !== null;
  const facts = {
    state,
    status,
    idempotencyKey: job.idempotency_key,
    message: suspect?.message ?? answer.message ?? (isErased ? 'its answer was erased' : job.reason),
    isInDoubt: job.in_doubt,
    isClosed: state === 'succeeded' || isErased || (isDismissed && state !== 'held'),
  };
  if (state === 'scheduled' || state === 'ready' || state === 'running') {
    if (poll !== undefined && isStuck(poll))
      return { ...facts, is: 'blocked', message: poll.condition.cause ?? poll.advice ?? null };
    return { ...facts, is: job.failing_since === null ? 'going' : 'failing', isClosed: false };
  }
  // It has moved between the two reads, so the next poll finds news.
  if (answer.state !== state) return { is: 'going' };
  if (state === 'held' && !isDismissed) return { ...facts, is: 'held' };
  const endingStatus = state === 'succeeded' ? job.response?.status : status;
  if (action !== 'create' && (endingStatus === 404 || endingStatus === 410)) return { ...facts, is: 'missing' };
  if (state !== 'succeeded') return { ...facts, is: 'failed' };
  // An erasure also removes the mark of a suspect.
  return { ...facts, is: suspect !== null || isErased ? 'suspect' : 'succeeded' };
}

/** None of its jobs goes on without a person. */
export function isStuck({ status, waits_for_person, conclusion }: BatchProgress): boolean {
  return waits_for_person || (status === 'processing' && conclusion !== null);
}
