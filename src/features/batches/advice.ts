/**
 * What a person can do about a batch, for a reader who has only the responses. No advice may lead to a second effect of a call. So
 * a retry is named only after a look at the API, unless the API has refused the call or never got it. Pure.
 */
import { numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import type { BatchProgress } from './get-batch.ts';

export const decideHeldJob =
  'Look for the record of each call at the API, after the API has had time to finish it. ' +
  'If the record is there, end the job with PUT /v1/receipts?key=IDEMPOTENCY_KEY, which needs no body. ' +
  'Only if it is not, send the call again with POST /v1/jobs/JOB_ID/retry. ' +
  'An item with a new key would be a second call, unless it names the old key in "replaces": its job is then held, and needs that retry. ' +
  'With "lookups" on the upstream (see /docs), Sluice does this search itself, also at a retry.';

export const correctItem = 'submit the corrected item under a new idempotency_key, with "replaces" set to the old key';

/** undefined: the batch needs nothing. */
export function adviceFor(batch: BatchProgress): string | undefined {
  const { batchId, jobs, counts, failures, suspects, condition, obstacles, waitsForPerson } = batch;
  const path = `/v1/batches/${batchId}`;
  const unreplaced = failures.failed + failures.expired;
  const cancelledOrReplaced = jobs.failed + jobs.expired + jobs.cancelled - batch.superseded;
  const sentences: string[] = [];
  if (jobs.held > 0) {
    sentences.push(
      `The call of a held job may have taken effect, so decide each job by itself. GET ${path}/items?state=held lists them.`,
      decideHeldJob,
    );
  }
  if (waitsForPerson && condition.state === 'paused')
    sentences.push('The jobs go on when an administrator ends the pause.');
  else if (waitsForPerson && condition.state === 'stopped') {
    // A resume opens only the lanes of the batch's own jobs.
    const resume = obstacles.some(({ is }) => is === 'stop')
      ? `${path}/resume`
      : '/v1/batches/BATCH_ID/resume for the batch of the earlier job';
    sentences.push(`A stopped lane may still heal by itself. Otherwise, correct the cause and POST ${resume}.`);
  } else if (waitsForPerson && jobs.held === 0) {
    sentences.push(
      'A held job of another batch is in the way, and its call may have taken effect. GET /v1/jobs?state=held lists it.',
      decideHeldJob,
    );
  }
  if (jobs.held + unreplaced + counts.rejected + counts.conflict > 0)
    sentences.push(`GET ${path}/failures says what went wrong and what to do, except for dismissed jobs.`);
  else if (batch.status === 'completed' && cancelledOrReplaced > 0) {
    sentences.push(
      `A cancel or a replacement has ended ${numberOfJobs(cancelledOrReplaced)} without a success. Poll the batch of each replacing item too.`,
    );
  }
  if (batch.refusedPoll) {
    const { jobId, status } = batch.refusedPoll;
    sentences.push(
      `The poll of an operation has got a ${status}. If operation_path in GET /v1/jobs/${jobId} is wrong, correct follow.get, and the next polls use it.`,
    );
  }
  if (suspects > 0) {
    sentences.push(
      `The API gave a 2xx that reads like an error to ${numberOfJobs(suspects)}. See "suspects" in GET ${path}/failures.`,
    );
  }
  return sentences.length === 0 ? undefined : sentences.join(' ');
}
