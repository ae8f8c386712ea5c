/**
 * Finds out how the calls of `sluice sync` have ended. The state file notes the job of each create, update or delete
 * until its success is stored. Such a call is "open". If last night's run has left the create of `mug` unfinished,
 * tonight's run reads that job here, and gets "succeeded, with the id 17". The jobs are read batch by batch. If a
 * person has replaced a job with a corrected one, the replacement becomes the record's call.
 *
 * `read` fetches the jobs, and `of` then returns the result for one record, by its key such as `mug`.
 */

import { type AnswerText, type BatchProgress, type Job, type JobSummary, SluiceError } from '../library/index.ts';
import { ignoreNotFound } from '../library/not-found.ts';
import { patiently } from '../library/patience.ts';
import { describeJob, isJudgedByUser, pageMessageOf, soundsApplied } from './describe-job.ts';
import type { Service } from './journal.ts';
import type { Ledger } from './ledger.ts';
import { type Call, callOf, idOf, type OpenJob, type SyncRecord } from './record.ts';
import type { Requests } from './requests.ts';
import type { GoneStatus } from './response.ts';

/** The keys of open calls, by the id of their job. */
type Keys = ReadonlyMap<string, string>;

/** The most failing jobs whose error message is fetched. Each takes a request, and in an outage, all say the same. */
const maxMessages = 100;
/**
 * After this many failed attempts, `withoutHopeless` gives up waiting for a call. It is an upstream's default number of
 * attempts. In an outage, or with `retry.for_s`, the job itself can go on failing for a day.
 */
const hopelessFailures = 5;

export class OpenJobs {
  readonly #service: Service;
  readonly #ledger: Ledger;
  readonly #records: Map<string, SyncRecord>;
  readonly #requests: Requests;
  readonly #goneStatus: GoneStatus | undefined;
  /** By key. */
  readonly #jobs = new Map<string, OpenJob & { readonly jobId: string }>();

  constructor(service: Service, ledger: Ledger, requests: Requests, goneStatus: GoneStatus | undefined) {
    this.#service = service;
    this.#ledger = ledger;
    this.#records = ledger.records;
    this.#requests = requests;
    this.#goneStatus = goneStatus;
  }

  /** undefined: the key has no open call. A job that was not read yet counts as `going`: it waits or runs normally. */
  of(key: string): OpenJob | undefined {
    const call = callOf(this.#records.get(key));
    if (call === undefined) return undefined;
    const job = this.#jobs.get(key);
    return job?.jobId === call.jobId ? job : { is: 'going' };
  }

  /**
   * Reads the jobs of the open calls from the service.
   * @param polls the batches to read, each with its progress if the caller has just fetched that. Default: all batches
   */
  async read(polls?: ReadonlyMap<string, BatchProgress | undefined>): Promise<void> {
    const batches = new Map<string, Map<string, string>>();
    for (const [key, record] of this.#records) {
      const call = callOf(record);
      if (call === undefined) this.#jobs.delete(key);
      else if (polls?.has(call.batchId) ?? true)
        batches.set(call.batchId, (batches.get(call.batchId) ?? new Map()).set(call.jobId, key));
    }
    // The batches of replacement jobs that turn up, in the form of `polls`. They are read next.
    const replacements = new Map<string, undefined>();
    for (const [batchId, keys] of batches) {
      await patiently(() => this.#readBatch(batchId, keys, polls?.get(batchId), replacements), this.#service);
    }
    if (replacements.size > 0) await this.read(replacements);
  }

  /** Fetches the API's error message for the jobs that wait for a retry. Only their attempts have it. */
  async readMessagesOfFailing(): Promise<void> {
    const failing = [...this.#jobs].filter(([key]) => this.of(key)?.is === 'failing');
    for (const [key, job] of failing.slice(0, maxMessages)) {
      const attempt = (await patiently(() => findJob(this.#service, job.jobId), this.#service))?.attempts.at(-1);
      this.#jobs.set(key, { ...job, message: attempt?.message ?? attempt?.error ?? null });
    }
  }

  /** Leaves out the keys whose call keeps failing. */
  async withoutHopeless(keys: readonly string[]): Promise<string[]> {
    const left = new Set(keys);
    for (const key of keys.filter((key) => this.of(key)?.is === 'failing')) {
      const job = await patiently(() => findJob(this.#service, this.#jobs.get(key)!.jobId), this.#service);
      const failures = job?.attempts.filter(({ outcome }) => outcome !== null && outcome !== 'throttled') ?? [];
      if (job?.ended_at === null && failures.length >= hopelessFailures) left.delete(key);
    }
    return [...left];
  }

  /**
   * Cancels the key's open job, and marks it as needing no retry (`dismissJob`). false: that has failed, because the
   * job is running, or a person has just changed it.
   */
  async close(key: string): Promise<boolean> {
    if (this.of(key) === undefined || this.of(key)!.isClosed) return true;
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
      const described = describeJob(job, line, call.action, poll, this.#goneStatus);
      this.#jobs.set(key, { ...described, ...(await this.#readAnswer(key, described, line)), jobId: job.job_id });
    }
  }

  /**
   * Adds what only the sync can see in an answer: the record's id, a failed create that may have taken effect, or a
   * success that is only an HTML page.
   */
  async #readAnswer(key: string, job: OpenJob, line: AnswerText): Promise<Partial<OpenJob>> {
    const record = this.#records.get(key);
    const { action, jobId } = callOf(record)!;
    // If the user's configuration has said what this response means, the sync does not question it.
    const mayQuestion = async (): Promise<boolean> => {
      const whole = await findJob(this.#service, jobId);
      return whole === undefined || !isJudgedByUser(whole);
    };
    // A failed create whose status suggests that the record was made all the same.
    if (job.is === 'failed' && action === 'create' && soundsApplied(job.status) && (await mayQuestion()))
      return { isInDoubt: true };
    if (job.is !== 'succeeded') return {};
    const { needsIds, idPlaces } = this.#requests;
    // If the id is expected in a JSON body, an HTML page cannot be the API's own answer.
    const message = needsIds && idPlaces.every((place) => 'path' in place) ? pageMessageOf(line) : undefined;
    if (message !== undefined && (await mayQuestion())) return { is: 'suspect', message };
    // The id in the answer, unless the record is already known to have it.
    const id = action === 'delete' ? undefined : this.#requests.otherIdIn(line, key, idOf(record));
    if (action !== 'update' || id === undefined || job.wasAccepted || this.#ledger.ownerOf(id) === undefined)
      return { id };
    // A rare case: an update's answer has an id that belongs to another key's record. That is harmless if the API has
    // only started a task (`wasAccepted`), which Sluice has polled to its end. The id is then the task's.
    return { id, wasAccepted: (await findJob(this.#service, jobId))?.reconciliations.at(-1)?.verdict === 'ended' };
  }

  /**
   * Makes a person's replacement job the record's call, and returns its batch. The replacement can have any body, so
   * its success does not prove that the record equals the row (`provesNoValue`).
   */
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
    const record = this.#records.get(key) as Exclude<SyncRecord, { is: 'confirmed' | 'stale' | 'kept' | 'forgotten' }>;
    this.#records.set(
      key,
      isNewCreate ? { is: 'creating', call: { ...followed, action: 'create' } } : { ...record, call: followed },
    );
    return followed.batchId;
  }
}

/** undefined: Sluice has deleted it. */
export function findJob({ client, signal }: Service, jobId: string): Promise<Job | undefined> {
  return client.getJob(jobId, { signal }).catch(ignoreNotFound);
}
