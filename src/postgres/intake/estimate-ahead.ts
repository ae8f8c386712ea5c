/**
 * Estimates the costs of items with long bodies before their transaction begins. Reading the bodies can take seconds, and must
 * block neither the event loop nor a transaction. If a limit is added in between, the claim estimates its cost (sql/cost.sql).
 * Only if it is the first such limit of the item, `checkItems` does it on the event loop.
 */
import { costsOf } from '../../domain/submission/estimate-cost.ts';
import type { SubmittedItem } from '../../domain/submission/submission.ts';
import { LongWork } from '../../system/clock.ts';
import type { Database } from '../connection/database.ts';
import { findOrMakeLaneGroups } from '../definitions/lane-groups.ts';
import { groupName } from './check-items.ts';

/** The length of all bodies together that `checkItems` reads in 25 ms at most. */
const mostAtOnce = 128 * 1024;

export async function estimateAhead(
  database: Database,
  items: readonly SubmittedItem[],
): Promise<readonly SubmittedItem[]> {
  if (items.reduce((sum, { job }) => sum + (job?.body?.length ?? 0), 0) <= mostAtOnce) return items;
  const keys = new Map(items.flatMap(({ job }) => (job === null ? [] : [[groupName(job), job] as const])));
  const groups = await findOrMakeLaneGroups(database, [...keys.values()]);
  const estimating = groups.filter(({ limits }) => limits.some(({ cost_from }) => cost_from));
  if (estimating.length === 0) return items;
  const limitsOf = new Map(estimating.map((group) => [groupName(group), group.limits]));
  return new LongWork().map(items, async (item) => {
    const { job, costsInThread } = item;
    const limits = job && limitsOf.get(groupName(job));
    if (!limits) return item;
    return { ...item, estimatedCosts: await (costsInThread?.(limits) ?? costsOf(job, limits)) };
  });
}
