/** The error of a conflict. Its advice depends on the account of the first job with the key, and on whether that job may have taken effect. */
import type { Queryable } from '../../../db/database.ts';
import type { RequestedJob } from '../../../engine/decisions/items/submission.ts';
import type { KeyVerdict } from '../../../engine/decisions/items/verdicts.ts';
import { inDoubtOfRows, jobRows } from '../../../engine/io/jobs/job-state.ts';
import { type Issue, quoted } from '../../../system/errors.ts';

/** The ids of the jobs in doubt with which items conflict. Sends no statement for a batch without conflicts. */
export async function findConflictsInDoubt(
  client: Queryable,
  verdicts: readonly KeyVerdict[],
): Promise<ReadonlySet<string>> {
  const ids: string[] = [];
  for (const each of verdicts) {
    if (each.verdict === 'conflict' && 'known' in each && each.known.jobState !== 'succeeded')
      ids.push(each.known.jobId);
  }
  if (ids.length === 0) return new Set();
  const rows = await client.query<{ id: string }>(
    `select u.id from unnest($1::uuid[]) u (id) ${jobRows('u.id')} where ${inDoubtOfRows}`,
    [ids],
  );
  return new Set(rows.map(({ id }) => id));
}

/** @param index the index of the item */
export function reusedKey(
  item: RequestedJob,
  index: number,
  conflict: KeyVerdict,
  inDoubt: ReadonlySet<string>,
): Issue {
  const message =
    'otherAccount' in conflict
      ? describeAccounts(item, conflict.otherAccount)
      : `the key was already used for a different request; ${describeFirstJob(conflict, inDoubt)}`;
  return { pointer: `/items/${index}/idempotency_key`, code: 'idempotency_key_reused', message };
}

function describeAccounts({ keySource, partitionKey }: RequestedJob, ofJob: string | null): string {
  const first = ofJob === null ? 'no partition_key' : `the partition_key ${quoted(ofJob)}`;
  // Without a partition key, "with_partition" derives the same key.
  const remedy =
    keySource === 'derived' && partitionKey !== null
      ? 'Submit only the conflicting items with derive_keys "with_partition" (--derive-keys-with-partition), because the others would be sent again'
      : 'If the item needs its own call, give it its own key';
  return `the key's job has ${first}, but this item has ${partitionKey === null ? 'none' : quoted(partitionKey)}. ${remedy}`;
}

function describeFirstJob(conflict: KeyVerdict, inDoubt: ReadonlySet<string>): string {
  if ('known' in conflict && conflict.known.jobState === 'succeeded')
    return 'the first job has succeeded, so a new key would be a second call';
  if ('known' in conflict && inDoubt.has(conflict.known.jobId))
    return 'the first job is in doubt. Check at the API whether its call has taken effect. If it has, a new key would be a second call';
  return 'the first job is untouched. To correct that job, use a new key and set "replaces" to the old key. Another call needs only its own key';
}
