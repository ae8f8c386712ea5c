/**
 * The `warnings` of a response: a key has made a duplicate of an item that its sender probably meant as a new call, or
 * an accepted item can apply a call twice. They follow from the request and from stored rows, so a replay has them too.
 */
import type { ItemVerdict } from '../../engine/decisions/items/submission.ts';

const expiredKey =
  'Some accepted items have the expired key of an earlier job, so their calls are sent again. ' +
  'If you do not want that, cancel the batch. To keep keys longer, raise SLUICE_KEY_RETENTION_DAYS.';

const otherAddress =
  'Some duplicates have succeeded at another base_url, and this batch does not send them. ' +
  'If the present base_url is another system, submit them under new keys. If the API has only moved, do nothing.';

/** @param elsewhere how many duplicates of the batch went elsewhere */
export function addressWarnings(elsewhere: number): string[] {
  return elsewhere === 0 ? [] : [otherAddress];
}

export function keyWarnings(verdicts: readonly ItemVerdict[]): string[] {
  return verdicts.some(({ hasExpiredKey }) => hasExpiredKey) ? [expiredKey] : [];
}

/** The member of a response, which is absent if there are none. */
export function showWarnings(warnings: readonly string[]): { readonly warnings?: string[] } {
  return warnings.length === 0 ? {} : { warnings: [...warnings] };
}
