/** Which jobs a retry could apply twice. The command line and the dashboard say so before they send one again. */

/** These reasons hold a job before its call. */
const beforeTheCall = ['unknown_account', 'missing_secret'];

/** @param reason why the job is held */
export function mayHaveTakenEffect(reason: string | null | undefined): boolean {
  return !beforeTheCall.includes(reason ?? '');
}

export const cancelledInDoubtNote =
  'Some cancelled calls may have taken effect, so a retry can apply them twice. Look in the records of the API first.';

export const retryPollsNote =
  'The API has accepted these calls. A retry polls for their results again, and repeats no call.';

interface Selection {
  readonly state?: string;
  readonly reason?: string;
}

/** The warning before a retry of all jobs that a filter selects; undefined: it needs none. */
export function repeatWarning({ state, reason }: Selection): string | undefined {
  if (state === 'cancelled') return cancelledInDoubtNote;
  if (state !== 'held' || !mayHaveTakenEffect(reason)) return undefined;
  return 'Held calls may have taken effect, so a retry can apply them twice. Look in the records of the API first.';
}

/**
 * How many of the jobs that a filter selects are held, and may have taken effect.
 * @param count the dry run of a retry
 */
export async function countInDoubt<F extends Selection>(
  filter: F,
  count: (filter: F) => Promise<number>,
): Promise<number> {
  if ((filter.state ?? 'held') !== 'held' || !mayHaveTakenEffect(filter.reason)) return 0;
  let jobs = await count({ ...filter, state: 'held' });
  for (const reason of filter.reason === undefined ? beforeTheCall : []) {
    if (jobs > 0) jobs -= await count({ ...filter, state: 'held', reason });
  }
  return Math.max(0, jobs);
}
