/** Finds the jobs whose retry could make the API act twice, such as a timed-out POST without an idempotency key. */
import { holdsAlone, type Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { proveRepeats } from '../../engine/io/jobs/repeats.ts';
import type { Selection } from './retry-action.ts';

const chunkSize = 2_000;

export function findUnproven({ database, filter }: Selection, jobIds: readonly string[]): Promise<string[]> {
  // `same_pack` needs the whole bulk call again. If one job is missing, the claim holds the others (retry-jobs.ts).
  const isOfRequestedPack = (proof?: Proof) => proof?.is === 'same_pack' && proof.packId === filter.packId;
  return inChunks(jobIds, async (ids) => {
    const proofs = await proveRepeats(database, ids);
    return ids.filter((id) => !holdsAlone(proofs.get(id)) && !isOfRequestedPack(proofs.get(id)));
  });
}

export async function inChunks<T>(ids: readonly string[], read: (ids: string[]) => Promise<T[]>): Promise<T[]> {
  const found: T[] = [];
  for (let at = 0; at < ids.length; at += chunkSize) found.push(...(await read(ids.slice(at, at + chunkSize))));
  return found;
}
