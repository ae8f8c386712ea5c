/** Reads and changes the key of an item that is JSON text. All other members stay as they were written. */
import type { LineDefaults } from '../../client/index.ts';
import { keyFault } from '../../engine/items/idempotency.ts';
import { readItem } from '../../features/submit/read-item.ts';
import { parseJson } from '../../system/json/json-pointer.ts';
import { JsonReader, writtenMember } from '../../system/json/json-reader.ts';
import { sha256 } from '../../system/sha256.ts';

export interface KeyedItem {
  readonly index: number;
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
  /** The key that the service will give it. null: the service will reject it. */
  readonly key: string | null;
}

export async function* keyedItems(items: AsyncIterable<string>, defaults: LineDefaults): AsyncGenerator<KeyedItem> {
  const { derive_keys: deriveKeys = false, upstream, method, path } = defaults;
  const shared = { ...(upstream && { upstream }), ...(method && { method }), ...(path && { path }) };
  const context = { queue: 'default', deriveKeys, defaults: shared };
  let index = 0;
  for await (const text of items) {
    const json = parseJson(text);
    const isObject = typeof json === 'object' && json !== null && !Array.isArray(json);
    const fields = isObject ? (json as KeyedItem['fields']) : {};
    let key = fields.idempotency_key;
    if (isObject && key == null && deriveKeys) {
      key = readItem(json, writtenMember(new JsonReader(text), 'body', json), index, context).key;
    }
    yield { index: index++, text, fields, key: typeof key === 'string' && keyFault(key) === null ? key : null };
  }
}

/** @param replaces undefined: the item replaces nothing, even if it did before */
export function withKey(item: string, key: string, replaces: unknown): string {
  const members = [JSON.stringify({ idempotency_key: key, replaces }).slice(1, -1)];
  const reader = new JsonReader(item);
  reader.eachMember((name) => {
    const { text } = reader.written();
    if (name !== 'idempotency_key' && name !== 'replaces') members.push(`${JSON.stringify(name)}:${text}`);
  });
  return `{${members.join(',')}}`;
}

/** The key of a call that is sent anew. The first call has generation 0. */
export function keyIn(generation: number, key: string): string {
  return generation === 0 ? key : withSuffix(key, `~again-${generation}`);
}

/** The key of an item whose own key belongs to a call to another upstream. */
export function keyFor(upstream: string, key: string): string {
  return withSuffix(key, `~to-${sha256(upstream).slice(0, 12)}`);
}

export function withoutSuffixes(key: string): string {
  return key.replace(/(~to-[\da-f]{12})?(~again-\d+)?$/, '');
}

function withSuffix(key: string, suffix: string): string {
  return `${keyFault(key + suffix) === null ? key : sha256(key)}${suffix}`;
}
