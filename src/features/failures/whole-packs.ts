/**
 * Finds the held packs that can still go again under their own idempotency key. A part of such a pack would get a new
 * key, and the API could apply it twice. So a person may retry only the whole pack.
 */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { proveRepeats } from '../../engine/io/jobs/repeats.ts';
import { idsOf } from '../actions/act-on-jobs.ts';

/** Returns the ids of these jobs' packs. A pack whose error the API has stored is left out, because its repeat cannot succeed. */
export async function findWholePacks(database: Database, jobIds: readonly string[]): Promise<string[]> {
  if (jobIds.length === 0) return [];
  const oneOfEach = await database.query<{ id: string }>(
    `select x.id
       from (select distinct on (j.sealed_pack) j.id, j.sealed_pack from sluice.jobs j
              where j.id = any ($1::uuid[]) and j.sealed_pack is not null offset 0) x
      where (select cardinality(p.job_ids) > 1 from sluice.packs p where p.id = x.sealed_pack)
        and ${fn}.is_pack_held_whole(x.id) and not ${fn}.has_stored_error(x.id)`,
    [jobIds],
  );
  const proofs = await proveRepeats(database, idsOf(oneOfEach));
  return [...proofs.values()].flatMap((proof) => (proof.is === 'same_pack' ? proof.packId : []));
}
