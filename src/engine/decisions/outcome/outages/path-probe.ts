/**
 * While an API is down, Sluice tests now and then whether it is back. If the upstream has an `outage.probe_path` such
 * as `/health`, that probe is a GET of the path, so that no job's call is risked. This file reads the result: a 5xx, a 408 or
 * no response is `failed`, a 429 is `throttled`, and a 200 or even a 404 is `passed`.
 *
 * The GET borrows the lease of a waiting job, and its room in the rate limits. That job spends nothing, records no
 * attempt, and returns to its position in the queue.
 */
import { isServerFailure } from '../../../../system/job-values.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import { isWithdrawn } from '../../../model/jobs/outcome.ts';
import { throttleOf } from '../decide-answer.ts';
import { readAnswer } from '../meaning.ts';
import { type SettleContext, type SettledCall, type SettledJob, type Settlement, spendNothing } from '../settlement.ts';
import type { ProbeResult } from '../step-result.ts';
import { lacksResponse } from './outage.ts';

export function decidePathProbe(
  job: SettledJob,
  upstream: Upstream,
  result: SettledCall,
  { nowWallMs }: SettleContext,
): Settlement & ProbeResult {
  const returned = spendNothing(job, null);
  if (result.kind !== 'lease_expired' && isWithdrawn(result)) return returned;
  if (result.kind !== 'answered') {
    // If Sluice cannot even build the GET, as without a secret, the probe passes. A job's own call then shows the
    // error.
    return { ...returned, verdict: result.kind !== 'not_sent' || lacksResponse(result) ? 'failed' : 'passed' };
  }
  const { meaning, status, retryAfter } = readAnswer(result.answer, upstream, nowWallMs);
  if (meaning === 'throttle') return { ...returned, verdict: 'throttled', throttle: throttleOf(retryAfter, upstream) };
  return { ...returned, verdict: meaning === 'unavailable' || isServerFailure(status) ? 'failed' : 'passed' };
}
