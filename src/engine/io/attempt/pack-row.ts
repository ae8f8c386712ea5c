/** Joins the jobs of a pack for its request, and builds the rows for its settle. `decisions/packs` has the decisions. */
import type { NotSent } from '../../decisions/credentials/fill-secrets.ts';
import { costsInLongAnswer } from '../../decisions/outcome/costs-in-answer.ts';
import type { ResponseToStore, SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { JobDecision, Pack, PackDecision } from '../../decisions/packs/decide-pack.ts';
import { sharedAnswer } from '../../decisions/packs/element-answer.ts';
import { joinBodies } from '../../decisions/packs/pack-body.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type ClaimedJob, type ClaimedPack, jobsOfCall } from '../../model/jobs/job.ts';
import type { CallResult } from '../../model/jobs/outcome.ts';
import { type EndedCall, responseToStore, toRow } from './attempt-row.ts';

export interface OutboundPack extends Pack {
  readonly jobs: readonly ClaimedJob[];
  /** The leader, with the body and the costs of the whole pack. */
  readonly call: ClaimedJob;
  /** Why the pack cannot be sent. */
  readonly notSent?: NotSent;
}

export function openPack(leader: ClaimedJob, { entry, isSealed, costs }: ClaimedPack): OutboundPack {
  const jobs = jobsOfCall(leader);
  const body = joinBodies(
    entry,
    jobs.map((job) => job.body),
  );
  const call = {
    ...leader,
    body: body?.text ?? null,
    costs: leader.costs && costs ? pick(costs, leader.costs) : leader.costs,
  };
  const pack = { jobs, call, entry, isSealed, isRepeatable: entry.repeatable || leader.supersede === true };
  if (body !== null) return { ...pack, elements: body.elements };
  const error = `the body has no array with one element at "${entry.items}"`;
  return { ...pack, notSent: { kind: 'not_sent', code: 'invalid_body', error } };
}

/** The costs of the pack under the limits for which its leader has a cost of its own. */
function pick(costs: NonNullable<ClaimedJob['costs']>, own: NonNullable<ClaimedJob['costs']>): ClaimedJob['costs'] {
  return Object.fromEntries(Object.entries(own).map(([limit, cost]) => [limit, costs[limit] ?? cost]));
}

export interface EndedPack extends Omit<EndedCall, 'response'> {
  readonly result: CallResult;
  /** That header of the call. */
  readonly accept?: string | undefined;
}

/** The row of the call, with the rows of its jobs. */
export async function packRow(
  pack: Pick<OutboundPack, 'jobs' | 'call'>,
  upstream: Upstream,
  ended: EndedPack,
  decision: PackDecision,
): Promise<SettleRow> {
  const { result, accept } = ended;
  const whole = result.kind === 'answered' ? sharedAnswer(result.answer, pack.jobs.length, upstream) : undefined;
  // Jobs without an element mostly store the same.
  const shared = new Map<string, Promise<ResponseToStore>>();
  const responseOf = async (job: ClaimedJob, decided: JobDecision): Promise<ResponseToStore | null> => {
    const { element, outcome, next, unmet, isExplained } = decided;
    if (whole === undefined) return null;
    const kind = `${outcome} ${next.kind} ${unmet}`;
    const stored =
      (element === undefined && shared.get(kind)) ||
      responseToStore(element ?? whole, upstream, decided, { job, accept });
    if (element === undefined) shared.set(kind, stored);
    const response = await stored;
    // Such a job has no answer, so its answer is not incomplete.
    const lacksAnswer = element === undefined && outcome === 'success' && response.missing === 'incomplete';
    return { ...response, ...(isExplained && { suspect: null }), ...(lacksAnswer && { missing: null }) };
  };
  const responses = await Promise.all(pack.jobs.map((job, at) => responseOf(job, decision.jobs[at]!)));
  const throttled = decision.jobs.findIndex(({ throttle }) => throttle !== null);
  const call = toRow(pack.call, upstream, decision.call, { ...ended, response: responses[Math.max(0, throttled)]! });
  const costs =
    call.costs ?? (result.kind === 'answered' ? costsInLongAnswer(pack.call.settleFrom, result.answer) : null);
  const jobRows = pack.jobs.map((job, at): SettleRow => {
    const decided = decision.jobs[at]!;
    const own = result.kind === 'answered' ? { ...result, answer: decided.element ?? whole! } : result;
    const row = toRow(job, upstream, decided, { ...ended, result: own, response: responses[at]! });
    const { inPack, code } = decided;
    return { ...row, inPack, costs: at === 0 ? costs : null, ...(code && { code }) };
  });
  return { ...call, costs, jobRows };
}
