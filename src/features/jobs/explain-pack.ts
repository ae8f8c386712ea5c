/** Says in words what its pack means for a job that has not ended: a seal, a split, or a doubt that holds it. The advice has its step. Pure. */

import { fateOf } from '../../engine/decisions/packs/table.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { isGatewayTimeout } from '../../system/job-values.ts';

/** The pack in which the job is sealed, or else that of its last call. */
export interface PackFacts {
  readonly id: string;
  readonly size: number;
  /** After a split, the most jobs in its next pack. */
  readonly cap: number | null;
  readonly isSealed: boolean;
  /** The last response had an element for the job … */
  readonly hasElement: boolean;
  /** … or its lists gave no result for the job. */
  readonly isUnlisted: boolean;
  /** Of the last response. */
  readonly status: number | null;
  readonly splitOn: readonly number[];
  /** A call before the last one may have applied the job. */
  readonly hasEarlierDoubt: boolean;
}

/** null: no pack affects the job. */
export function explainPack(state: JobState, reason: string | null, pack: PackFacts | null = null): string | null {
  if (pack === null || reason === 'following') return null;
  if (state === 'held') return reason === 'outcome_unknown' ? `${whyHeld(pack)}${cureFor(pack)}` : null;
  if (state !== 'ready' && state !== 'scheduled' && state !== 'running') return null;
  if (pack.isSealed) {
    return `The job is sealed in a pack of ${jobs(pack.size)}, which the API may have applied. Sluice repeats that pack only as it was, with the same key and bytes. If you cancel one of its jobs or change its entry in packs, the jobs that are not repeatable are looked up or held.`;
  }
  if (pack.cap === null) return null;
  return `The API has refused its pack as a whole, or gave no results for it. So the pack was split, and the job goes in a pack of at most ${jobs(pack.cap)}.`;
}

function whyHeld({ size, hasElement, isUnlisted }: PackFacts): string {
  if (hasElement) return 'The job is held because of its own result in the response to its pack.';
  return isUnlisted
    ? `The job is held because the response to its pack of ${jobs(size)} had no clear result for it.`
    : `The job is held because the API may have applied its pack of ${jobs(size)}, and Sluice does not repeat that pack by itself.`;
}

/** What would keep later packs from this hold. A job that is in doubt after a refusal has the cap 1. */
function cureFor({ size, cap, status, splitOn, hasElement, hasEarlierDoubt }: PackFacts): string {
  if (size === 1 || hasElement) return '';
  if (status === null || isGatewayTimeout(status))
    return ' If a pack of this size always takes too long, raise timeout_ms, or lower max_items for later packs.';
  if (hasEarlierDoubt) return ' If the pack fails each time, one job may be the cause.';
  if (cap !== 1 || status < 300) return '';
  const fate = fateOf({ meaning: 'fail', status, rule: null }, { isRepeatable: false, isSealed: false, splitOn });
  const split = ` If the API applies nothing when it answers ${status}, add ${status} to split_on in the entry of packs.`;
  return `${fate === 'refused_in_doubt' ? split : ''} If a ${status} has a result for each job, decide these jobs first. For later packs, then name it in statuses, beside the 2xx that the API uses.`;
}

function jobs(count: number): string {
  return `${count} ${count === 1 ? 'job' : 'jobs'}`;
}
