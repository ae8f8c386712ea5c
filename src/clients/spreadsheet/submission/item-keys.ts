/**
 * Builds and parses the idempotency keys of a file's items. The key of a row is `row-DIGEST`, with a digest of its
 * request, or `row-CELL#DIGEST`, with a digest of its cell in `--key-column` too. A suffix makes a new key from any
 * key: for example, `~again-1` lets the same request be sent a second time. `withKey` puts such a key into the JSON
 * text of an item, and leaves the other members as they were written.
 */
import { JsonReader } from '../../../system/json/json-reader.ts';
import { maxKeyLength } from '../../../system/request/request-rules.ts';
import { digestOf } from '../calls/digest.ts';
import { hashOf, hashOfDigest } from './hash-index.ts';

export interface KeyedItem {
  readonly index: number;
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
  /** The key that the service will give it. null: the service will reject it. */
  readonly key: string | null;
}

/**
 * Returns the item with this key. Any `replaces` that the item had is dropped.
 * @param earlier members to add, which refer to an earlier job
 */
export function withKey(
  item: string,
  key: string,
  earlier: { readonly replaces?: unknown; readonly duplicate_of?: string } = {},
): string {
  const members = [JSON.stringify({ idempotency_key: key, ...earlier }).slice(1, -1)];
  const reader = new JsonReader(item);
  reader.eachMember((name) => {
    const { text } = reader.written();
    if (name !== 'idempotency_key' && name !== 'replaces') members.push(`${JSON.stringify(name)}:${text}`);
  });
  return `{${members.join(',')}}`;
}

/** A request that is sent anew needs a new key, so its key gets a number. The first call has the number 0, and no suffix. */
export function keyIn(repeat: number, key: string): string {
  return repeat === 0 ? key : withSuffix(key, `~again-${repeat}`);
}

/** The key of the placeholder for a row that is kept back. The service rejects that item (not-sent.ts). */
export function keyNotSent(why: string, key: string): string {
  return withSuffix(key, `~not-sent-${why}`);
}

/** The key of an item whose own key belongs to a call to another upstream. */
export function keyFor(upstream: string, key: string): string {
  return withSuffix(key, `~to-${digestOf(upstream).slice(0, 12)}`);
}

export function withoutSuffixes(key: string): string {
  return key.replace(/(~to-[\da-f]{12})?(~again-\d+|~not-sent-[a-z-]+)?$/, '');
}

export const rowKeyPrefix = 'row-';

/** The parts of the key of a row, as hashes for a `HashIndex`. */
export interface RowKey {
  /** 0: the table has no key column. */
  readonly keyCell: number;
  readonly request: number;
  /** Of the key cell and the request together. */
  readonly hash: number;
  readonly repeat: number;
}

/** undefined: the key is not made from a row. */
export function rowKeyOf(key: string): RowKey | undefined {
  const [, cell, digest, repeat = 0] = /^row-(?:([\da-f]{32})#)?([\da-f]{32})(?:~again-(\d{1,9}))?$/.exec(key) ?? [];
  if (digest === undefined) return undefined;
  const [keyCell, request] = [cell === undefined ? 0 : hashOfDigest(cell), hashOfDigest(digest)];
  return { keyCell, request, hash: keyCell + request, repeat: Number(repeat) };
}

/** A hash of the ordering key of a record (record-order.ts). 0: there is no such key. */
export function orderOf(orderingKey: string | undefined): number {
  return orderingKey?.startsWith('record-') ? hashOfDigest(orderingKey.slice('record-'.length)) : 0;
}

export function keyCellHash(cell: string): number {
  return hashOf(cell.trim());
}

function withSuffix(key: string, suffix: string): string {
  return `${[...(key + suffix)].length <= maxKeyLength ? key : digestOf(key)}${suffix}`;
}
