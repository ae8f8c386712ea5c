/** The advice of a poll: the next step for its jobs (src/features/advice), and what concerns the batch as a whole. Pure. */
import { numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import { pollAgain } from '../advice/advise.ts';
import { post } from '../advice/requests.ts';
import { type Part, say, type Words } from '../advice/say.ts';
import type { BatchProgress } from './get-batch.ts';

/** undefined: the batch needs nothing. */
export function adviceFor(batch: BatchProgress): Words | undefined {
  const { batchId, jobs, counts, condition, obstacles, waitsForPerson } = batch;
  const path = `/v1/batches/${batchId}`;
  const sentences: Part[] = [];
  if (batch.sendingBatch)
    return say(
      'The jobs of its duplicates belong to another batch, and go on. To stop all jobs of that batch:',
      post(`/v1/batches/${batch.sendingBatch}/cancel`, 'not_wanted'),
    );
  if (batch.status === 'cancelled' && jobs.scheduled + jobs.ready + jobs.running > 0)
    sentences.push('Some jobs of its duplicates have not ended yet.');
  if (waitsForPerson && condition.state === 'paused')
    sentences.push('The jobs go on when an administrator ends the pause.');
  else if (waitsForPerson && condition.state === 'stopped') {
    // A resume opens only the lanes of the batch's own jobs.
    const stopped = obstacles.some(({ is }) => is === 'stop') ? batchId : (batch.blockingBatch ?? batchId);
    sentences.push(
      'A stopped lane may still heal by itself. Otherwise, correct the cause and',
      post(`/v1/batches/${stopped}/resume`, 'cause_fixed'),
    );
  } else if (waitsForPerson && jobs.held === 0) {
    const where = batch.blockingBatch ? `/v1/batches/${batch.blockingBatch}` : '/v1/jobs?state=held';
    sentences.push(`A held job of another batch is in the way, and that batch has the next step: GET ${where}`);
  } else if (waitsForPerson && !batch.jobAdvice) sentences.push(pollAgain(batchId));
  if (batch.jobAdvice) sentences.push(batch.jobAdvice);
  if (counts.rejected + counts.conflict > 0)
    sentences.push(`Sluice has not accepted every item. See "refused" in GET ${path}/failures`);
  if (batch.elsewhere > 0) {
    sentences.push(
      `This batch has not sent ${numberOfJobs(batch.elsewhere)} that had succeeded at another base_url. If the API has only moved, do nothing. If it is another system, submit those items under new keys, then poll and test the new batch, because this one keeps its advice.`,
    );
  }
  if (batch.refusedPoll) {
    const { jobId, status } = batch.refusedPoll;
    sentences.push(
      `The poll of an operation has got a ${status}. If operation_path in GET /v1/jobs/${jobId} is wrong, correct follow.get, and the next polls use it.`,
    );
  }
  if (batch.throttledAlone)
    sentences.push(
      `Job ${batch.throttledAlone} gets only 429s, although other calls have succeeded. See "failing" in GET ${path}/failures`,
    );
  if (batch.suspectAdvice) sentences.push(batch.suspectAdvice);
  return sentences.length === 0 ? undefined : say(...sentences);
}
