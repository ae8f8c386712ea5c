/**
 * An API has accepted a call with a 202, and Sluice has polled the work, or *operation*, ever since. The last poll gets
 * `{"status": "failed"}`, and a rule of `follow` reads that as the *ending* `fail`. The other endings are `success`,
 * `retry` and `hold`.
 *
 * This file decides what the ending does to the job. It restores the job as it was before its call, and runs the usual
 * decision as if that call had got the poll's response. So `fail` fails the job, and `retry` spends an attempt and
 * sends the job again. If the call was a *pack*, one bulk call for several jobs, each job gets its own result.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { Ending } from '../../model/definitions/follow.ts';
import type { PackEntry } from '../../model/definitions/pack-entry.ts';
import { type ClaimedJob, type ClaimedPack, jobsOfCall } from '../../model/jobs/job.ts';
import type { CallResult } from '../../model/jobs/outcome.ts';
import { withRules } from '../outcome/rules.ts';
import { decideSettlement } from '../outcome/settle.ts';
import { laterOrNow, type SettleContext, type Settlement, succeeded } from '../outcome/settlement.ts';
import { decideAlone, findLoneElement } from '../packs/decide-alone.ts';
import { decidePack, type JobDecision, type Pack, type PackDecision } from '../packs/decide-pack.ts';
import { onlyElementOf } from '../packs/pack-element.ts';

export interface EndOfOperation {
  readonly ending: Ending;
  readonly result: Extract<CallResult, { kind: 'answered' }>;
}

/**
 * - `meaning`: what the ending means for a job. `unavailable` spends an attempt, and has applied nothing.
 * - `hasResults`: the poll's response can list a result for each job of a bulk call.
 * - `bulkStatus`: the status that the ending has for a bulk call. Users rely on it, as in `"split_on": [422]`.
 */
const endings = {
  success: { meaning: 'success', hasResults: true, bulkStatus: 200 },
  fail: { meaning: 'fail', hasResults: false, bulkStatus: 422 },
  hold: { meaning: 'hold', hasResults: false, bulkStatus: 422 },
  retry: { meaning: 'unavailable', hasResults: false, bulkStatus: 422 },
} as const;

export function decideEnding(job: ClaimedJob, api: Upstream, end: EndOfOperation, context: SettleContext): Settlement {
  const { meaning, hasResults } = endings[end.ending];
  const called = beforeCall(job);
  const refusal = hasResults ? findRefusal(called, api, end, context) : null;
  return afterPoll(refusal ?? decideSettlement(called, withRules(api, [{ then: meaning }]), end.result, context));
}

/** Decides for each job that is still in the pack. */
export function decidePackEnding(
  leader: ClaimedJob,
  pack: ClaimedPack,
  api: Upstream,
  end: EndOfOperation,
  context: SettleContext,
): PackDecision {
  const { meaning, hasResults } = endings[end.ending];
  const { entry, result } = asBulkResponse(end, pack.entry);
  const judge = { ...withRules(api, hasResults ? [] : [{ then: meaning }]), success_statuses: null };
  const decided = decidePack(packAsSent(leader, { ...pack, entry }), judge, result, context).jobs;
  const byJob = new Map(pack.members!.map(({ jobId }, at) => [jobId, withoutSeal(afterPoll(decided[at]!))]));
  return { call: succeeded(null, null), jobs: jobsOfCall(leader).map(({ jobId }) => byJob.get(jobId)!) };
}

function beforeCall(job: ClaimedJob): ClaimedJob {
  const { failingAgeMs, hadDoubt: outcomeUnknown = false } = job.operation!;
  return { ...job, calls: job.calls - 1, failingAgeMs, outcomeUnknown, firstSentAgeMs: null };
}

/** A bulk endpoint can succeed, and still refuse the record of a job that went alone. null: it has not. */
function findRefusal(job: ClaimedJob, api: Upstream, end: EndOfOperation, context: SettleContext): Settlement | null {
  const element = findLoneElement(job, api);
  if (element === null) return null;
  const { entry, result } = asBulkResponse(end, element.entry);
  const refusal = decideAlone(job, api, { ...element, entry }, result, context);
  return refusal && { ...refusal.settlement, ...(refusal.message && { unmet: refusal.message }) };
}

/** The ending sets the status, and whether the lists of results count. The poll's own status says neither. */
function asBulkResponse({ ending, result }: EndOfOperation, entry: PackEntry) {
  const { hasResults, bulkStatus } = endings[ending];
  return {
    result: { ...result, answer: { ...result.answer, status: bulkStatus } },
    entry: { ...entry, statuses: hasResults ? [bulkStatus] : [] },
  };
}

/** Includes the jobs that have left since. Results can be listed by position, and such a job may be at fault. */
function packAsSent(leader: ClaimedJob, { entry, members }: ClaimedPack): Pack {
  const present = new Map(jobsOfCall(leader).map((job) => [job.jobId, job]));
  const jobs = members!.map(({ jobId, body }) => beforeCall(present.get(jobId) ?? { ...leader, jobId, body }));
  const elements = jobs.map(({ body }) => onlyElementOf(Buffer.from(body ?? ''), entry) ?? Buffer.from('null'));
  return { jobs, elements, entry, isSealed: false, isRepeatable: entry.repeatable || leader.supersede === true };
}

/** The API has answered the poll, so no ending counts towards an outage, and a "slow down" delays only its own job. */
function afterPoll<S extends Settlement>(decided: S): S {
  return {
    ...decided,
    ...(decided.code === 'unavailable' && { code: 'not_applied', answeredWithoutThrottle: true }),
    ...(decided.next.kind === 'ready' && { next: laterOrNow(decided.throttle?.delayMs ?? null) }),
  };
}

/**
 * A *sealed* pack must be repeated unchanged, under the same idempotency key. After an ending, that repeat would only
 * return the same operation, so no job stays sealed.
 */
function withoutSeal(decided: JobDecision): JobDecision {
  return { ...decided, inPack: { ...decided.inPack, isSealed: false }, isExplained: true };
}
