/** Finds the items of a file that every service rejects, whatever its definitions are. */

import { writtenMetadata } from '../../../features/submit/item-metadata.ts';
import { readItem } from '../../../features/submit/read-item.ts';
import { parseJson } from '../../../system/json/json-pointer.ts';
import type { LineDefaults } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { itemContext } from './run/keyed-items.ts';

/** By index: 1 for an invalid item. Other kinds of files were checked when they were opened. */
export async function invalidItems(calls: Calls, defaults: LineDefaults): Promise<Uint8Array> {
  const invalid = new Uint8Array(calls.total);
  if (calls.kind !== 'items') return invalid;
  const context = itemContext(defaults);
  let index = 0;
  for await (const text of calls.items()) {
    const item = parseJson(text);
    if (readItem(item, undefined, index, context, writtenMetadata(text, item)).issues.length > 0) invalid[index] = 1;
    index += 1;
  }
  return invalid;
}
