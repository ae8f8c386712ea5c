/**
 * An API has accepted a call with a 202, and Sluice has polled the operation. The last poll gets
 * `{"status": "failed"}`, which a rule of `follow` reads as the *ending* `fail`. This file decides for the job as if
 * its call had got that ending at once. So `fail` fails the job, and `retry` spends an attempt and sends it again.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { Ending } from '../../model/definitions/follow.ts';
import type { PackEntry } from '../../model/definitions/pack-entry.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { CallResult } from '../../model/jobs/outcome.ts';
import { withRules } from '../outcome/rules.ts';
import { decideSettlement } from '../outcome/settle.ts';
import { laterOrNow, type SettleContext, type Settlement } from '../outcome/settlement.ts';
import { decideAlone, findLoneElement } from '../packs/decide-alone.ts';

export interface EndOfOperation {
  readonly ending: Ending;
  readonly result: Extract<CallResult, { kind: 'answered' }>;
}

/** A rule without conditions, which matches any response. `unavailable` means: try again, nothing was applied. */
export const ruleOf = (ending: Ending) => ({ then: ending === 'retry' ? 'unavailable' : ending }) as const;

export function decideEnding(job: ClaimedJob, api: Upstream, end: EndOfOperation, context: SettleContext): Settlement {
  const uncalled = beforeCall(job);
  const refusal = end.ending === 'success' ? findRefusal(uncalled, api, end, context) : null;
  const decided = refusal ?? decideSettlement(uncalled, withRules(api, [ruleOf(end.ending)]), end.result, context);
  return markNotApplied(delayIfThrottled(decided));
}

/** Restores the job as it was before the call that began the operation, so that this call counts only once. */
export function beforeCall(job: ClaimedJob): ClaimedJob {
  const { failingAgeMs, hadDoubt = false } = job.operation!;
  return { ...job, calls: job.calls - 1, failingAgeMs, outcomeUnknown: hadDoubt, firstSentAgeMs: null };
}

/** A throttled job is usually ready at once, because the whole API pauses. An ending pauses only its own job. */
export function delayIfThrottled<S extends Settlement>(decided: S): S {
  return decided.next.kind === 'ready' ? { ...decided, next: laterOrNow(decided.throttle?.delayMs ?? null) } : decided;
}

/** The code `unavailable` would count towards an outage. But the API has answered the poll, so it is up. */
export function markNotApplied<S extends Settlement>(decided: S): S {
  return decided.code === 'unavailable' ? { ...decided, code: 'not_applied', answeredWithoutThrottle: true } : decided;
}

/** A bulk endpoint can succeed, and still list the job's record under `errors`. null: no record was refused. */
function findRefusal(job: ClaimedJob, api: Upstream, end: EndOfOperation, context: SettleContext): Settlement | null {
  const record = findLoneElement(job, api);
  if (record === null) return null;
  const { entry, result } = asBulkResponse(end, record.entry);
  const refusal = decideAlone(job, api, { ...record, entry }, result, context);
  if (refusal === null) return null;
  return refusal.message ? { ...refusal.settlement, unmet: refusal.message } : refusal.settlement;
}

/** For a bulk endpoint, a success counts as a 200 that lists each record's result, and any other ending as a 422. */
export function asBulkResponse({ ending, result }: EndOfOperation, entry: PackEntry) {
  const answer = { ...result.answer, status: ending === 'success' ? 200 : 422 };
  const statusesWithResults = ending === 'success' ? [200] : [];
  return { result: { ...result, answer }, entry: { ...entry, statuses: statusesWithResults } };
}
