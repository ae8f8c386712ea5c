/**
 * Decides for `sluice sync --list` whether a record at the API needs an update, by comparing it with the body that the
 * update would have. APIs seldom return a value as it was sent: they trim text, give it a type, sort lists, and expand
 * a reference into an object. None of that is a difference, so `"8.00"` equals `8`, `[1,2]` equals `[2,1]`, and `3`
 * equals `{"id":3,"title":"Spring"}`. It is pure.
 */

import { quoted } from '../../../system/errors.ts';
import { exactNumber } from '../../../system/json/exact-number.ts';
import { booleanOf } from '../../spreadsheet/calls/cell-values.ts';
import { pointerTo } from '../members.ts';
import { isObject, type Json, JsonNumber, type JsonObject } from './exact-json.ts';

export interface Difference {
  /** The JSON pointer within the record: `/title`, even if the body wraps it as `{"issue":{"title":…}}`. */
  readonly pointer: string;
  /** Both are shortened, for a message. */
  readonly sent: string;
  readonly listed: string;
  /** The record has no such member. */
  readonly isMissing: boolean;
}

export interface Comparison {
  readonly differences: readonly Difference[];
  /** The body has a member that `--unchecked` leaves out. */
  readonly hasUnchecked: boolean;
  /** Where the record's members are in the body, with `*` for the element of a list. */
  readonly wrapper: string;
}

export interface Exclusions {
  readonly key: string;
  readonly keyPointer: string;
  readonly unchecked: readonly string[];
}

type Scalar = string | boolean | JsonNumber;
type Listed = Json | undefined;
/** Whether the member at this pointer is left out. `*` stands for the elements of a list. */
type Skips = (pointer: string, sent: Json, listed: Listed) => boolean;

const number = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[-+]?\d+)?$/i;
const timeWithZone = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d)?)(?:[.,](\d+))?(Z|[-+]\d\d)(?::?(\d\d))?$/i;
const dateOrMidnight = /^(\d{4}-\d\d-\d\d)(?:[T ]00:00(?::00(?:[.,]0+)?)?(?:Z|[-+]\d\d(?::?\d\d)?)?)?$/i;
/** Beside the words of `{column:boolean}`. */
const shortBooleans = { true: ['t', 'y', 'on'], false: ['f', 'n', 'off'] };

/** @param assumed gets the pointers of the members that count as equal only because the record lacks them */
export function compareValues(
  body: Json,
  record: JsonObject,
  { key, keyPointer, unchecked }: Exclusions,
  assumed?: string[],
): Comparison {
  const { inside, wrapper } = unwrap(body, record);
  // The pointers of `--unchecked`. The order in a list does not count, so `/tags/0` also stands for `/tags/*`.
  const left = new Set(unchecked.flatMap((pointer) => [pointer, pointer.replace(/\/\d+(?=\/|$)/g, '/*')]));
  let hasUnchecked = false;
  const skips: Skips = (pointer, sent, listed) => {
    // The record was found by its key, so the key is not compared. An API may list the key under another name than it
    // takes, so a sent member with the key's value is skipped too if the record lacks that member, or nests the key in
    // it.
    const isKey =
      pointer === keyPointer ||
      (isScalar(sent) && String(sent).trim() === key && (listed === undefined || keyPointer.startsWith(`${pointer}/`)));
    const isUnchecked =
      left.size > 0 && ['', wrapper.replace(/\/\*$/, ''), wrapper].some((start) => left.has(start + pointer));
    hasUnchecked ||= isUnchecked && !isKey;
    if (isKey || isUnchecked) return true;
    if (listed === undefined && !isObject(sent) && isEqual(sent, listed, pointer, skips))
      assumed?.push(wrapper + pointer);
    return false;
  };
  const differences: Difference[] = [];
  const compare = (sent: Json, listed: Listed, pointer: string): void => {
    if (skips(pointer, sent, listed)) return;
    if (isObject(sent) && isObject(listed)) {
      for (const [name, inner] of Object.entries(sent)) compare(inner, listed[name], pointerTo(pointer, name));
    } else if (!isEqual(sent, listed, pointer, skips)) {
      differences.push({ pointer, sent: show(sent), listed: show(listed), isMissing: listed === undefined });
    }
  };
  compare(inside, record, '');
  return { differences, hasUnchecked, wrapper };
}

/** Takes the record out of a body such as `{"issue":{…}}` or `{"Contacts":[{…}]}`, if the API lists it unwrapped. */
export function unwrap(body: Json, record: JsonObject): { inside: Json; wrapper: string } {
  const [only, ...others] = isObject(body) ? Object.entries(body) : [];
  const isWrapped = only !== undefined && others.length === 0 && !(only[0] in record);
  const content = isWrapped ? only[1] : body;
  const inside: Json = Array.isArray(content) && content.length === 1 ? content[0] : content;
  const wrapper = (isWrapped ? pointerTo('', only[0]) : '') + (inside === content ? '' : '/*');
  return isObject(inside) ? { inside, wrapper } : { inside: body, wrapper: '' };
}

function isEqual(sent: Json, listed: Listed, pointer: string, skips: Skips): boolean {
  if (isEmpty(sent)) return isBlank(listed);
  const isEqualAt = (inner: Json, other: Listed, at: string): boolean =>
    skips(at, inner, other) || isEqual(inner, other, at, skips);
  if (isObject(sent)) {
    const members = isObject(listed) ? listed : isBlank(listed) ? noMembers : undefined;
    const isEqualMember = ([name, inner]: [string, Json]): boolean =>
      isEqualAt(inner, members![name], pointerTo(pointer, name));
    return members !== undefined && Object.entries(sent).every(isEqualMember);
  }
  if (isObject(listed)) return referencesIn(listed, sent).some((member) => isEqual(sent, member, pointer, skips));
  if (Array.isArray(sent))
    return Array.isArray(listed) && canPair(sent, listed, (inner, other) => isEqualAt(inner, other, `${pointer}/*`));
  if (listed === undefined) return isZeroOrFalse(String(sent).trim());
  return isScalar(listed) && isEqualScalar(sent as Scalar, listed);
}

const noMembers: JsonObject = Object.create(null);

/**
 * The sync has sent `3` or `"Spring"`, and the API lists `{"id":3,"title":"Spring"}`. Returns the members that may be
 * the sent value. A number is compared only with `id`, if there is one, because a counter may equal it by chance.
 */
function referencesIn(listed: JsonObject, sent: Json): Json[] {
  const members = Object.values(listed).filter((member) => !isObject(member));
  const ids = 'id' in listed ? [listed.id!] : [];
  if (typeof sent === 'string') return [...ids, ...members.filter((member) => typeof member === 'string')];
  return sent instanceof JsonNumber && ids.length > 0 ? ids : members;
}

/** Some APIs omit a member that is 0 or false. */
function isZeroOrFalse(text: string): boolean {
  return text.toLowerCase() === 'false' || (number.test(text) && exactNumber(text) === '0');
}

function isEqualScalar(value: Scalar, listed: Scalar): boolean {
  const [sent, text] = [String(value).trim(), String(listed).trim()];
  if (sent === text) return true;
  if (typeof listed === 'boolean') return spells(sent, listed);
  if (typeof value === 'boolean') return spells(text, value);
  if (number.test(sent) && number.test(text)) return exactNumber(sent) === exactNumber(text);
  if (listed instanceof JsonNumber) return (text === '1' || text === '0') && spells(sent, text === '1');
  if (dateOrMidnight.exec(sent)?.[1] === text || dateOrMidnight.exec(text)?.[1] === sent) return true;
  const instant = instantOf(sent);
  return instant !== undefined && instant === instantOf(text);
}

function spells(text: string, value: boolean): boolean {
  return booleanOf(text) === `${value}` || shortBooleans[`${value}`].includes(text.toLowerCase());
}

function instantOf(text: string): string | undefined {
  const [, date, time, fraction = '', zone, minutes = '00'] = timeWithZone.exec(text) ?? [];
  const ms =
    zone === undefined ? Number.NaN : Date.parse(`${date}T${time}${/z/i.test(zone) ? 'Z' : `${zone}:${minutes}`}`);
  return Number.isNaN(ms) ? undefined : `${ms}.${fraction.replace(/0+$/, '')}`;
}

/**
 * Whether two lists are equal in some order (bipartite matching). An element can fit several listed ones, so an element
 * that was paired earlier may have to move to another partner.
 */
function canPair(sent: readonly Json[], listed: readonly Json[], fits: (sent: Json, listed: Json) => boolean): boolean {
  const partners = new Map<number, Json>();
  const place = (element: Json, tried: Set<number>): boolean => {
    const free = listed.findIndex((other, at) => !partners.has(at) && fits(element, other));
    const canGiveWay = (other: Json, at: number): boolean =>
      !tried.has(at) && fits(element, other) && place(partners.get(at)!, tried.add(at));
    const at = free === -1 ? listed.findIndex(canGiveWay) : free;
    if (at !== -1) partners.set(at, element);
    return at !== -1;
  };
  return sent.length === listed.length && sent.every((element) => place(element, new Set()));
}

function isScalar(value: Listed): value is Scalar {
  return typeof value === 'string' || typeof value === 'boolean' || value instanceof JsonNumber;
}

function isEmpty(value: Listed): boolean {
  return (
    value == null || (typeof value === 'string' && value.trim() === '') || (Array.isArray(value) && value.length === 0)
  );
}

/** How APIs show a value that was cleared. */
export function isBlank(listed: Listed): boolean {
  if (isObject(listed)) return Object.values(listed).every(isBlank);
  return isEmpty(listed) || listed === false || (listed instanceof JsonNumber && exactNumber(String(listed)) === '0');
}

function show(value: Listed): string {
  if (value === undefined) return 'nothing';
  if (typeof value === 'string') return quoted(value);
  const text = value instanceof JsonNumber ? String(value) : JSON.stringify(value);
  return JSON.parse(quoted(text)) as string;
}
