/** The requests that carry out a next step, each with the condition under which it is right. Pure. */

import { holdsBeforeCall } from '../../system/job-values.ts';
import type { JobFacts } from './job-facts.ts';
import { isNewItem, type Send, type Step } from './next-step.ts';
import type { AdvisedRequest } from './schemas.ts';

/** The jobs that the advice is for. */
export interface Scope {
  /** The batch that the reader has asked about. null: dead letters, or one job. */
  readonly batchId: string | null;
  readonly jobs: number;
  readonly inDoubt: number;
  /** The step is for one job, which comes before the others in an order. */
  readonly isBehind?: boolean;
}

/** They are alternatives. */
export interface Requests {
  /** Absent: the step is a read or a new item. */
  readonly act?: AdvisedRequest | undefined;
  readonly ifFound?: AdvisedRequest | undefined;
  readonly giveUp?: AdvisedRequest | undefined;
}

type When = AdvisedRequest['when'];

const redrive = '/admin/dead-letter/redrive';

export function requestsOf(step: Step, job: JobFacts, scope: Scope): Requests {
  const requests = chooseRequests(step, job, scope);
  const { act } = requests;
  if (!act || !asksIfWanted(act) || !wouldFailAgain(step, job)) return requests;
  const when =
    act.when === 'still_wanted' ? 'cause_fixed_and_still_wanted' : 'record_absent_and_cause_fixed_and_still_wanted';
  return { ...requests, act: { ...act, when } };
}

export function asksIfWanted(request: AdvisedRequest | undefined): boolean {
  return request?.when?.endsWith('still_wanted') === true;
}

/** A program that is asked only whether it wants the call would send such a retry for ever. */
function wouldFailAgain(step: Step, job: JobFacts): boolean {
  if (step.is === 'poll_again') return job.wasRetried && (job.state === 'failed' || job.state === 'held');
  return step.is !== 'fresh_key' && wasRetriedInVain(job);
}

function chooseRequests(step: Step, job: JobFacts, scope: Scope): Requests {
  const one = { ...scope, jobs: 1 };
  const mayBeUnwanted = job.state === 'cancelled' || job.state === 'expired' || job.isPassed;
  const unlessUnwanted = (when: When): When => (mayBeUnwanted ? 'still_wanted' : when);
  // An unwanted job needs no request, unless its step would hide that of other jobs.
  const isInTheWay = scope.isBehind || job.isPassed || (mayBeUnwanted && step.is === 'search');
  const giveUp = (jobs: Scope) => (isInTheWay ? abandon(job, jobs) : undefined);
  switch (step.is) {
    case 'retry':
    case 'correct':
    case 'fresh_key':
    case 'replace':
    case 'resubmit': {
      const when = unlessUnwanted(step.is === 'fresh_key' && job.isDefined ? null : 'cause_fixed');
      return { act: isNewItem(step) ? undefined : retry(step, job, scope, when), giveUp: giveUp(scope) };
    }
    case 'retry_pack': {
      const filter = { pack_id: step.proof.packId, safe_to_retry: true };
      return { act: inTenant(job, post(redrive, unlessUnwanted('cause_fixed'), { filter })), giveUp: giveUp(one) };
    }
    case 'look_only': {
      const when = unlessUnwanted(needsFixBeforeLookup(step.ifAbsent, job) ? 'cause_fixed' : null);
      const plain = retry(step.ifAbsent, job, scope, when);
      return { act: { ...plain, body: { ...plain.body, look_only: true } }, giveUp: giveUp(scope) };
    }
    case 'search': {
      const ifWanted = wasRetriedInVain(job) || !job.isDefined ? 'record_absent_and_cause_fixed' : 'record_absent';
      const when = mayBeUnwanted ? 'record_absent_and_still_wanted' : ifWanted;
      return {
        ifFound: step.ifFound === 'receipt' ? receipt(job) : onJobs('dismiss', job, one, 'record_exists'),
        act: isNewItem(step.ifAbsent)
          ? undefined
          : { ...retry(step.ifAbsent, job, one, when), search_after: job.searchAfter },
        giveUp: giveUp(one),
      };
    }
    case 'poll_again': {
      // Under another reason, a group can mix jobs that poll with jobs that call.
      const jobs = job.reason === 'operation_unknown' ? scope : one;
      return {
        act: onJobs('retry', job, jobs, unlessUnwanted(job.wasRetried || !job.isDefined ? 'cause_fixed' : null)),
        ifFound: job.hasFailedAgain && job.keyOwner !== null ? receipt(job) : undefined,
        giveUp: giveUp(jobs),
      };
    }
    case 'judge':
      return {
        act: judge(
          scope.isBehind ? job.batchId : (scope.batchId ?? job.batchId),
          job.succeedsIfJudged === 'now' ? null : 'cause_fixed',
        ),
      };
    case 'dismiss':
      return { act: onJobs('dismiss', job, job.repeatedBy === null ? one : scope, null) };
    case 'none':
      return job.state === 'held' ? { act: onJob('cancel', job, step.why === 'overtaken' ? null : 'not_wanted') } : {};
    case 'see_replacement':
    case 'correction_unsent':
      return {};
  }
}

/** Whether the lookup cannot leave, or would only lead to the same failure again. */
function needsFixBeforeLookup(ifAbsent: Send, job: JobFacts): boolean {
  if (!job.isDefined || lacksCredentials(job)) return true;
  return (job.hasFailedAfterAbsence || wasRetriedInVain(job)) && ifAbsent.is !== 'fresh_key';
}

/** Unless a person removes the cause, the next retry would end as the last one has. */
export function wasRetriedInVain(job: JobFacts): boolean {
  return job.hasFailedRetry === true || (job.wasRetried && lacksCredentials(job));
}

function lacksCredentials({ reason }: JobFacts): boolean {
  return holdsBeforeCall.includes(reason ?? '');
}

function retry(send: Send, job: JobFacts, scope: Scope, when: When): AdvisedRequest {
  if (send.is !== 'fresh_key' && !(send.is === 'correct' && send.freshKey)) return onJobs('retry', job, scope, when);
  // Only a redrive takes `fresh_key` for many jobs. It skips an unknown outcome, and knows no duplicates.
  const { batchId, state, hasUnknownOutcome } = job;
  if (scope.jobs === 1 || state !== 'failed' || hasUnknownOutcome || (scope.batchId ?? batchId) !== batchId)
    return { ...onJob('retry', job, when), body: { fresh_key: true } };
  const filter = { ...(scope.batchId !== null && { batch_id: batchId }), ...filterOf(job, scope) };
  return inTenant(job, post(redrive, when, { filter, fresh_key: true }));
}

/** A held job that is only dismissed would keep its batch and its FIFO lane waiting. */
function abandon(job: JobFacts, scope: Scope): AdvisedRequest {
  return job.state === 'held' ? onJob('cancel', job, 'not_wanted') : onJobs('dismiss', job, scope, 'not_wanted');
}

function onJobs(action: 'retry' | 'dismiss', job: JobFacts, scope: Scope, when: When): AdvisedRequest {
  if (scope.jobs === 1) return onJob(action, job, when);
  const ofDeadLetters = action === 'retry' ? redrive : '/admin/dead-letter/dismiss';
  const body = { filter: filterOf(job, scope) };
  if (scope.batchId === null) return inTenant(job, post(ofDeadLetters, when, body));
  return post(`/v1/batches/${scope.batchId}/${action}`, when, body);
}

/** `like_job` selects exactly the group whose jobs were checked. A retry takes a cancelled or expired job only by its state. */
function filterOf({ jobId, state }: JobFacts, { inDoubt }: Scope): object {
  const needsState = state === 'cancelled' || state === 'expired';
  return { like_job: jobId, ...(needsState && { state }), ...(inDoubt === 0 && { in_doubt: false }) };
}

function onJob(action: 'retry' | 'dismiss' | 'cancel', { jobId, key }: JobFacts, when: When): AdvisedRequest {
  return { ...post(`/v1/jobs/${jobId}/${action}`, when), idempotency_key: key };
}

/** Also encodes the characters that a shell would read. */
export function receipt({ key, tenant }: Pick<JobFacts, 'key' | 'tenant'>): AdvisedRequest {
  const encoded = encodeURIComponent(key).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16)}`);
  const path = `/v1/receipts?key=${encoded}`;
  return inTenant({ tenant }, { method: 'PUT', path, body: {}, when: 'record_exists', idempotency_key: key });
}

/** A path without an id would otherwise act on the jobs of the sender's tenant. */
function inTenant({ tenant }: Pick<JobFacts, 'tenant'>, request: AdvisedRequest): AdvisedRequest {
  return { ...request, headers: { 'Sluice-Tenant': tenant } };
}

export function judge(batchId: string, when: When): AdvisedRequest {
  return post(`/v1/batches/${batchId}/judge`, when);
}

export function post(path: string, when: When, body: AdvisedRequest['body'] = {}): AdvisedRequest {
  return { method: 'POST', path, body, when };
}
