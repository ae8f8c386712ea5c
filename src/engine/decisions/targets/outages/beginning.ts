/**
 * Decides whether the failures since an API's last success are enough to begin an outage, which pauses its calls. By
 * default, ten different jobs must fail within 30 s. `begins` also has the cases in which ten would come too late. For
 * example, each POST without an idempotency key that gets a 502 is held for a person, so three of them are enough.
 *
 * Failures are counted by record (evidence.ts): for each target, and again for its host.
 */
import { usualOutageFailures } from '../../../model/definitions/definitions.ts';
import { isUnavailable, refusalOf } from '../blame.ts';
import type { Call, Failure, Target } from '../state.ts';

/** Each held job is work for a person, so few of them begin an outage, however far apart they are. */
export const heldInRow = 3;
/**
 * Two jobs whose first failures lie further apart than this did not fail together. A job that has been failing this
 * long has met more than a brief fault.
 */
const apartMs = 900;

/** @param failures they include `own` */
export function begins(kind: Target['kind'], failures: readonly Failure[], call: Call, own: Failure): boolean {
  const { failures: enough, within_s } = call.row.outage!;
  const isHost = kind === 'host';
  // One target's failures never close its host.
  const areEnough = (some: readonly Failure[], count: number): boolean =>
    some.length >= count && (!isHost || some.some(({ scope }) => scope !== own.scope));

  // The plain case: ten records fail within `within_s`.
  const recent = failures.filter(({ lastMs }) => lastMs > call.nowMs - within_s * 1000);
  if (areEnough(recent, enough)) return true;
  // At an API without idempotency keys, three POSTs get a 502, and each is held.
  if (own.isHeld && areEnough(heldOf(failures, call), heldInRow)) return true;
  // This job seems to be bad, because it failed again after another job's success. But the API may have been back only
  // for a moment, so ten failures in a row still begin an outage.
  if (own.blame === 'sure') return !isHost && failures.length >= enough;
  // If calls are rare, a job can spend its last attempt before ten have failed. An outage would give its attempts back,
  // so less evidence is enough then.
  if (!own.hasEnded) return false;
  const others = failures.filter(({ jobId, blame }) => jobId !== own.jobId && blame !== 'sure');
  return isHost ? savesJobAtHost(others, own) : savesJob(others, call, own);
}

/**
 * The failures whose jobs are held. If the user has changed `outage.failures`, only that number counts, so the list is
 * empty.
 */
export function heldOf(failures: readonly Failure[], { row }: Call): Failure[] {
  return row.outage!.failures === usualOutageFailures ? failures.filter(({ isHeld }) => isHeld) : [];
}

/**
 * Whether an outage begins in order to save a job that has spent its last attempt. The job must have been failing for a
 * while, with another job waiting that can test the API. Or another job must have failed too. Jobs that all fail within
 * a second may simply be bad, so they are not enough.
 */
function savesJob(others: readonly Failure[], call: Call, own: Failure): boolean {
  const hasOtherJobs = (call.row.jobRows?.length ?? 1) > 1;
  const hasWaitingJob =
    (call.lane.hasUncalled && !call.lane.isFifo) || (own.foundApiDown && (call.hasJobBehind || hasOtherJobs));
  if (isLasting(own) && hasWaitingJob) return true;
  const areDown = isLasting(own) && isUnavailable(refusalOf(call));
  return others.some((other) => areDown || areApart(other, own));
}

/** At a host, this job and one of another target must both have found the API down. */
function savesJobAtHost(others: readonly Failure[], own: Failure): boolean {
  const down = others.filter(({ scope, foundApiDown }) => scope !== own.scope && foundApiDown);
  return own.foundApiDown === true && down.some((other) => isLasting(own) || areApart(other, own));
}

function isLasting({ firstMs, lastMs }: Failure): boolean {
  return lastMs - firstMs >= apartMs;
}

function areApart({ firstMs, lastMs, hasEnded }: Failure, own: Failure): boolean {
  return Math.abs(firstMs - own.firstMs) > apartMs || (hasEnded && lastMs <= own.firstMs);
}
