/** Reads the step that the service has chosen. A step or a condition that this release does not know gives no retry. Pure. */
import type { AdvisedRequest, BatchProgress, Explanation } from '../generated/api-types.ts';

export type Advised = Pick<Explanation, 'step' | 'step_job_id' | 'advice' | 'advised_requests'>;

/** Whether a person needs to know nothing about the API's records to send the request. */
export function needsNoSearch({ when }: AdvisedRequest): boolean {
  return when === null || ['cause_fixed', 'still_wanted', 'cause_fixed_and_still_wanted'].includes(when);
}

/** Whether its condition asks if the call is still wanted. */
export function needsConsent(request: AdvisedRequest | undefined): boolean {
  return request?.when?.endsWith('still_wanted') === true;
}

/** Whether its condition asks about the API's records. */
export function needsSearch({ when }: AdvisedRequest): boolean {
  return when?.startsWith('record_') === true;
}

const plainSteps = ['retry', 'correct', 'poll_again'];
const sendingSteps = [...plainSteps, 'fresh_key', 'retry_pack', 'look_only'];

/** The retry that is advised for these jobs themselves, and needs no search by hand. */
export function advisedRetry({ step, step_job_id, advised_requests = [] }: Advised): AdvisedRequest | undefined {
  if (step_job_id !== undefined || !sendingSteps.includes(step ?? '')) return undefined;
  return advised_requests.find(needsNoSearch);
}

/** Whether a retry without further options is safe. */
export function allowsPlainRetry(advised: Advised): boolean {
  return plainSteps.includes(advised.step ?? '') && advisedRetry(advised) !== undefined;
}

/**
 * The poll's one retry for the whole batch, which belongs to no single problem. Jobs that must stay in order may have
 * failed for different causes. No cause can then be retried alone, but one retry of them all keeps the order.
 */
export function retryOfAll({ batch_id, advised_requests = [] }: BatchProgress): AdvisedRequest | undefined {
  return advised_requests.find(
    ({ path, body, when }) =>
      when === 'cause_fixed' &&
      path === `/v1/batches/${batch_id}/retry` &&
      JSON.stringify(body) === '{"filter":{"in_doubt":false}}',
  );
}
