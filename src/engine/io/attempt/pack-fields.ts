/**
 * Breaks the seal of a pack whose credentials would change its bytes. A sealed pack must repeat the same bytes under
 * the same idempotency key. But credentials of the type `body` are part of those bytes, and an API may take a repeat
 * with a new token for a new request.
 *
 * The claim cannot see this change, because a value is encrypted or comes from the environment. So the worker stores a
 * keyed hash of the body before the first call, and compares it before each repeat.
 */
import type { Database } from '../../../db/database.ts';
import type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
import type { JobAt } from '../../model/jobs/job.ts';
import type { RunAttemptDependencies } from './run-attempt.ts';

const recordText = 'update sluice.packs set body_hash = $2 where id = $1';
/** No entry of `packs` has this hash, so the next claim breaks the seal (sql/claim/7-take/sealed-packs.sql). */
const breakText = `update sluice.packs set entry_hash = '00000000-0000-0000-0000-000000000000'
                    where id = $1 and body_hash is distinct from $2 returning id`;

/** Returns whether the pack may leave. Otherwise, its jobs return to their queue. Never throws. */
export async function admitPack(
  { database, vault, logger }: RunAttemptDependencies & { readonly database: Database },
  { pack, upstream }: JobAt<'pack'>,
  { hasFields, body }: OutboundRequest,
): Promise<boolean> {
  if (!hasFields && !pack.isSealed) return true;
  const hash = hasFields ? vault?.fingerprint(String(body), { upstream, partitionKey: '' }) : null;
  try {
    const broken = await database.query(pack.isSealed ? breakText : recordText, [pack.id, hash]);
    return broken.length === 0;
  } catch (err) {
    logger.warn({ err, pack_id: pack.id }, 'the body of a pack could not be recorded; its jobs return to their queue');
    return false;
  }
}
