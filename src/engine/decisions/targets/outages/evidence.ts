/**
 * Keeps the list of failures from which `outage.ts` recognises an outage. If the jobs A, B and C each get a 502, the
 * list has three entries. Another 502 for A replaces A's entry, so one bad job never looks like an outage. A success
 * removes the failures that came before it.
 *
 * Jobs with the same ordering key count as one *record*, and usually share one entry. Each entry also says whether the
 * job itself is to blame (`../blame.ts`), and which attempts it gets back if an outage begins.
 */
import { countsAsQuestion } from '../../outcome/step-result.ts';
import { blameForFailure, findsApiDown, refusalOf } from '../blame.ts';
import { type Call, type Failure, recordOf, startOf, type Target } from '../state.ts';
import { isOnlyCall, spendsInOutage } from './excuse.ts';

export interface Evidence {
  readonly failures: readonly Failure[];
  /** The last job that failed. */
  readonly lastJobId: string | null;
  /**
   * An outage is only suspected if all its failed jobs are probably bad. This is when that began. The time is kept
   * after the outage, so that the same jobs do not begin another.
   */
  readonly suspectedSinceMs: number | undefined;
}

export function failureOf(target: Target, call: Call): Failure {
  const blame = blameForFailure(target, call);
  const { memory } = target;
  const { jobId, laneId, lane, nowMs, row } = call;
  const first = call.firstRefusals?.failure ?? refusalOf(call);
  // A job that is to blame gets back only what it has spent since the last success.
  const firstSinceSuccess = memory.failures?.find((each) => each.jobId === jobId)?.firstCall ?? call.calls + 1;
  const refundsFrom = blame === 'sure' ? firstSinceSuccess : first.number;
  const getsRefund = !isOnlyCall(call) && !spendsInOutage(target, call);
  const { next, isOfRun } = row;
  return {
    jobId,
    record: recordOf(call),
    laneId,
    scope: lane.scope,
    firstCall: getsRefund ? refundsFrom : null,
    firstMs: first.admittedMs,
    lastMs: nowMs,
    hasEnded: next.kind === 'done' || (next.kind === 'scheduled' && next.isOvertime === true),
    foundApiDown: findsApiDown(refusalOf(call)),
    isHeld: next.kind === 'held' && isOfRun !== true,
    blame,
  };
}

/**
 * Adds a failure, which replaces the earlier entry of its job or record. The entry of another job of the record stays
 * if that job has spent all its attempts, and both jobs have found the API down.
 */
export function withFailure({ failures, suspectedSinceMs }: Evidence, { row }: Call, own: Failure): Evidence {
  const isOther = ({ jobId, record, hasEnded, foundApiDown }: Failure): boolean =>
    jobId !== own.jobId && (record !== own.record || (hasEnded && foundApiDown === true && own.foundApiDown === true));
  // Jobs without blame are the evidence for a real outage, so they are forgotten last.
  const others = failures.filter(isOther).sort((a, b) => Number(b.blame === 'sure') - Number(a.blame === 'sure'));
  const isOfLookups = countsAsQuestion(row) && !haveCallsFailed(failures);
  const kept = [...others.slice(-row.outage!.failures), isOfLookups ? { ...own, isOfLookups } : own];
  return { failures: kept, lastJobId: own.jobId, suspectedSinceMs };
}

/**
 * Removes the failures from before `workedMs`, when the API is known to have worked. If a job has used up its attempts,
 * only a call that started later removes its entry. Otherwise, the same outage could fail a second job.
 */
export function withoutFailuresBefore(before: Evidence, success: Call, workedMs: number): Evidence {
  const isLater = ({ lastMs, hasEnded, firstCall }: Failure): boolean =>
    lastMs > (hasEnded && firstCall !== null ? startOf(success) : workedMs);
  const failures = before.failures.filter(isLater).map((each) => ({ ...each, isHeld: false }));
  return { failures, lastJobId: failures.at(-1)?.jobId ?? null, suspectedSinceMs: before.suspectedSinceMs };
}

/** The failures that speak for an outage, because their jobs are not surely to blame. */
export function witnessesOf(failures: readonly Failure[]): Failure[] {
  return failures.filter(({ blame }) => blame !== 'sure');
}

/**
 * Whether jobs' own calls have failed, and not only their lookups. An API can answer searches while its writes fail, so
 * only the success of a call then ends the failures.
 */
export function haveCallsFailed(failures: readonly Failure[] = []): boolean {
  return failures.some(({ isOfLookups }) => !isOfLookups);
}
