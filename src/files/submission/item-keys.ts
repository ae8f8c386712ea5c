/** Reads and changes the key of an item that is JSON text. All other members stay as they were written. */
import { JsonReader } from '../../system/json/json-reader.ts';
import { maxKeyLength } from '../../system/request/request-rules.ts';
import { digestOf } from '../calls/digest.ts';

export interface KeyedItem {
  readonly index: number;
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
  /** The key that the service will give it. null: the service will reject it. */
  readonly key: string | null;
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
  return withSuffix(key, `~to-${digestOf(upstream).slice(0, 12)}`);
}

export function withoutSuffixes(key: string): string {
  return key.replace(/(~to-[\da-f]{12})?(~again-\d+)?$/, '');
}

function withSuffix(key: string, suffix: string): string {
  return `${[...(key + suffix)].length <= maxKeyLength ? key : digestOf(key)}${suffix}`;
}
