/**
 * Asks an API whether it has finished the operation that it accepted from a job earlier.
 *
 * For example, the job's POST got a 202 with the task number 7, so the worker now sends `GET /tasks/7`. If a rule of
 * the upstream's `follow` matches, such as one for `"status": "succeeded"`, this response counts as the result of the
 * POST. After a bulk call, it counts for all jobs of that call. Otherwise, `decidePoll` says when the job asks again.
 */
import { decideEnding } from '../../../decisions/operations/ending.ts';
import { decidePackEnding } from '../../../decisions/operations/pack-ending.ts';
import { decidePoll, findEnding, refusePoll } from '../../../decisions/operations/poll.ts';
import { forAllJobs, type SettleRow } from '../../../decisions/outcome/settle-row.ts';
import { buildQuestion } from '../../../decisions/requests/question.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { JobAt } from '../../../model/jobs/job.ts';
import { responseToStore, toRow } from '../attempt-row.ts';
import { packRow } from '../pack-row.ts';
import type { OpenStep } from '../step.ts';

export function openPoll(job: JobAt<'poll'>, upstream: Upstream): OpenStep {
  const { operation, pack } = job;
  return {
    job,
    refuse: () => refusePoll(job, upstream),
    build: (ofAccount, sources, traceparent) =>
      buildQuestion({ path: operation.path }, job, ofAccount, sources, traceparent),
    // An event stream is not searched for errors. An event named `error` may mean that the operation failed, not the
    // poll.
    readEvents: (sent) => sent,
    read(ended, context) {
      const { result, accept } = ended;
      const ending = findEnding(operation, upstream, result, accept);
      if (ending === null || result.kind !== 'answered') {
        const row = toRow(job, upstream, decidePoll(job, upstream, result, context), { ...ended, response: null });
        return forAllJobs(job, { ...row, excerpt: null });
      }
      const { status } = result.answer;
      if (pack) {
        const call = packRow(job, upstream, ended, decidePackEnding(job, pack, upstream, { ending, result }, context));
        return { ...asEnding(call, status), jobRows: call.jobRows!.map((row) => asEnding(row, status)) };
      }
      const settlement = decideEnding(job, upstream, { ending, result }, context);
      const response = responseToStore(result.answer, upstream, settlement, { job, accept });
      return asEnding(toRow(job, upstream, settlement, { ...ended, response }), status);
    },
  };
}

/**
 * Turns the operation's result into the row of a poll. The result replaces the outcome of the original call
 * (`concludes`), and is no new attempt. The poll itself was answered, so even a failed operation counts as no throttle
 * and no outage of the API.
 */
function asEnding(row: SettleRow, status: number): SettleRow {
  return {
    ...row,
    step: 'poll',
    status,
    concludes: row.outcome!,
    outcome: null,
    verdict: 'ended',
    reception: 'answered',
    asksFirst: row.asksFirst ?? false,
    effect: 'none',
    throttle: null,
    outage: null,
    ifRefused: null,
    costs: null,
    rule: null,
  };
}
