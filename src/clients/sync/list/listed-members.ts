/**
 * Notes which members of an update's body a record from `sluice sync --list` has, without keeping their values. If
 * updates send `name`, `phone`, `born` and `password`, the record `{"name":"Ada","phone":"","born":"1815-12-10"}` gets
 * one letter for each: filled, blank, dated and missing. From these letters, the sync sees that the API never lists
 * `password`, or that the file would empty a member that the API has filled.
 */
import { isIsoDateOrTime, type Members, pointerTo } from '../members.ts';
import { isBlank } from './equal-values.ts';
import { isObject, type Json, type JsonObject } from './exact-json.ts';
import type { ListedRecord } from './match-keys.ts';

/** `assumed`: the member is missing, and the row sends `0`, `false` or an empty value, which many APIs omit. */
export const fill = { missing: '-', assumed: 'a', blank: 'b', filled: 'f', dated: 'd' } as const;

/** One letter of `fill` at the place of each member. A run keeps that for each record, so it must be small. */
export function fillsOf(record: JsonObject, wrapper: string, members: Members, assumed: string[] = []): string {
  const fills: string[] = [];
  const look = (value: Json, pointer: string): void => {
    const place = members.placeOf(pointer);
    if (place === undefined) return;
    if (fills[place] === undefined || fills[place] === fill.blank)
      fills[place] = isBlank(value) ? fill.blank : isIsoDateOrTime(value) ? fill.dated : fill.filled;
    if (Array.isArray(value)) for (const inner of value) look(inner, `${pointer}/*`);
    else if (isObject(value)) for (const name in value) look(value[name]!, pointerTo(pointer, name));
  };
  look(record, wrapper);
  for (const place of assumed.flatMap((pointer) => members.placeOf(pointer) ?? [])) fills[place] ??= fill.assumed;
  return Array.from(fills, (each) => each ?? fill.missing).join('');
}

export function fillAt({ fills }: ListedRecord, place: number): string {
  return fills?.[place] ?? fill.missing;
}

/** The members of the file's updates that no listed record has, with their wrapper. */
export function findLackedMembers(records: readonly ListedRecord[], members: Members): string[] {
  const lacks = (letter: string): boolean => letter === fill.missing || letter === fill.assumed;
  return members.pointers().filter((_, place) => records.every((record) => lacks(fillAt(record, place))));
}
