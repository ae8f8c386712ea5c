/**
 * Finds the records in one page of an API's list, for `sluice sync --list`. In `{"total":2,"data":[{…},{…}]}`, they are
 * at `/data`, because that is the only list of objects. If a page has several such lists, the user must name one with
 * `--list-items`. The entry is `readPage`.
 *
 * This file also finds a record's id, which the API has given it, and its key, which matches it with a row of the
 * synced file. It is pure.
 */

import { findSigns } from '../../../engine/decisions/outcome/suspects/suspect-signs.ts';
import { namesOf, parseJson, valueAt } from '../../../system/json/json-pointer.ts';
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
  /** The body without its records: the members about the page itself, such as a total or a cursor. */
  readonly beside: unknown;
}

/** The id and the key of a record, as far as it has them. */
export type Identifiers = (record: JsonObject) => readonly string[];

/** A place that may have the records. Without `list`, they are in an object by their ids, as in `{"17":{…}}`. */
type Find = { readonly pointer: string; readonly list?: readonly JsonObject[] };

/** Throws a ListError. @param known where the records are, by `--list-items` or an earlier page */
export function readPage(line: AnswerText, known: string | undefined, identifiers: Identifiers): Page {
  const body = bodyOf(line);
  const pageAt = (pointer: string, records: readonly JsonObject[] = []): Page => ({
    body,
    records,
    pointer,
    beside: besideRecords(body, pointer),
  });
  if (body === null) return pageAt('');
  const atKnown = known === undefined ? undefined : valueAt(body, known);
  // Some servers write an empty list as null.
  if (atKnown === null || isRecordList(atKnown)) return pageAt(known!, atKnown ?? []);

  // The place is unknown, or has no list on this page, so search the whole body.
  const finds = findsIn(body, '', identifiers);
  const filled = finds.filter(({ list }) => list?.length);
  if (known === undefined && filled.length === 1) return pageAt(filled[0]!.pointer, filled[0]!.list);
  const byId = finds.find(({ list }) => list === undefined);
  if (known === undefined && filled.length > 1) {
    const pointers = filled.map(({ pointer }) => pointer).join(', ');
    throw new ListError('options', `a page has several lists: ${pointers}. Name one with --list-items.`);
  }
  if (byId !== undefined)
    throw new ListError(
      'options',
      `a page has records by their ids${byId.pointer && ` at ${byId.pointer}`}, and not in a list. In --list, ask for a list. If those are not the records, name the list with --list-items POINTER.`,
    );
  // On an empty page, any empty list is as good.
  if (known === undefined && finds.length > 0) return pageAt(finds[0]!.pointer);
  // An empty page may omit its list, or have `{}` there. Accept that if its only filled lists are links to other pages.
  const isLeftOut = atKnown === undefined || (isObject(atKnown) && Object.keys(atKnown).length === 0);
  if (known !== undefined && isObject(body) && isLeftOut && filled.every(({ list }) => list!.every(isLink)))
    return pageAt(known);
  const where = known ? ` at ${known}` : '';
  const message = `a page has no list of records${where}. Check --list, and name the list with --list-items POINTER.`;
  // A text instead of JSON may be a passing error page, so a later run may succeed (`time`).
  throw new ListError(typeof body === 'string' ? 'time' : 'options', message);
}

/**
 * Sluice marks a 2xx response as "suspect" if its body looks like an error. A record can cause that by chance, such as
 * an account with `"code":420`. Returns whether all such signs are inside records, so that the page is usable. Throws a
 * ListError.
 */
export function hasOnlySuspectRecords(line: AnswerText, known: string | undefined, identifiers: Identifiers): boolean {
  const body = bodyOf(line);
  // Split the pointer of the sign: `/data/3/code` has the place `/data` and the index `/3`.
  const [, place, index] = /^(.*?)(\/\d+)\//.exec(line.answer.suspect?.pointer ?? '') ?? [];
  if (place === undefined || place !== (known ?? place)) return false;
  const record = valueAt(body, place + index);
  // `suspect` points only at the first sign of an error, so the rest of the body is searched for others.
  return isObject(record) && identifiers(record).length > 0 && findSigns(besideRecords(body, place)).length === 0;
}

function bodyOf({ answer, text }: AnswerText): Json {
  if (answer.status === 204) return null;
  if (!answer.complete)
    throw new ListError(
      'options',
      "a page is cut. Ask for smaller pages in --list, or raise the upstream's answers.max_bytes.",
    );
  const { body = '' } = parseExactly(text) as JsonObject;
  // Some servers label their JSON as text or HTML.
  return typeof body === 'string' && parseJson(body.trim()) !== undefined ? parseExactly(body.trim()) : body;
}

/** The body without the records at `pointer`, as plain JSON. undefined: the body has nothing else. */
function besideRecords(body: Json, pointer: string): unknown {
  const without = (value: unknown, [name, ...rest]: string[]): unknown => {
    if (name === undefined) return undefined;
    if (!isObject(value) && !Array.isArray(value)) return value;
    return { ...value, [name]: without((value as JsonObject)[name], rest) };
  };
  return parseJson(JSON.stringify(without(body, namesOf(pointer))) ?? '');
}

/** The record's id: the value at the first of these places that has one. */
export function idIn(record: JsonObject, places: readonly AddedColumn[]): string | undefined {
  for (const place of places) {
    const id = 'path' in place ? textOf(valueAt(record, place.path.reduce(pointerTo, ''))) : undefined;
    if (id !== undefined) return id;
  }
  return undefined;
}

/** The default of `--list-key`: the pointer to the member whose name is that of the key column, or is like it. */
export function keyPointerIn(record: JsonObject, keyColumn: string): string {
  const similar = (): string | undefined =>
    Object.keys(record).find((name) => columnKey(name) === columnKey(keyColumn));
  return pointerTo('', keyColumn in record ? keyColumn : (similar() ?? keyColumn));
}

/** Searches `value` for all places that may have the records. */
function findsIn(value: Json, pointer: string, identifiers: Identifiers): Find[] {
  if (isRecordList(value)) return [{ pointer, list: value }];
  if (!isObject(value)) return [];
  const byShape = Map.groupBy(Object.values(value).filter(isObject), shapeOf);
  const standsById = (name: string, inner: JsonObject): boolean => {
    const own = identifiers(inner);
    const hasTwin = byShape.get(shapeOf(inner))!.length > 1;
    // Tell a record under its id from a wrapper such as `"data":{…}`. A wrapper can have an id too, but it has no
    // sibling with the same members, and its name is a word.
    return own.length > 0 ? hasTwin || own.includes(name) || /^-|\d/.test(name) : hasTwin && /^\d+$/.test(name);
  };
  return Object.entries(value).flatMap(([name, inner]) =>
    isObject(inner) && standsById(name, inner) ? { pointer } : findsIn(inner, pointerTo(pointer, name), identifiers),
  );
}

function shapeOf(object: JsonObject): string {
  return Object.keys(object).join();
}

function isLink({ rel, relation, href, url }: JsonObject): boolean {
  return (rel ?? relation) !== undefined && (href ?? url) !== undefined;
}

function isRecordList(value: unknown): value is readonly JsonObject[] {
  return Array.isArray(value) && value.every(isObject);
}
