/** Reads the details for the verdicts of duplicates and conflicts. A batch of new items sends none of these statements. */

import type { Queryable } from '../../../db/database.ts';
import type { SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import { findConflictsInDoubt } from './conflicts.ts';
import { findIgnored, type IgnoredByItem } from './find-ignored.ts';
import { withNamedJobs } from './named-jobs.ts';
import type { TakenKeys } from './take-keys.ts';

export interface DecidedKeys extends TakenKeys {
  /** The fields in which a duplicate differs from its job, such as its priority. */
  readonly ignored: IgnoredByItem;
  /** The ids of the jobs that conflict with an item, and whose call may have taken effect. */
  readonly inDoubt: ReadonlySet<string>;
}

/** Also decides the items with `duplicate_of`, which name their job by its id. */
export async function describeKnownKeys(
  client: Queryable,
  tenant: string,
  items: readonly SubmittedItem[],
  keys: TakenKeys,
): Promise<DecidedKeys> {
  const verdicts = await withNamedJobs(client, tenant, items, keys.verdicts);
  const inDoubt = await findConflictsInDoubt(client, verdicts);
  const ignored = await findIgnored(client, items, verdicts);
  return { ...keys, verdicts, inDoubt, ignored };
}
