/**
 * With `--key-column`: finds the rows whose newest call has another request. The key of such a row is `ID#digest`, where ID comes
 * from its key cell. Calls with the same ID for another operation, such as another path, or for another
 * partition key are no edits.
 */
import type { JobSummary } from '../../client/index.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { type KeyedItem, withoutSuffixes } from './item-keys.ts';
import type { Submission } from './submission.ts';

export type EarlierCall = Pick<JobSummary, 'idempotency_key' | 'state'>;

/** Returns the earlier call of each edited row, by index. */
export async function findEditedRows(
  { client, calls, defaults, signal }: Submission,
  items: AsyncIterable<KeyedItem>,
  pathTemplate: string,
): Promise<Map<number, EarlierCall>> {
  const indexes = new HashIndex();
  const keys = new Float64Array(calls.total);
  let example: KeyedItem['fields'] = {};
  for await (const { index, key, fields } of items) {
    if (key === null) continue;
    indexes.set(hashOf(idOf(key)), index);
    keys[index] = hashOf(key);
    example = fields;
  }
  const fixedParts = partsOf(pathTemplate.replace(/\{[^{}]*\}/g, '{}')).map((part) => !part.includes('{}'));
  const shapeOf = (path: string) => partsOf(path).map((part, at) => (fixedParts[at] === false ? '' : part));
  const operationOf = ({ method, path }: { method?: unknown; path?: unknown }) =>
    JSON.stringify([method, shapeOf(String(path))]);
  const operation = operationOf(example);
  const edited = new Map<number, EarlierCall>();
  let unseen = indexes.size;
  // Newest first.
  for await (const job of client.listJobs({ upstream: defaults.upstream! }, { signal })) {
    const { idempotency_key, state, replaced_by } = job;
    if (job.partition_key !== (defaults.partition_key || null)) continue;
    const index = indexes.get(hashOf(idOf(idempotency_key)));
    if (index === undefined || keys[index] === 0 || replaced_by !== null || operationOf(job) !== operation) continue;
    if (keys[index] !== hashOf(withoutSuffixes(idempotency_key))) edited.set(index, { idempotency_key, state });
    keys[index] = 0;
    if (--unseen === 0) break;
  }
  return edited;
}

function idOf(key: string): string {
  return key.slice(0, key.lastIndexOf('#'));
}

/** A cell cannot contain these separators, because it is encoded. */
function partsOf(path: string): string[] {
  return path.split(/[/?&=]/);
}
