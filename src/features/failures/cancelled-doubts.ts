/** A cancel ends a job, but not the doubt about its call. This marks the groups whose retry could therefore apply a call twice. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { isNeverRepeated } from '../../engine/decisions/outcome/doubts/effect.ts';
import { readStored } from '../../engine/io/definitions/stored-definitions.ts';
import type { ClaimedJob } from '../../engine/model/jobs/job.ts';
import type { FailureGroup } from './queries.ts';

export async function markCancelledDoubts(
  database: Database,
  batchId: string | null,
  groups: readonly FailureGroup[],
): Promise<readonly FailureGroup[]> {
  if (!groups.some(({ state, inDoubt }) => state === 'cancelled' && inDoubt > 0)) return groups;
  const calls = await database.query<Pick<ClaimedJob, 'upstream' | 'method' | 'supersede'>>(
    `select * from ${fn}.cancelled_in_doubt($1)`,
    [batchId],
  );
  const unsafeAt = new Set<string>();
  for (const call of calls) {
    const upstream = await readStored(database, 'upstreams', call.upstream);
    if (upstream !== undefined && isNeverRepeated(call, upstream.definition)) unsafeAt.add(call.upstream);
  }
  return groups.map((group) => ({
    ...group,
    isCancelledInDoubt: group.state === 'cancelled' && group.inDoubt > 0 && unsafeAt.has(group.upstream),
  }));
}
