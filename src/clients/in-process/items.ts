/**
 * Reads the items of a file with the service's own parser, before anything is sent. That shows which items are invalid,
 * and which idempotency key each gets: its own `idempotency_key`, or with `--derive-keys` a digest of its content.
 */

import { keyIssue } from '../../engine/decisions/items/idempotency.ts';
import type { SubmittedItem } from '../../engine/decisions/items/submission.ts';
import { writtenMetadata } from '../../features/submit/item-metadata.ts';
import { type ItemContext, readItem } from '../../features/submit/read-item.ts';
import { parseJson } from '../../system/json/json-pointer.ts';
import { JsonReader, writtenMember } from '../../system/json/json-reader.ts';
import { isObject, membersOf } from '../../system/json/members.ts';
import type { LineDefaults } from '../library/index.ts';
import type { Calls } from '../spreadsheet/calls/calls.ts';
import { objectProblem } from '../spreadsheet/json/json-object.ts';
import type { KeyedItem } from '../spreadsheet/submission/item-keys.ts';
import { Rejections } from '../spreadsheet/submission/rejections.ts';

export function itemContext(defaults: LineDefaults): ItemContext {
  const { derive_keys: deriveKeys = false, upstream, method, path, partition_key = null } = defaults;
  const shared = { ...(upstream && { upstream }), ...(method && { method }), ...(path && { path }), partition_key };
  return { queue: 'default', deriveKeys, defaults: shared };
}

export async function* keyedItems(items: AsyncIterable<string>, defaults: LineDefaults): AsyncGenerator<KeyedItem> {
  let index = 0;
  for await (const text of items) {
    const json = parseJson(text);
    const fields = membersOf(json);
    const key = fields.idempotency_key ?? derivedItem(text, defaults, json)?.key;
    yield { index: index++, text, fields, key: typeof key === 'string' && keyIssue(key) === null ? key : null };
  }
}

/** The item as the service reads it. undefined: it gets no derived key. */
export function derivedItem(text: string, defaults: LineDefaults, json = parseJson(text)): SubmittedItem | undefined {
  if (!defaults.derive_keys || !isObject(json) || json.idempotency_key != null) return undefined;
  return readItem(json, writtenMember(new JsonReader(text), 'body', json), 0, itemContext(defaults));
}

/** Only for a file in Sluice's own format. Rows and OpenAI's batch lines were checked when their file was opened. */
export async function invalidItems(calls: Calls, defaults: LineDefaults): Promise<Rejections> {
  const invalid = new Rejections(calls);
  if (calls.kind !== 'items') return invalid;
  const context = itemContext(defaults);
  let index = 0;
  for await (const text of calls.items()) {
    const item = parseJson(text);
    const { issues } = readItem(item, undefined, index, context, writtenMetadata(text, item));
    if (item === undefined) invalid.add(index, [{ message: `it ${objectProblem(text)}` }]);
    else if (issues.length > 0) invalid.add(index, issues);
    index += 1;
  }
  return invalid;
}
