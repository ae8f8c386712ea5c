/** Builds the row for the settle of a poll. `decisions/operations` has the decisions. */
import { decideEnding, decidePackEnding } from '../../decisions/operations/ending.ts';
import { decidePoll, findEnding } from '../../decisions/operations/poll.ts';
import { forAllJobs, type SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { SettleContext } from '../../decisions/outcome/settlement.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type ClaimedJob, jobsOfCall } from '../../model/jobs/job.ts';
import { responseToStore, toRow } from './attempt-row.ts';
import { type EndedPack, packRow } from './pack-row.ts';

/** @param job with an operation */
export async function pollRow(
  job: ClaimedJob,
  upstream: Upstream,
  ended: EndedPack,
  context: SettleContext,
): Promise<SettleRow> {
  const { result, accept } = ended;
  const ending = findEnding(job.operation!, upstream, result);
  if (ending === null || result.kind !== 'answered') {
    const row = toRow(job, upstream, decidePoll(job, upstream, result, context), { ...ended, response: null });
    return forAllJobs(job, { ...row, excerpt: null });
  }
  const { status } = result.answer;
  if (job.pack) {
    const decision = decidePackEnding(job, job.pack, upstream, { ending, result }, context);
    const call = await packRow({ call: job, jobs: jobsOfCall(job) }, upstream, ended, decision);
    return { ...asPoll(call, status), jobRows: call.jobRows!.map((row) => asPoll(row, status)) };
  }
  const settlement = decideEnding(job, upstream, { ending, result }, context);
  const response = await responseToStore(result.answer, upstream, settlement, { job, accept });
  return asPoll(toRow(job, upstream, settlement, { ...ended, response }), status);
}

/** The row is no new attempt, and its target sees only a question that has got its answer. */
function asPoll(row: SettleRow, status: number): SettleRow {
  return {
    ...row,
    status,
    concludes: row.outcome!,
    outcome: null,
    reconciliation: 'ended',
    lookup: 'answered',
    asksFirst: row.asksFirst ?? false,
    effect: 'none',
    throttle: null,
    outage: null,
    ifRefused: null,
    costs: null,
    rule: null,
  };
}
