/** Tells a batch that is only one call from other batches. */
import type { BatchProgress } from '../../library/generated/api-types.ts';

/** The page of such a batch is the page of its job. A table, a stop and a suspect success need the buttons of a batch. */
export function isSingleCall({ counts, name, status, held_by, suspects }: BatchProgress): boolean {
  const hasOneJob = counts.total === 1 && counts.accepted === 1 && status !== 'incomplete';
  return hasOneJob && name === null && held_by === null && suspects === 0;
}
