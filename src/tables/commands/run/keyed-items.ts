/** Finds the key that the service will give each item of a file. */
import type { LineDefaults } from '../../../client/index.ts';
import { keyIssue } from '../../../engine/decisions/items/idempotency.ts';
import { type ItemContext, readItem } from '../../../features/submit/read-item.ts';
import { parseJson } from '../../../system/json/json-pointer.ts';
import { JsonReader, writtenMember } from '../../../system/json/json-reader.ts';
import type { KeyedItem } from '../../submission/item-keys.ts';

export function itemContext(defaults: LineDefaults): ItemContext {
  const { derive_keys: deriveKeys = false, upstream, method, path, partition_key = null } = defaults;
  const shared = { ...(upstream && { upstream }), ...(method && { method }), ...(path && { path }), partition_key };
  return { queue: 'default', deriveKeys, defaults: shared };
}

export async function* keyedItems(items: AsyncIterable<string>, defaults: LineDefaults): AsyncGenerator<KeyedItem> {
  const context = itemContext(defaults);
  let index = 0;
  for await (const text of items) {
    const json = parseJson(text);
    const isObject = typeof json === 'object' && json !== null && !Array.isArray(json);
    const fields = isObject ? (json as KeyedItem['fields']) : {};
    let key = fields.idempotency_key;
    if (isObject && key == null && context.deriveKeys) {
      key = readItem(json, writtenMember(new JsonReader(text), 'body', json), index, context).key;
    }
    yield { index: index++, text, fields, key: typeof key === 'string' && keyIssue(key) === null ? key : null };
  }
}
