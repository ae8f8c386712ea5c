/**
 * Is the job or the API to blame for a failure or a 429? Suppose that job A gets a 500, job B is sent later and
 * succeeds, and A gets a 500 again. The API works, so A is *to blame*, and its failure is no sign of an outage. A 429
 * needs more evidence (`isOwnThrottle`), and `stop.ts` has the rule for a 401.
 *
 * A *refusal* is any such failure, 429 or 401. The evidence is kept in the row of the target. A healthy target has no
 * row, so no success is stored. Instead, `memory.unproven` has the times of the first and the last refusal that no
 * success has followed yet. A's first 500 sets it, and B's success clears it. So at A's second 500, its first lies
 * outside these times, which shows that a success came in between.
 *
 * The first four functions decide the blame, the `note…` functions record the evidence, and the rest classify a call.
 */
import { isGatewayTimeout } from '../../../system/job-values.ts';
import type { SettleRow } from '../outcome/settle-row.ts';
import { questionOf } from '../outcome/step-result.ts';
import { isLearned, type Pace } from './pace/pace-state.ts';
import type { Blame, Call, Refusal, RefusalKind, Target } from './state.ts';

/** How long after the start of a successful call the API surely worked. Most calls take less time. */
export const surelyWorkedMs = 250;

/**
 * Whether another call has succeeded since the job's first refusal of this kind.
 * @param unprovenFromMs the time of the first refusal that no success has followed; undefined: there is none
 */
function isToBlame({ firstRefusals }: Call, kind: RefusalKind, unprovenFromMs: number | undefined): boolean {
  const first = firstRefusals?.[kind];
  return first !== undefined && refusedMs(kind, first) < (unprovenFromMs ?? Infinity);
}

/**
 * Whether the job itself causes its 429s. A second 429 after another job's success is not enough. If ten jobs were
 * throttled and a quota admits five at a time, five good jobs are throttled again. But then the other five succeed. So
 * since this job's last 429, some job must have succeeded, and no throttled job may have.
 */
export function isOwnThrottle({ memory }: Target, call: Call): boolean {
  // A probe is a request that only tests the API, so it says nothing about a job.
  if (call.row.step === 'probe' || !isToBlame(call, 'throttle', memory.unproven?.[0])) return false;
  const { lastEndedMs } = call.firstRefusals!.throttle!;
  // `throttledMs` is the first 429 since the last success, and `recoveredMs` the last success of a throttled job. The
  // 0.01 ms allow for the database's rounding.
  return lastEndedMs < (memory.throttledMs ?? Infinity) && lastEndedMs - 0.01 > (memory.recoveredMs ?? 0);
}

/**
 * Whether the job causes this refusal, so that it must not slow the other calls (`pace`). A rate limiter that answers
 * 503 can refuse a good job twice while Sluice searches for its rate. So a job is to blame from its third 503 on,
 * unless a known limiter has also refused one of the last three calls.
 */
export function isOwnRefusal(target: Target, call: Call, pace: Pace): boolean {
  if (call.row.throttle !== null) return isOwnThrottle(target, call);
  // Earlier refusals have left a trace: a lowered rate, a time with only 503s, or refusals that no lower rate prevents.
  const knowsLimiter = isLearned(pace.state) || pace.lastDownForS > 0 || pace.noise !== null;
  return call.spent >= 2 && (!knowsLimiter || pace.acceptedInRow >= 3);
}

/**
 * The blame is `sure` if another call has succeeded since the job first failed. But no call follows the last jobs of a
 * batch. Their blame is `likely` if the API has worked since they were submitted, and if a job can cause the failure,
 * as with a 500.
 */
export function blameForFailure({ memory }: Target, call: Call): Blame {
  if (isToBlame(call, 'failure', memory.unproven?.[0])) return 'sure';
  const { row, lane, nowMs, createdMs, jobId } = call;
  // The last accepted call is later than the job's submission. Or another worker has seen that at an earlier failure.
  const hasWorked =
    nowMs - (row.acceptedAgoMs ?? Infinity) > (createdMs ?? Infinity) ||
    memory.failures?.some((each) => each.jobId === jobId && each.blame === 'likely');
  return hasWorked && !findsApiDown(refusalOf(call)) && !lane.isFifo ? 'likely' : 'none';
}

/** Records a 429 that pauses the calls to the target. `isOwn`: the job is to blame for it. */
export function noteThrottle(target: Target, call: Call, isOwn: boolean): void {
  target.memory.throttledMs = Math.min(target.memory.throttledMs ?? Infinity, refusalOf(call).endedMs - 0.01);
  if (!isOwn) noteRefusal(target, call, 'throttle');
}

export function noteRefusal({ memory }: Target, call: Call, kind: RefusalKind): void {
  const atMs = refusedMs(kind, refusalOf(call));
  const [firstMs, lastMs] = memory.unproven ?? [atMs, atMs];
  // The database rounds an attempt's times to microseconds. Here and elsewhere, a margin of 0.01 ms keeps comparisons
  // with them right.
  memory.unproven = [Math.min(firstMs, atMs - 0.01), Math.max(lastMs, atMs)];
}

export function noteSuccess({ memory, ramp }: Target, { admittedMs, nowMs, throttles }: Call): void {
  memory.throttledMs = undefined;
  // `recoveredMs` is when a throttled job last succeeded. Throttled jobs keep their position in the queue. So once
  // calls run at full rate again (no `ramp`), the success of any other job shows that they have had their turn.
  if (throttles > 0) memory.recoveredMs = nowMs;
  else if (ramp === null) memory.recoveredMs = undefined;
  if (memory.unproven === undefined) return;
  // The success follows only the refusals from before its call was claimed.
  const [firstMs, lastMs] = memory.unproven;
  memory.unproven = admittedMs >= lastMs ? undefined : [Math.max(firstMs, admittedMs + 0.01), lastMs];
}

export function refusalOf({ calls, admittedMs, row }: Call): Refusal {
  const endedMs = admittedMs + (row.endedAfterMs ?? 0);
  // A response that means `unavailable` counts as no connection.
  const isAnswer = row.code !== 'unavailable';
  return {
    number: calls + 1,
    status: isAnswer ? row.status : null,
    wasSent: isAnswer && row.sentAfterMs !== null,
    admittedMs,
    endedMs,
    lastEndedMs: endedMs,
  };
}

/** A job can cause a 500 or a timeout, but hardly one of these. */
export function isUnavailable(refusal: Pick<Refusal, 'status' | 'wasSent'>): boolean {
  return findsApiDown(refusal) || isGatewayTimeout(refusal.status);
}

/** A 502, 503 or no connection. A gateway's timeout may be a job that takes too long. */
export function findsApiDown({ status, wasSent }: Pick<Refusal, 'status' | 'wasSent'>): boolean {
  return status === null ? !wasSent : status === 502 || status === 503;
}

/** null: the call was not refused. */
export function refusalKindOf(row: SettleRow): RefusalKind | null {
  const { throttle, outage, next, outcome, charge } = row;
  // A gateway's error with Retry-After can leave its job held for a person. It then counts as a failure, towards an
  // outage. As a throttle, it would let another job go after each wait, and that job would be held too.
  if (throttle !== null) return next.kind === 'held' && outage !== null ? 'failure' : 'throttle';
  if (next.kind === 'stopped' || (outcome === 'rejected' && charge === 'none')) return 'stop';
  if (questionOf(row)?.reception === 'refused') return 'stop';
  return outage === null ? null : 'failure';
}

export function isSuccess(row: SettleRow): boolean {
  const question = questionOf(row);
  return question === null ? row.outcome === 'success' : question.reception === 'answered';
}

/**
 * The time after which a successful call counts as later than this refusal. In a small batch, all calls start together,
 * and none starts after a failure has ended. So a failure is dated back to its claim, and 250 ms further if the job may
 * have caused it.
 */
function refusedMs(kind: RefusalKind, refusal: Refusal): number {
  if (kind !== 'failure') return refusal.endedMs;
  return refusal.admittedMs - (isUnavailable(refusal) ? 0 : surelyWorkedMs);
}
