/** Reduces a listed record to what a run keeps of it: its key, its id, and how it differs from its row. */
import { quoted } from '../../../system/errors.ts';
import { valueAt } from '../../../system/json/json-pointer.ts';
import type { SyncOptions } from '../options.ts';
import type { Parts } from '../parts.ts';
import { compareValues } from './equal-values.ts';
import { type JsonObject, parseExactly, textOf } from './exact-json.ts';
import { ListError } from './list-error.ts';
import { type ListedRecord, rowKeyFor } from './match-keys.ts';
import { idIn, keyPointerIn } from './page.ts';

interface RecordReader extends Pick<Parts, 'source' | 'requests'> {
  readonly options: SyncOptions;
}

/** Throws a ListError. */
export function toListed(record: JsonObject, { source, requests, options }: RecordReader): ListedRecord {
  const keyPointer = options.listKey ?? keyPointerIn(record, options.keyColumn);
  const key = textOf(valueAt(record, keyPointer))?.trim();
  const id = requests.needsIds ? idIn(record, requests.idPlaces) : undefined;
  const rowKey = key === undefined ? undefined : rowKeyFor(key, source);
  if (rowKey === undefined) return { key, id, comparison: undefined };
  if (id !== undefined && !requests.isId(id, rowKey))
    throw new ListError('options', `the id ${quoted(id)} of ${quoted(rowKey)} does not fit into a call. Check --id.`);
  const body = parseExactly(requests.updateBodyOf(source.rows.get(rowKey)!.request!, id));
  const comparison = compareValues(body, record, { key: rowKey, keyPointer, unchecked: options.unchecked ?? [] });
  return { key, id, comparison };
}
