/** Finds accepted items whose key has expired while its job is still kept. A sample is enough for one warning. */
import type { Queryable } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { ItemVerdict } from '../../../engine/decisions/items/submission.ts';

/** Each key costs one probe of an index. */
const sampleSize = 8;

export type SampledItem = Pick<ItemVerdict, 'verdict' | 'index' | 'key' | 'jobId'>;

/** Accepted items of one batch or chunk, evenly spread from the first to the last. A single event pays no probe. */
export function sampleAccepted(items: readonly SampledItem[]): SampledItem[] {
  if (items.length === 1 && items[0]!.index === 0) return [];
  const accepted = items.filter(({ verdict }) => verdict === 'accepted');
  if (accepted.length <= sampleSize) return accepted;
  const step = (accepted.length - 1) / (sampleSize - 1);
  return Array.from({ length: sampleSize }, (_, nth) => accepted[Math.round(nth * step)]!);
}

/** The last two arguments of `fn.keys_of_kept_jobs`. With nulls, PostgreSQL does not call it. */
export function toSampleValues(sample: readonly SampledItem[]): unknown[] {
  return sample.length === 0 ? [null, null] : [sample.map(({ key }) => key), sample.map(({ jobId }) => jobId)];
}

export function withExpiredKeys<T extends ItemVerdict>(verdicts: T[], keys: readonly string[] | null): T[] {
  if (keys === null || keys.length === 0) return verdicts;
  const expired = new Set<string | null>(keys);
  return verdicts.map((item) =>
    item.verdict === 'accepted' && expired.has(item.key) ? { ...item, hasExpiredKey: true } : item,
  );
}

/** For a dry run or a replay. An intake asks in the statement that inserts its rows. */
export async function markExpiredKeys<T extends ItemVerdict>(
  client: Queryable,
  tenant: string,
  verdicts: T[],
): Promise<T[]> {
  const sample = sampleAccepted(verdicts);
  if (sample.length === 0) return verdicts;
  const keys = await selectValue<string[]>(client, `${fn}.keys_of_kept_jobs($1, $2::text[], $3::uuid[])`, [
    tenant,
    ...toSampleValues(sample),
  ]);
  return withExpiredKeys(verdicts, keys);
}
