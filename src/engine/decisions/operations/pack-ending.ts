/**
 * An API has accepted a pack of the jobs A, B and C with a 202. A is the leader, and polls for all. B is cancelled
 * meanwhile. The last poll reads as the ending `success`, and lists three results by position. This file decides for
 * all three jobs as if their call had got that response at once, and returns the decisions for A and C.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type ClaimedJob, type ClaimedPack, jobsOfCall } from '../../model/jobs/job.ts';
import { withRules } from '../outcome/rules.ts';
import { type SettleContext, succeeded } from '../outcome/settlement.ts';
import { decidePack, type JobDecision, type Pack, type PackDecision } from '../packs/decide-pack.ts';
import { onlyElementOf } from '../packs/pack-element.ts';
import { asBulkResponse, beforeCall, delayIfThrottled, type EndOfOperation, markNotApplied, ruleOf } from './ending.ts';

export function decidePackEnding(
  leader: ClaimedJob,
  pack: ClaimedPack,
  api: Upstream,
  end: EndOfOperation,
  context: SettleContext,
): PackDecision {
  const { entry, result } = asBulkResponse(end, pack.entry);
  const sent = packAsSent(leader, { ...pack, entry });
  const decisions = decidePack(sent, withRulesOfEnding(api, end), result, context).jobs;
  const decisionById = new Map(pack.members!.map(({ jobId }, position) => [jobId, decisions[position]!]));
  const remaining = jobsOfCall(leader).map(({ jobId }) => decisionById.get(jobId)!);
  const answeredPoll = succeeded(null, null);
  return { call: answeredPoll, jobs: remaining.map(afterEnding) };
}

/** A job that has left keeps its position. Only its id and body are known, so the leader lends it the other fields. */
function packAsSent(leader: ClaimedJob, { entry, members }: ClaimedPack): Pack {
  const remaining = new Map(jobsOfCall(leader).map((job) => [job.jobId, job]));
  const jobs = members!.map(({ jobId, body }) => remaining.get(jobId) ?? { ...leader, jobId, body }).map(beforeCall);
  const elements = jobs.map(({ body }) => onlyElementOf(Buffer.from(body ?? ''), entry) ?? Buffer.from('null'));
  return { jobs, elements, entry, isSealed: false, isRepeatable: entry.repeatable || leader.supersede === true };
}

/** The upstream's own rules do not apply. After a success, each job's result decides. Otherwise, the ending does. */
function withRulesOfEnding(api: Upstream, { ending }: EndOfOperation): Upstream {
  return { ...withRules(api, ending === 'success' ? [] : [ruleOf(ending)]), success_statuses: null };
}

function afterEnding(decision: JobDecision): JobDecision {
  // A sealed pack goes again under the same idempotency key, which would only return the operation that has ended.
  const inPack = { ...decision.inPack, isSealed: false };
  // The ending explains any error in the response, so Sluice does not report that error as suspect.
  return { ...markNotApplied(delayIfThrottled(decision)), inPack, isExplained: true };
}
