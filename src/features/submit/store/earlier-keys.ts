/**
 * Recognises what an earlier release has stored. Its fingerprints have rounded numbers, and its keys have `exact_numbers`
 * false. Only items with a number that loses digits as a double need these reads. Index used: idempotency_keys_pkey.
 *
 * Invariant: a rounded fingerprint never matches a key that was stored with exact numbers.
 */

import type { Queryable } from '../../../db/database.ts';
import { keyRow } from '../../../db/key-row.ts';
import { derivedKey } from '../../../engine/decisions/items/idempotency.ts';
import type { ItemVerdict, SubmittedItem } from '../../../engine/decisions/items/submission.ts';

/** Gives each item that an earlier release has accepted its key and fingerprint of that time, so that it is a duplicate. */
export async function withEarlierKeys(
  client: Queryable,
  tenant: string,
  items: readonly SubmittedItem[],
): Promise<readonly SubmittedItem[]> {
  const earlier = items.map(({ job }) => {
    const fingerprint = job?.roundedFingerprint;
    if (fingerprint === undefined) return undefined;
    // No release with rounded numbers has derived a key from a partition key.
    const isPlainlyDerived = job!.keySource === 'derived' && job!.key === derivedKey(job!.fingerprint);
    return { fingerprint, key: isPlainlyDerived ? derivedKey(fingerprint) : job!.key };
  });
  const keys = earlier.flatMap((each) => each?.key ?? []);
  if (keys.length === 0) return items;
  const rows = await client.query<{ key: string; fingerprint: string }>(
    `select k.key, encode(k.fingerprint, 'hex') as fingerprint
       from unnest($2::text[]) u (key) cross join lateral ${keyRow('$1', 'u.key')} k
      where not k.exact_numbers`,
    [tenant, keys],
    'read-earlier-keys',
  );
  const stored = new Map(rows.map(({ key, fingerprint }) => [key, fingerprint]));
  return items.map((item, at) => {
    const then = earlier[at];
    if (then === undefined || stored.get(then.key) !== then.fingerprint) return item;
    return { ...item, key: then.key, job: { ...item.job!, ...then } };
  });
}

/** The indexes of the verdicts whose jobs were stored with exact numbers. */
export async function withExactNumbers(
  client: Queryable,
  tenant: string,
  verdicts: readonly ItemVerdict[],
): Promise<ReadonlySet<number>> {
  if (verdicts.length === 0) return new Set();
  const rows = await client.query<{ index: number }>(
    `select u.index from unnest($2::text[], $3::uuid[], $4::int[]) u (key, job_id, index)
       join lateral ${keyRow('$1', 'u.key')} k on k.job_id = u.job_id
      where k.exact_numbers`,
    [tenant, verdicts.map(({ key }) => key), verdicts.map(({ jobId }) => jobId), verdicts.map(({ index }) => index)],
  );
  return new Set(rows.map(({ index }) => index));
}
