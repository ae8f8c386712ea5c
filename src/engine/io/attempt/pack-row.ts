/**
 * Turns the response to a pack into one stored outcome for each of its jobs.
 *
 * Suppose that 100 jobs shared one POST, and the response lists 99 results and one error. `decisions/packs` has decided
 * what that means for each job. This file builds one row for the call, with 100 `jobRows` in it. Each job stores its
 * own element of the response as its answer. The call's cost is stored once, with the leader.
 *
 * If the API does the work later, the response to the last poll is treated in the same way.
 */
import { costsInLongAnswer } from '../../decisions/outcome/answers/costs-in-answer.ts';
import { isBoundByAttempts } from '../../decisions/outcome/give-up.ts';
import type { ResponseToStore, SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { JobDecision, PackDecision } from '../../decisions/packs/decide-pack.ts';
import { sharedAnswer } from '../../decisions/packs/element-answer.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type ClaimedJob, jobsOfCall } from '../../model/jobs/job.ts';
import { responseToStore, toRow } from './attempt-row.ts';
import type { EndedRequest } from './step.ts';

/** The row of the call, with the rows of its jobs. */
export function packRow(
  leader: ClaimedJob,
  upstream: Upstream,
  ended: EndedRequest,
  decision: PackDecision,
): SettleRow {
  const { result, accept } = ended;
  const jobs = jobsOfCall(leader);
  const whole = result.kind === 'answered' ? sharedAnswer(result.answer, jobs.length, upstream) : undefined;
  // A job without its own element stores `whole`, the response to the call. Most such jobs can share one object.
  const shared = new Map<string, ResponseToStore>();
  const responseOf = (job: ClaimedJob, decided: JobDecision): ResponseToStore | null => {
    const { element, outcome, next, unmet, isExplained } = decided;
    if (whole === undefined) return null;
    const kind = `${outcome} ${next.kind} ${unmet}`;
    const response =
      (element === undefined && shared.get(kind)) ||
      responseToStore(element ?? whole, upstream, decided, { job, accept });
    if (element === undefined) shared.set(kind, response);
    // Some APIs list only the errors, so a job can succeed without an element. No part of its answer is then missing.
    const lacksAnswer = element === undefined && outcome === 'success' && response.missing === 'incomplete';
    // A success is marked `suspect` if its body looks like an error. That is dropped if the error is explained, for
    // example as the error of another job.
    return { ...response, ...(isExplained && { suspect: null }), ...(lacksAnswer && { missing: null }) };
  };
  const responses = jobs.map((job, at) => responseOf(job, decision.jobs[at]!));
  // If an element was throttled, the call's row gets that job's response. Otherwise, it gets the first job's.
  const throttled = decision.jobs.findIndex(({ throttle }) => throttle !== null);
  const call = toRow(leader, upstream, decision.call, { ...ended, response: responses[Math.max(0, throttled)]! });
  const costs = call.costs ?? (result.kind === 'answered' ? costsInLongAnswer(leader.settleFrom, result.answer) : null);
  const jobRows = jobs.map((job, at): SettleRow => {
    const decided = decision.jobs[at]!;
    const own = result.kind === 'answered' ? { ...result, answer: decided.element ?? whole! } : result;
    const row = toRow(job, upstream, decided, { ...ended, result: own, response: responses[at]! });
    const { inPack, code } = decided;
    return { ...row, inPack, costs: at === 0 ? costs : null, ...(code && { code }) };
  });
  // Whether a repeat is safe depends only on `isRepeatable` for a pack, and never on its method. So the pack is judged
  // as a POST, with `supersede` standing for "safe to repeat".
  const asPack = { method: 'POST', path: leader.path, supersede: decision.jobs[0]!.inPack.isRepeatable } as const;
  return { ...call, costs, jobRows, isBoundByAttempts: isBoundByAttempts(asPack, upstream) };
}
