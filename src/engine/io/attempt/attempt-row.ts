/**
 * Builds the record that a worker writes to the database after one job's call (a `SettleRow`).
 *
 * For example, a call gets a 503, and the decision about it (a `Settlement`) is to try again later. `toRow` joins that
 * decision with the facts of the call: its status, its times, and whether it counts towards an outage.
 * `responseToStore` chooses how much of the response is kept. Here it is only the start of the body, because the job
 * has not ended.
 */

import { headersToKeep } from '../../decisions/outcome/answer-headers.ts';
import { contentTypeOf, isReadAsIs } from '../../decisions/outcome/answers/answer-text.ts';
import { costsInAnswer } from '../../decisions/outcome/answers/costs-in-answer.ts';
import { excerptBytes, upToCharacter } from '../../decisions/outcome/answers/excerpt.ts';
import { messageOfAnswer } from '../../decisions/outcome/errors/upstream-message.ts';
import { isBoundByAttempts } from '../../decisions/outcome/give-up.ts';
import { timingOf } from '../../decisions/outcome/outages/call-timing.ts';
import { failedAsInOutage, gaveUpEarly, heldRedirectPath } from '../../decisions/outcome/outages/outage.ts';
import { ifRefused } from '../../decisions/outcome/quotas/refusal.ts';
import type { ResponseToStore, SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { Settlement } from '../../decisions/outcome/settlement.ts';
import type { ResultOf } from '../../decisions/outcome/step-result.ts';
import { findExemptedSuspect, findSuspect, findUnreadSuspect } from '../../decisions/outcome/suspects/suspect.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { isCallback } from '../../model/jobs/callback.ts';
import type { ClaimedJob, JobAt, Step } from '../../model/jobs/job.ts';
import type { CallResult, UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { fitsExcerpt } from '../jobs/compressed-body.ts';

export interface EndedCall {
  /** null: no call was made. */
  readonly result: CallResult | null;
  readonly response: ResponseToStore | null;
  readonly endedAfterMs: number | null;
  /**
   * `endedAfterMs` counts from the claim of the job. This is the same time, less any wait for the call's planned start.
   */
  readonly callMs?: number;
}

export const noCall: EndedCall = { result: null, response: null, endedAfterMs: null };

export function toRow<S extends Step>(
  job: JobAt<S>,
  upstream: Upstream,
  settlement: Settlement & ResultOf[S],
  { result, response, endedAfterMs, callMs = 0 }: EndedCall,
): SettleRow {
  const answer = result?.kind === 'answered' ? result.answer : null;
  const failed =
    result !== null &&
    failedAsInOutage(result, settlement, job.step) &&
    !gaveUpEarly(job, upstream, settlement, callMs);
  const { outcome } = settlement;
  const row: SettleRow = {
    step: job.step,
    jobId: job.jobId,
    epoch: job.epoch,
    upstream: job.upstream,
    laneId: job.laneId,
    status: answer?.status ?? null,
    sentAfterMs: result !== null && 'sentAfterMs' in result ? result.sentAfterMs : null,
    endedAfterMs,
    timing: timingOf(job, upstream, result, endedAfterMs, settlement.throttle !== null),
    excerpt: response?.missing === 'none' ? null : (answer?.excerpt ?? null),
    truncated: answer?.truncated ?? false,
    sha256: answer?.sha256 ?? null,
    response,
    // A request without an `outcome`, such as a poll, only asks about an earlier call. Its response reports no costs.
    costs: answer === null || outcome === null ? null : costsInAnswer(job.settleFrom, answer),
    quota: null,
    outage: failed ? upstream.outage : null,
    ifRefused: ifRefused(job, upstream, settlement, answer?.status ?? null),
    // No request has left, so the rate limits get its permit back.
    permitUnused: outcome === null && !('verdict' in settlement),
    // The fields of `settlement` are listed one by one, because a spread takes longer than all the rest here.
    next: settlement.next,
    outcome,
    charge: settlement.charge,
    throttle: settlement.throttle,
    rule: settlement.rule,
    retryAfterMs: settlement.retryAfterMs,
    retryAfterCapped: settlement.retryAfterCapped,
    answeredWithoutThrottle: settlement.answeredWithoutThrottle,
    effect: settlement.effect,
    outcomeUnknown: settlement.outcomeUnknown,
    error: settlement.error,
  };
  // A plain success needs no more. The rarer outcomes get all fields of `settlement`.
  if (outcome === 'success' && settlement.operation === undefined) return row;
  const path = answer && heldRedirectPath(answer, settlement, job.step);
  return {
    ...settlement,
    ...row,
    ...(path !== null && { heldRedirect: { path, outage: upstream.outage } }),
    isBoundByAttempts: isBoundByAttempts(job, upstream),
    // Only the upstreams of `sluice run` without a service have this field.
    ...('mayIgnoreKeys' in upstream && { isOfRun: true }),
  };
}

/**
 * The part of a response to store, as the upstream's definition demands. If the response does not end or hold the job, this is at
 * most its start.
 */
export function responseToStore(
  answer: UpstreamAnswer,
  { answers, rules }: Upstream,
  { next, outcome, rule, unmet, code }: Settlement,
  { job, accept }: { readonly job: ClaimedJob; readonly accept: string | undefined },
): ResponseToStore {
  const headers = headersToKeep(answer, answers);
  // A success can be suspect, as with the body `{"ok": false}`. The user is shown that finding.
  const maySuspect = outcome === 'success' && !isCallback(job);
  const unread = maySuspect ? findUnreadSuspect(answer, rules) : null;
  if (answers.keep === 'none') return { contentType: null, headers, suspect: unread, packed: null, missing: 'none' };
  const type = contentTypeOf(answer).slice(0, longestContentType);
  // The whole body is kept if the job ends, or if the body may be read again. A held job's response can be judged by
  // new rules. A response that accepts work for later, such as a 202, is read again if the user corrects the address to
  // poll (`get`).
  const isLast = next.kind === 'done' || next.kind === 'held' || code === 'accepted';
  const isConverted = !isReadAsIs(answer.body, type);
  const body = isLast ? answer.body : upToCharacter(answer.body, excerptBytes);
  return {
    contentType: type === 'application/json' ? null : type,
    headers,
    isConverted,
    message: outcome === 'success' ? null : (unmet ?? messageOfAnswer(answer, rule, outcome)),
    suspect: maySuspect
      ? (unread ?? (rule === null ? findSuspect(answer, accept) : findExemptedSuspect(answer, rules, rule)))
      : null,
    packed: null,
    // run-attempt.ts later compresses this body into `packed`.
    unpacked: fitsExcerpt(body, isConverted) ? undefined : body,
    missing: answer.complete ? null : 'incomplete',
  };
}

/** Longer than any registered media type with its parameters. */
const longestContentType = 255;
