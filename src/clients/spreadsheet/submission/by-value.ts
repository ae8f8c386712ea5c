/**
 * Compares requests by what their cells mean, because a spreadsheet saves `12.50` as `12.5`, `2027-01-31` as
 * `1/31/2027`, and `true` as `TRUE`. Each request gets a few *readings*, and two requests match if they share one.
 *
 * `1/2/2027` is a day in January or in February, so the readings come in two lists, one for each order. A reading
 * names its order. So `1/2/2027` matches `2027-01-02` and `2027-02-01`, but it never matches `2/1/2027`.
 *
 * A month's name, a rounded number and an integer of over 15 digits match no other spelling, so they make a new row.
 */
import { percentDecoded } from '../../../system/request/percent-decoded.ts';
import { normalForms } from '../calls/normal-forms.ts';
import { plainNumbers } from '../calls/number-spellings.ts';
import { hashOf } from './hash-index.ts';

const date = /(?<![\w./-])(\d{4}|\d\d?)([-/.])(\d\d?)\2(\d{4}|\d\d?)(?![\d/-]|\.\d)(?:[T ](?=\d\d?:))?/g;
const time = /(?<![\d:])(\d\d?):(\d\d)(:\d\d)?(?:\s?([AP])M\b)?/gi;
const numberInText = /(?<![\w.,:/-])\d+(?:[.,]\d+)*(?![\w:/-]|[.,]\d)/g;

/** A text with two readings is written as `⟦order:first¦second⟧`, until `readingsOf` chooses each in turn. */
const choices = { order: /⟦order:(.*?)¦(.*?)⟧/g, mark: /⟦mark:(.*?)¦(.*?)⟧/g, seconds: /⟦seconds:(.*?)¦(.*?)⟧/g };

export interface Source {
  /** The request was sent earlier, so a spreadsheet may have cut the seconds off its times since. */
  readonly isEarlier: boolean;
  /** A template can have put a number into a longer text, as in `{amount} EUR`. */
  readonly hasTemplate: boolean;
}

/** Returns the readings with the month first, and those with the day first. Without a date, one list serves for both. */
export function readingsOf(values: readonly unknown[], source: Source): string[][] {
  const text = JSON.stringify(values, (_name, value) => {
    if (typeof value === 'string') return meaningOf(value, source);
    return typeof value === 'object' ? value : (plainNumbers(String(value))[0] ?? String(value));
  });
  return choose(text, choices.order).map((each) =>
    choose(each, choices.mark).flatMap((one) => choose(one, choices.seconds)),
  );
}

/**
 * A quick hash that all matching requests share: it covers only their letters and their digits 1 to 9, without dates,
 * times and words for a missing value. Readings are slow, so only a call with the outline of some row gets them.
 */
export function outlineOf(path: string, members: ReadonlyMap<string, unknown>): number {
  const values = [...members.keys()].sort().map((member) => members.get(member));
  const texts = values.map((value) => (typeof value === 'object' ? JSON.stringify(value) : value));
  const text = [...partsOfPath(path), ...texts].join('|').normalize('NFKC').replace(date, '').replace(time, '');
  return hashOf(text.toLowerCase().replace(/null|\\n|(?<=\d)e[-+]?\d+|[^1-9a-z]/g, ''));
}

/** The segments of a path, and the names and values of its query. */
export function partsOfPath(path: string): string[] {
  return path.split(/[/?&=]/).map(percentDecoded);
}

function meaningOf(cell: string, { isEarlier, hasTemplate }: Source): string {
  const [text = '', withComma = text] = normalForms(cell);
  if (withComma !== text) return either('mark', text, withComma);
  if (/^(true|false)$/i.test(text)) return text.toLowerCase();
  const numbered = hasTemplate ? text.replace(numberInText, (number) => plainNumbers(number)[0] ?? number) : text;
  return numbered.replace(date, dateOf).replace(time, (_all, hour, minute, written, half, at, whole) => {
    const hours = half ? (hour % 12) + (/p/i.test(half) ? 12 : 0) : Number(hour);
    const seconds = written ?? ':00';
    const followsDate = whole[at - 1] === '⟧';
    if (!followsDate) return `${hours}:${minute}${seconds}`;
    if (`${hours}:${minute}${seconds}` === '0:00:00') return '';
    return `${hours}:${minute}${either('seconds', seconds, isEarlier ? '' : (written ?? ''))}`;
  });
}

/** Leaves out the century, as some spreadsheets do. */
function dateOf(_all: string, first: string, separator: string, second: string, third: string): string {
  const isYearFirst = first.length === 4;
  const [year, day, month] = (isYearFirst ? [first, third, second] : [third, first, second]).map(Number);
  const dayFirst = `${year! % 100}-${month}-${day}`;
  const monthFirst = isYearFirst || separator === '.' ? dayFirst : `${year! % 100}-${day}-${month}`;
  return either('order', `m${monthFirst}`, `d${dayFirst}`);
}

function either(choice: keyof typeof choices, first: string, second: string): string {
  return `⟦${choice}:${first}¦${second}⟧`;
}

function choose(text: string, choice: RegExp): string[] {
  return [...new Set([text.replace(choice, '$1'), text.replace(choice, '$2')])];
}
