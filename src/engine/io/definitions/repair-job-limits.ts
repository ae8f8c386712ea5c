/**
 * A replica of 0.1.0 changes or deletes a rate limit without its job limit (sql/definitions/job-limits.sql), and leaves the column
 * `live_reserve` as it is. This file derives such job limits again. A job limit that is current was written after its parent.
 */
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { inTransaction } from '../../../db/transaction.ts';
import { jobLimitName } from '../../../system/job-limit.ts';
import { lockChanges, outlastClaims, publishChange } from './changes.ts';
import { readLimits } from './stored-definitions.ts';
import { writeJobLimit } from './write-definitions.ts';

/** Returns how many job limits it has written or deleted. */
export async function repairJobLimits(database: Database, maxRows: number): Promise<number> {
  const stale = await database.query<{ parent: string }>(
    `select ${fn}.parent_limit(r.name) as parent from sluice.rate_limits r
      where r.live_reserve > 0 and r.scope = 'fleet' and r.deleted_at is null
      group by 1
     having count(*) = 1 or max(r.updated_at) filter (where ${fn}.is_job_limit(r.name)) < max(r.updated_at)
      limit $1::int`,
    [maxRows],
  );
  for (const { parent } of stale) await repair(database, parent);
  return stale.length;
}

async function repair(database: Database, parent: string): Promise<void> {
  const { reach, claimedFrom } = await inTransaction(database, async (client) => {
    await lockChanges(client);
    const limits = await readLimits(client, [parent, jobLimitName(parent)]);
    await writeJobLimit(client, parent, limits.find(({ name }) => name === parent)?.definition);
    const reach = {
      upstreams: limits.flatMap(({ definition }) => definition.upstreams),
      queues: limits.flatMap(({ definition }) => definition.queues),
    };
    return { reach, claimedFrom: await publishChange(client, reach) };
  });
  await outlastClaims(database, reach, claimedFrom);
}
