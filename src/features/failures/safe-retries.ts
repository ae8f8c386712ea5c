/**
 * The filter `safe_to_retry` of a bulk retry. Suppose that two jobs of one ordering key have failed: a POST timed out,
 * and the next job got a 422. The POST may have taken effect, so its repeat is *unproven*, and the filter leaves it
 * out. The second job is safe to repeat, but would overtake the POST. It is *out of order*, and counts as skipped.
 */
import { type ActionResult, idsOf } from '../actions/act-on-jobs.ts';
import type { Narrow } from './retry-action.ts';
import { OrderCheck, type Retry } from './retry-order.ts';
import { warnOfUnsafe } from './retry-warnings.ts';
import { findUnproven } from './unproven-repeats.ts';

/** @param run retries the failures page by page, and passes each page through the given filter first */
export async function retrySafely(retry: Retry, run: (filter: Narrow) => Promise<ActionResult>): Promise<ActionResult> {
  const orderCheck = new OrderCheck(retry);
  let firstUnproven: string | undefined;
  const keepSafeJobs: Narrow = async (page) => {
    const jobs = await retry.keepRequestedGroup(page);
    const unproven = new Set(await findUnproven(retry, idsOf(jobs)));
    firstUnproven ??= [...unproven][0];
    const proven = jobs.filter(({ id }) => !unproven.has(id));
    await orderCheck.checkPage(idsOf(proven), [...unproven]);
    return proven.filter(({ id }) => !orderCheck.outOfOrder.has(id));
  };

  const result = await run(keepSafeJobs);
  const [firstObstacle] = orderCheck.outOfOrder.values();
  const warnings = { ...result.warnings, ...warnOfUnsafe(firstUnproven, firstObstacle) };
  return { ...result, skipped: result.skipped + orderCheck.outOfOrder.size, warnings };
}
