/**
 * Puts a next step into words: the facts of the case, and then a request that can be pasted. Pure.
 * No full stop follows a request, because a reader would copy it too.
 */
import { numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import type { Closed, JobFacts, Send, Step } from './next-step.ts';

/** The jobs that the advice is for. */
export interface Scope {
  /** The batch that the reader has asked about. null: dead letters, or one job. */
  readonly batchId: string | null;
  readonly jobs: number;
  readonly inDoubt: number;
  /** The step is for another job, which comes before them in an ordering key. */
  readonly isBehind?: boolean;
}

const closings: Readonly<Record<Closed, string>> = {
  overtaken: 'overtaken by a later job of the same ordering key, so a retry is refused',
  dismissed: 'dismissed without a success',
  erased: 'erased without a success',
  cancelled: 'cancelled on request',
  deleted: 'deleted without a receipt of a success, and is no longer kept',
};

/** What a retry needs first, by the job's reason. */
const preparations: Readonly<Record<string, string>> = {
  missing_secret: 'Give the workers the missing secret first.',
  unknown_account: 'Put the missing account first.',
  upstream_changed: 'If base_url was changed by mistake, change it back first.',
};

const testNewBatch = 'then poll and test the new batch, because this one keeps its advice';
const notResent = 'This batch has not sent the duplicates of an earlier batch.';
const maxMessageLength = 160;

export function describeStep(step: Step, job: JobFacts, scope: Scope): string {
  const { jobId, last } = job;
  switch (step.is) {
    case 'none': {
      const doubt = job.isInDoubt && step.why !== 'deleted' && 'A call may have taken effect.';
      const who = scope.jobs > 1 ? `${numberOfJobs(scope.jobs)} were` : `Job ${last.jobId} was`;
      return join(`${who} ${closings[step.why]}.`, doubt);
    }
    case 'see_replacement':
      return `Job ${jobId} was replaced, and its replacement has no clear success yet: GET /v1/batches/${last.batchId}`;
    case 'correction_unsent':
      return `A receipt has ended job ${last.jobId} before its call, so the correction was not sent. Submit an update of the existing record as a new item, ${testNewBatch}.`;
    case 'dismiss':
      return job.repeatedBy === null
        ? `The key of job ${jobId} now belongs to job ${step.otherJob}, so a retry is refused. Check that job, and dismiss this one: POST /v1/jobs/${jobId}/dismiss`
        : `Job ${step.otherJob} has taken over the call of job ${jobId}, so a retry could apply it twice. Dismiss ${scope.jobs > 1 ? `all ${numberOfJobs(scope.jobs)} of this kind` : 'it'}: ${request('dismiss', job, scope)}`;
    case 'poll_again':
      return describePoll(job, scope);
    case 'search':
      return describeSearch(step, job, scope);
    default:
      return join(
        scope.isBehind && 'The first job of an ordering key comes first, unless you dismiss it.',
        scope.isBehind &&
          scope.batchId !== job.batchId &&
          `The advice of its batch ${job.batchId} may cover more jobs.`,
        whatHappened(job, scope),
        preparationFor(job),
        describeSend(step, job, scope),
      );
  }
}

/** One retry for several causes keeps the jobs of an ordering key in order. */
export function describeRetryOfAll(batchId: string, jobs: number, causes: number): string {
  return `This batch has not sent ${numberOfJobs(jobs)} successfully, for ${causes} causes that its /failures lists. None is in doubt. Once the causes are fixed, retry: POST /v1/batches/${batchId}/retry {"filter":{"in_doubt":false}}`;
}

function describePoll(job: JobFacts, scope: Scope): string {
  // Under another reason, a group can mix jobs that poll with jobs that call.
  const jobs = job.reason === 'operation_unknown' ? scope.jobs : 1;
  return join(
    `A retry polls again for the result of ${subject(job, jobs)}, which the API has accepted, and does not repeat the call: ${request('retry', job, { ...scope, jobs })}`,
    job.hasFailedAgain &&
      job.keyOwner !== null &&
      `If the API has forgotten the operation, look for its record. If it is there: ${receipt(job)} If not: ${newItem(job, 'the item')}`,
  );
}

function describeSearch({ ifFound, ifAbsent }: Extract<Step, { is: 'search' }>, job: JobFacts, scope: Scope): string {
  const one = { ...scope, jobs: 1 };
  const isCorrection = job.reason === 'replaced_outcome_unknown';
  const others = !scope.isBehind && scope.inDoubt > 1;
  return join(
    scope.isBehind && 'An earlier job of the same ordering key comes first.',
    others && `${numberOfJobs(scope.inDoubt)} are in doubt, so decide one at a time.`,
    isDuplicate(job, scope) && notResent,
    `Job ${job.jobId} (key ${JSON.stringify(job.key)}) ${isCorrection ? 'replaces a call that ' : ''}may have taken effect.`,
    preparationFor(job),
    'Look for its record at the API, which may need ten minutes to finish.',
    isCorrection && 'A receipt does not send the correction.',
    `If it is there: ${ifFound === 'receipt' ? receipt(job) : request('dismiss', job, one)}`,
    `If not: ${sendRequest(ifAbsent, job, one)}`,
  );
}

function whatHappened(job: JobFacts, scope: Scope): string {
  const { state, status, message, reason } = job;
  const who = subject(job, scope.jobs).replace(/^j/, 'J');
  const notSent = isDuplicate(job, scope) && notResent;
  const isOne = scope.jobs === 1;
  if (state === 'cancelled')
    return join(notSent, `${who} ${isOne ? 'was cancelled with its' : 'were cancelled with their'} batch.`);
  if (state === 'expired') return join(notSent, `${who} expired.`);
  if (state === 'held') return join(notSent, `${who} ${isOne ? 'is' : 'are'} held.`);
  const said = message === null ? '' : `: ${JSON.stringify([...message].slice(0, maxMessageLength).join(''))}`;
  return join(notSent, `${who} failed ${job.hasFailedAgain ? 'again ' : ''}with ${status ?? reason}${said}.`);
}

function preparationFor({ isDefined, isUnreached, reason }: JobFacts): string | undefined {
  if (!isDefined) return 'Define the deleted upstream or queue again first.';
  return preparations[reason ?? ''] ?? (isUnreached ? 'No call has arrived, so base_url may be wrong.' : undefined);
}

function describeSend(send: Send, job: JobFacts, scope: Scope): string {
  const how = sendRequest(send, job, scope);
  if (send.is === 'correct') return `Once that is fixed, retry: ${how}`;
  if (send.is !== 'retry')
    return `The API ${job.hasStoredError ? 'replays' : 'may replay'} a stored error, so use a new key: ${how}`;
  const lead = job.state === 'failed' ? 'Once that is fixed' : 'If you still want the calls';
  const until =
    send.until && `The API knows the keys until ${send.until.toISOString()}, so a retry is safe until then.`;
  return join(until, `${lead}, retry: ${how}`);
}

function sendRequest(send: Send, job: JobFacts, scope: Scope): string {
  switch (send.is) {
    case 'retry':
      return request('retry', job, scope);
    case 'fresh_key':
      return freshKeyRequest(job, scope);
    case 'correct': {
      const retry = send.freshKey ? freshKeyRequest(job, scope) : request('retry', job, scope);
      const isOne = scope.jobs === 1;
      return `${retry} If ${isOne ? 'the' : 'an'} item itself is wrong, ${newItem(job, 'a corrected one', isOne)}`;
    }
    case 'replace':
    case 'resubmit':
      return newItem(job, 'the item');
  }
}

/** `like_job` selects exactly the group whose jobs were checked. */
function request(action: 'retry' | 'dismiss', { jobId }: JobFacts, { batchId, jobs, inDoubt }: Scope): string {
  if (jobs === 1) return `POST /v1/jobs/${jobId}/${action}`;
  const ofDeadLetters = `/admin/dead-letter/${action === 'retry' ? 'redrive' : action}`;
  const filter = { like_job: jobId, ...(inDoubt === 0 && { in_doubt: false }) };
  return `POST ${batchId === null ? ofDeadLetters : `/v1/batches/${batchId}/${action}`} ${JSON.stringify({ filter })}`;
}

/** The retry of a batch takes no `fresh_key`. */
function freshKeyRequest({ jobId, batchId, state }: JobFacts, scope: Scope): string {
  if (scope.jobs === 1 || state !== 'failed' || (scope.batchId ?? batchId) !== batchId)
    return `POST /v1/jobs/${jobId}/retry {"fresh_key":true}`;
  const filter = { ...(scope.batchId !== null && { batch_id: batchId }), like_job: jobId, in_doubt: false };
  return `POST /admin/dead-letter/redrive ${JSON.stringify({ filter, fresh_key: true })}`;
}

function newItem({ key, keyOwner }: JobFacts, item: string, isOne = true): string {
  if (keyOwner === null) return `submit ${item} under a new key, ${testNewBatch}.`;
  return `submit ${item} under a new key${isOne ? '' : ', in order, beginning'} with "replaces":${JSON.stringify(key)}`;
}

/** Also encodes the characters that a shell would read. */
export function receipt({ key }: Pick<JobFacts, 'key'>): string {
  const encoded = encodeURIComponent(key).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16)}`);
  return `PUT /v1/receipts?key=${encoded}`;
}

function isDuplicate(job: JobFacts, { batchId, isBehind }: Scope): boolean {
  return !isBehind && batchId !== null && batchId !== job.batchId;
}

function subject({ jobId }: JobFacts, jobs: number): string {
  return jobs === 1 ? `job ${jobId}` : numberOfJobs(jobs);
}

function join(...sentences: (string | false | null | undefined)[]): string {
  return sentences.filter(Boolean).join(' ');
}
