/** Finds the records in the answer of one page, and the id and key of each. It is pure. */

import { namesOf, valueAt } from '../../../system/json/json-pointer.ts';
import type { AnswerText } from '../../library/index.ts';
import type { AddedColumn } from '../../spreadsheet/result/added-cells.ts';
import { columnKey } from '../../spreadsheet/table/table.ts';
import { pointerTo } from '../members.ts';
import { isObject, type Json, type JsonObject, parseExactly, textOf } from './exact-json.ts';
import { ListError } from './list-error.ts';

export interface Page {
  readonly body: Json;
  readonly records: readonly JsonObject[];
  /** Where the records are. */
  readonly pointer: string;
}

/** Throws a ListError. @param known where the records are, by `--list-items` or an earlier page */
export function readPage({ answer, text }: AnswerText, known: string | undefined): Page {
  if (!answer.complete)
    throw new ListError(
      'options',
      "a page is cut. Ask for smaller pages in --list, or let the upstream's answers keep more.",
    );
  const body = (parseExactly(text) as JsonObject).body ?? null;
  const pointer = known ?? findRecords(body);
  const records = pointer === undefined ? undefined : valueAt(body, pointer);
  // Some servers write an empty list as null.
  if (records === null && known) return { body, records: [], pointer: known };
  if (isRecordList(records)) return { body, records, pointer: pointer! };
  const where = known ? ` at ${known}` : '';
  const message = `a page has no list of records${where}. Check --list, and name the list with --list-items POINTER.`;
  throw new ListError(typeof body === 'string' ? 'time' : 'options', message);
}

/** A record's own members must not be taken for signs of a further page. */
export function besideRecords(body: unknown, pointer: string): unknown {
  const without = (value: unknown, [name, ...rest]: string[]): unknown =>
    name === undefined ? undefined : { ...(value as object), [name]: without((value as JsonObject)[name], rest) };
  return without(body, namesOf(pointer));
}

export function idIn(record: JsonObject, places: readonly AddedColumn[]): string | undefined {
  for (const place of places) {
    const id = 'path' in place ? textOf(valueAt(record, place.path.reduce(pointerTo, ''))) : undefined;
    if (id !== undefined) return id;
  }
  return undefined;
}

/** The default of `--list-key`. */
export function keyPointerIn(record: JsonObject, keyColumn: string): string {
  const similar = (): string | undefined =>
    Object.keys(record).find((name) => columnKey(name) === columnKey(keyColumn));
  return pointerTo('', keyColumn in record ? keyColumn : (similar() ?? keyColumn));
}

/** The only list of objects. On an empty page, any empty list is as good. */
function findRecords(body: Json): string | undefined {
  const lists = listsIn(body, '');
  const filled = lists.filter(([, records]) => records.length > 0).map(([pointer]) => pointer);
  if (filled.length <= 1) return filled[0] ?? lists[0]?.[0];
  throw new ListError('options', `a page has several lists: ${filled.join(', ')}. Name one with --list-items.`);
}

function listsIn(value: Json, pointer: string): [string, readonly JsonObject[]][] {
  if (isRecordList(value)) return [[pointer, value]];
  return isObject(value)
    ? Object.entries(value).flatMap(([name, inner]) => listsIn(inner, pointerTo(pointer, name)))
    : [];
}

function isRecordList(value: unknown): value is readonly JsonObject[] {
  return Array.isArray(value) && value.every(isObject);
}
