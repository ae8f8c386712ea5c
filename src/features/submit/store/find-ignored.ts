/** Compares each duplicate with its job. Sends at most one statement, and none for a batch without duplicates. */
import type { Queryable } from '../../../db/database.ts';
import { readClock } from '../../../db/read-clock.ts';
import { ignoredFields, placementOf } from '../../../engine/decisions/items/ignored-fields.ts';
import type { SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import type { KeyVerdict } from '../../../engine/decisions/items/verdicts.ts';
import type { IgnoredField } from '../../../engine/model/jobs/placement.ts';

/** The `Placement` of the job in `jobRows`, as JSON; null: its rows are deleted. */
export const placementOfRows = `
  case when job.id is not null then json_build_object(
    'partitionKey', nullif(job.partition_key, ''), 'priority', -job.rank, 'queue', job.queue, 'orderingKey', job.ordering_key,
    'runAtMs', extract(epoch from job.run_at) * 1000, 'expiresAtMs', extract(epoch from job.expires_at) * 1000,
    'retriedAtMs', extract(epoch from job.retried_at) * 1000) end`;

/** The ignored fields of the items that have any, by position. */
export type IgnoredByItem = ReadonlyMap<number, readonly IgnoredField[]>;

/** A job whose rows are deleted cannot be compared. */
export async function findIgnored(
  client: Queryable,
  items: readonly SubmittedItem[],
  verdicts: readonly KeyVerdict[],
): Promise<IgnoredByItem> {
  const ignored = new Map<number, readonly IgnoredField[]>();
  let nowMs: number | undefined;
  for (let at = 0; at < verdicts.length; at++) {
    const decided = verdicts[at]!;
    if (decided.verdict !== 'duplicate') continue;
    const { placement, jobState } =
      'known' in decided
        ? decided.known
        : { placement: placementOf(items[decided.first]!.job!), jobState: 'ready' as const };
    if (placement === null || jobState === null) continue;
    const item = items[at]!.job!;
    // Without a `run_at`, the time does not matter.
    if (item.runAt !== null || placement.runAtMs !== null) nowMs ??= (await readClock(client)) / 1_000;
    const fields = ignoredFields(item, placement, jobState, nowMs ?? 0);
    if (fields.length > 0) ignored.set(at, fields);
  }
  return ignored;
}
