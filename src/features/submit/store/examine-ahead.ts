/**
 * Examines items with long bodies before their transaction begins. Reading the bodies can take seconds, and must block neither
 * the event loop nor a transaction. If a limit is added in between, the claim estimates its cost (sql/windows/cost.sql). Only if the
 * definitions gave no reason to read the body before, `checkItems` does it on the event loop.
 */

import type { Database } from '../../../db/database.ts';
import { examineBody, readsBody } from '../../../engine/decisions/items/examine-body.ts';
import type { SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import { findOrMakeLaneGroups, groupName, type LaneGroup } from '../../../engine/io/definitions/lane-groups.ts';
import { LongWork } from '../../../system/clock.ts';
import { rulesOfItems } from './check-items.ts';

/** The length of all bodies together that `checkItems` reads in 25 ms at most. */
const maxAtOnce = 128 * 1024;

export async function examineAhead(
  database: Database,
  tenant: string,
  items: readonly SubmittedItem[],
): Promise<readonly SubmittedItem[]> {
  if (items.reduce((sum, { job }) => sum + (job?.body?.length ?? 0), 0) <= maxAtOnce) return items;
  const keys = new Map(
    items.flatMap(({ job }) =>
      job === null ? [] : [[groupName(job), { queue: job.queue, upstream: job.upstream }] as const],
    ),
  );
  const groups = await findOrMakeLaneGroups(database, [...keys.values()]);
  const byName = new Map(groups.map((group) => [groupName(group), group]));
  const groupOf = items.map(({ job }) => (job === null ? undefined : byName.get(groupName(job))));
  const rulesOf = new Map<SubmittedItem, LaneGroup>();
  for (const [at, rules] of (await rulesOfItems(database, tenant, items, groupOf)).entries()) {
    if (rules !== undefined && readsBody(items[at]!.job!, rules)) rulesOf.set(items[at]!, rules);
  }
  if (rulesOf.size === 0) return items;
  return new LongWork().map(items, async (item) => {
    const rules = rulesOf.get(item);
    if (rules === undefined) return item;
    return { ...item, examined: await (item.examineInThread?.(rules) ?? examineBody(item.job!, rules)) };
  });
}
