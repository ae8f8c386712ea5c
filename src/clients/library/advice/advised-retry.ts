/** Reads the step that the service has chosen. A step or a condition that this release does not know gives no retry. Pure. */
import type { AdvisedRequest, Explanation } from '../generated/api-types.ts';

export type Advised = Pick<Explanation, 'step' | 'step_job_id' | 'advice' | 'advised_requests'>;

/** Whether a person needs to know nothing about the API's records to send the request. */
export function needsNoSearch({ when }: AdvisedRequest): boolean {
  return when === null || when === 'cause_fixed' || when === 'still_wanted';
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
