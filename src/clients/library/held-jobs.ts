/** Which jobs a retry could apply twice. The command line and the dashboard say so before they send one again. */
import { holdsBeforeCall } from '../../system/job-values.ts';
import type { BatchRetried } from './generated/api-types.ts';

interface Held {
  readonly reason?: string | null | undefined;
  readonly in_doubt?: boolean | undefined;
}

/** A job that is held before its call keeps the doubt about its earlier calls. */
export function mayHaveTakenEffect({ reason, in_doubt }: Held): boolean {
  return in_doubt === true || !holdsBeforeCall.includes(reason ?? '');
}

const checkFirst = 'Check that at the API first.';

export const cancelledInDoubtNote = `Some cancelled calls may have taken effect, so a retry can apply them twice. ${checkFirst}`;

export const inDoubtNote = `A call that is in doubt may have taken effect, so a retry can apply it twice. ${checkFirst}`;

export const retryPollsNote =
  'The API has accepted these calls. A retry polls for their results again, and repeats no call.';

/** What the response to a retry of many jobs says about jobs in doubt, and about jobs that it skips. Empty: nothing. */
export function doubtNotes({ in_doubt = 0, warnings = [] }: Pick<BatchRetried, 'in_doubt' | 'warnings'>): string[] {
  return in_doubt === 0 ? warnings : [`In doubt: ${in_doubt}. ${warnings.join(' ')}`];
}

interface Selection {
  readonly state?: string;
  readonly reason?: string;
  readonly in_doubt?: boolean | string;
  readonly pack_id?: string;
}

/** The warning before a retry of all jobs that a filter selects; undefined: it needs none. */
export function repeatWarning({ state, reason, in_doubt, pack_id }: Selection): string | undefined {
  if (String(in_doubt) === 'false') return undefined;
  if (state !== 'held') return (in_doubt ?? pack_id) === undefined ? undefined : inDoubtNote;
  if (!mayHaveTakenEffect({ reason })) return inDoubtNote;
  return `Held calls may have taken effect, so a retry can apply them twice. ${checkFirst}`;
}

/**
 * How many of the jobs that a retry with this filter sends are held, and may have taken effect.
 * @param count the dry run of a retry
 */
export async function countInDoubt<F extends Selection>(
  filter: F,
  count: (filter: F) => Promise<number>,
): Promise<number> {
  if ((filter.state ?? 'held') !== 'held' || filter.in_doubt === false) return 0;
  // The retry skips them unless the filter names them.
  if ((filter.state ?? filter.in_doubt ?? filter.pack_id) === undefined) return 0;
  let jobs = await count({ ...filter, state: 'held' });
  for (const reason of filter.in_doubt === undefined ? holdsBeforeCall : []) {
    const isSelected = (filter.reason ?? reason) === reason;
    if (isSelected && jobs > 0) jobs -= await count({ ...filter, state: 'held', reason, in_doubt: false });
  }
  return Math.max(0, jobs);
}
