/**
 * Reads a Retry-After header (RFC 9110, 10.2.3): delay-seconds, or one of the three forms of HTTP-date (5.6.7). Strict
 * on purpose: an invalid value counts as absent, never as 0, so that no upstream's typing error becomes a hot loop. Real
 * APIs also send a plain decimal, a time of RFC 3339, or a time since 1970 in seconds or milliseconds.
 * `decide-answer.ts` decides what to do with the delay.
 */

export type RetryAfter =
  | { readonly kind: 'absent' }
  | { readonly kind: 'invalid'; readonly raw: string }
  /** `ms` is whole milliseconds, 0 where the time is past, and never over the cap. */
  | { readonly kind: 'delay'; readonly ms: number; readonly capped: boolean; readonly raw: string };

export interface RetryAfterContext {
  /**
   * The same answer's Date header: a date is read against it, so that the two clocks need not agree. Absent or not
   * a date: `nowMs` counts.
   */
  readonly responseDate: string | string[] | undefined;
  /** This process's time of day, in milliseconds since 1970. */
  readonly nowMs: number;
  /** Upper limit for the delay, in milliseconds. */
  readonly capMs: number;
}

/** Over 30 years. A number up to this size is printed without an exponent. */
const longestMs = 1e12;

/** 31 days, the longest period of a quota. A number that is so near to the response's time since 1970 is a date. */
const nearMs = 31 * 86_400_000;

/** The values of Retry-After. A valid `retry-after-ms`, as OpenAI and Azure send it, replaces them, unless it is 0. */
export function waitsInHeaders(headers: Readonly<Record<string, string | string[] | undefined>>): string[] {
  const inMs = [headers['retry-after-ms'] ?? []].flat().filter((text) => plainNumber.test(trimWhitespace(text)));
  const inSeconds = [headers['retry-after'] ?? []].flat();
  if (inSeconds.length > 0 && inMs.every((text) => Number(text) === 0)) return inSeconds;
  return inMs.map((text) => msAsRetryAfter(Number(text)));
}

/** A wait as Retry-After would say it, rounded up to a whole millisecond. */
export function msAsRetryAfter(ms: number): string {
  return String(Math.min(Math.ceil(ms), longestMs) / 1000);
}

export const plainNumber = /^\d+(\.\d+)?$/;

/** The delay that one or several Retry-After headers ask for; of several, the largest valid one. */
export function parseRetryAfter(value: string | string[] | undefined, context: RetryAfterContext): RetryAfter {
  if (value === undefined) return { kind: 'absent' };
  const values = typeof value === 'string' ? [value] : value;
  if (values.length === 0) return { kind: 'absent' };
  let longest: number | null = null;
  for (const one of values) {
    const ms = delayOf(trimWhitespace(one), context);
    if (ms !== null && (longest === null || ms > longest)) longest = ms;
  }
  const raw = values.join(', ');
  if (longest === null) return { kind: 'invalid', raw };
  const capped = longest > context.capMs;
  return { kind: 'delay', ms: capped ? context.capMs : longest, capped, raw };
}

/** Milliseconds (Infinity for a number beyond a double's range, which the cap then bounds), or null if invalid. */
function delayOf(text: string, context: RetryAfterContext): number | null {
  if (plainNumber.test(text)) {
    const ms = secondsToMs(text);
    // A shorter number stays a delay, also from a server whose clock began in 1970.
    if (!/^(?:\d{10}|\d{13})$/.test(text)) return ms;
    const aheadMs = Number(text.padEnd(13, '0')) - responseTimeMs(context);
    return Math.abs(aheadMs) <= nearMs ? Math.max(0, aheadMs) : ms;
  }
  const at = parseHttpDate(text, context.nowMs) ?? parseRfc3339(text);
  return at === null ? null : Math.max(0, at - responseTimeMs(context));
}

function responseTimeMs({ responseDate, nowMs }: RetryAfterContext): number {
  const [date = ''] = [responseDate ?? []].flat();
  return parseHttpDate(trimWhitespace(date), nowMs) ?? nowMs;
}

/** Rounds up to whole milliseconds. Works on the digits, because a floating-point error could add a millisecond. */
function secondsToMs(text: string): number {
  const [whole, fraction = ''] = text.split('.') as [string, string?];
  const ms = Number(whole) * 1000 + Number(fraction.slice(0, 3).padEnd(3, '0'));
  return /[1-9]/.test(fraction.slice(3)) ? ms + 1 : ms;
}

const dayNames = '(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)';
const longDayNames = '(?:Monday|Tuesday|Wednesday|Thursday|Friday|Saturday|Sunday)';
const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
const month = `(?<month>${months.join('|')})`;
const time = '(?<hour>\\d\\d):(?<minute>\\d\\d):(?<second>\\d\\d)';

/** HTTP allows only GMT and a day of two digits. Go writes `UTC`, Python `-0000`, and Java a day of one digit. */
const zone = '(?:GMT|UTC|(?<sign>[+-])(?<hours>[01]\\d|2[0-3]):?(?<minutes>[0-5]\\d))';
const imfFixdate = new RegExp(`^${dayNames}, (?<day>[ \\d]?\\d) ${month} (?<year>\\d{4}) ${time} ${zone}$`);
const rfc850Date = new RegExp(`^${longDayNames}, (?<day>\\d\\d?)-${month}-(?<year>\\d\\d) ${time} ${zone}$`);
const asctimeDate = new RegExp(`^${dayNames} ${month} (?<day>[ \\d]?\\d) ${time} (?<year>\\d{4})$`);
const offset = '(?:Z|(?<sign>[+-])(?<hours>[01]\\d|2[0-3]):(?<minutes>[0-5]\\d))';
const rfc3339Time = new RegExp(
  `^(?<year>\\d{4})-(?<month>\\d\\d)-(?<day>\\d\\d)[T ]${time}(?<fraction>\\.\\d+)?${offset}$`,
  'i',
);

/**
 * Milliseconds since 1970 of an HTTP-date in any of its three forms, or null where it is none, or names a day or an hour
 * that does not exist. A two-digit year is taken as RFC 9110 says: the latest that is not over 50 years ahead of `nowMs`.
 */
export function parseHttpDate(text: string, nowMs: number): number | null {
  const parts = (imfFixdate.exec(text) ?? rfc850Date.exec(text) ?? asctimeDate.exec(text))?.groups;
  if (parts === undefined) return null;
  const year = parts.year?.length === 2 ? fullYear(Number(parts.year), nowMs) : Number(parts.year);
  return utcMs(year, months.indexOf(parts.month as string), parts);
}

/** Milliseconds since 1970, rounded up, or null. A time without an offset names no moment. */
function parseRfc3339(text: string): number | null {
  const parts = rfc3339Time.exec(text)?.groups;
  if (parts === undefined) return null;
  const ms = utcMs(Number(parts.year), Number(parts.month) - 1, parts);
  return ms === null ? null : ms + secondsToMs(`0${parts.fraction ?? ''}`);
}

/** null: the day or the time does not exist. */
function utcMs(year: number, monthIndex: number, parts: Readonly<Record<string, string>>): number | null {
  const day = Number(parts.day);
  const hour = Number(parts.hour);
  const minute = Number(parts.minute);
  const second = Number(parts.second);
  // 60 is a leap second, which the grammar allows; it becomes the second after.
  if (hour > 23 || minute > 59 || second > 60) return null;
  const midnight = new Date(0);
  // Not Date.UTC: it takes the years 0 to 99 for 1900 to 1999.
  midnight.setUTCFullYear(year, monthIndex, day);
  // 30 February rolls over into March, so refuse it.
  if (midnight.getUTCMonth() !== monthIndex || midnight.getUTCDate() !== day) return null;
  const localMs = midnight.getTime() + ((hour * 60 + minute) * 60 + second) * 1000;
  const { sign, hours = 0, minutes = 0 } = parts;
  const offsetMs = (Number(hours) * 60 + Number(minutes)) * 60_000;
  return sign === '-' ? localMs + offsetMs : localMs - offsetMs;
}

function fullYear(twoDigits: number, nowMs: number): number {
  const thisYear = new Date(nowMs).getUTCFullYear();
  const candidate = thisYear - (thisYear % 100) + twoDigits;
  if (candidate > thisYear + 50) return candidate - 100;
  return candidate <= thisYear - 50 ? candidate + 100 : candidate;
}

/** Optional whitespace of a field value is SP and HTAB only (RFC 9110, 5.6.3); trim() would take much more. */
function trimWhitespace(text: string): string {
  // Not by `/[ \t]+$/`, which takes quadratic time for blanks in the middle.
  let end = text.length;
  while (end > 0 && isBlank(text[end - 1])) end -= 1;
  let start = 0;
  while (start < end && isBlank(text[start])) start += 1;
  return text.slice(start, end);
}

function isBlank(character: string | undefined): boolean {
  return character === ' ' || character === '\t';
}
