/**
 * Scans JSON text for excessive size, and for numbers that `JSON.parse` would change. All scans read the text once
 * from left to right, without recursion, and skip strings by native search.
 */
import { jsonPointer } from './schema-faults.ts';

/** A number in a JSON text that a double cannot carry. */
export interface UnsafeNumber {
  /** JSON pointer (RFC 6901), from the root. Where it would be very long, to a value around the number. */
  readonly pointer: string;
  /** As it is written. */
  readonly token: string;
}

const quote = 0x22;
const comma = 0x2c;
const minus = 0x2d;
const zero = 0x30;
const nine = 0x39;
const colon = 0x3a;
const openBracket = 0x5b;
const backslash = 0x5c;
const closeBracket = 0x5d;
const openBrace = 0x7b;
const closeBrace = 0x7d;

export interface JsonLimits {
  /** How deep arrays and objects may nest. */
  readonly levels: number;
  /** How many arrays, objects and members there may be: each takes some 50 bytes once it is parsed. */
  readonly values: number;
  /** Limits the length of all lists together. Default: no limit. */
  readonly commas?: number;
}

/** Which limit a text exceeds; null: none. The text need not be well formed. */
export function exceededLimit(
  text: string,
  { levels, values, commas = text.length }: JsonLimits,
): keyof JsonLimits | null {
  let depth = 0;
  let count = 0;
  let commasLeft = commas;
  for (let at = 0; at < text.length; at++) {
    const char = text.charCodeAt(at);
    if (char === quote) at = endOfString(text, at);
    else if (char === openBracket || char === openBrace) {
      if (++depth > levels) return 'levels';
      if (++count > values) return 'values';
    } else if (char === closeBracket || char === closeBrace) depth--;
    else if (char === colon && ++count > values) return 'values';
    else if (char === comma && --commasLeft < 0) return 'commas';
  }
  return null;
}

/** Whether a parsed value holds a number beyond ±(2^53-1) anywhere. Only then must its text be scanned. */
export function holdsLargeNumber(value: unknown): boolean {
  if (typeof value === 'number') return !(Math.abs(value) <= Number.MAX_SAFE_INTEGER);
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.some(holdsLargeNumber);
  for (const name of Object.keys(value)) {
    if (holdsLargeNumber((value as Record<string, unknown>)[name])) return true;
  }
  return false;
}

/** Longest pointer of an unsafe number, in characters. */
const longestPointer = 512;

/** An array or object that is open where the text is being read. */
interface Container {
  readonly parent: Container | undefined;
  readonly isArray: boolean;
  /** Of the current element. */
  index: number;
  /** Where the current member's name is in the text. */
  nameStart: number;
  nameEnd: number;
  /** Shared with the containers that count together with this one. */
  readonly found: { count: number };
  /** The parsed value and its pointer. Found only if it contains a number to check. */
  place: { readonly value: unknown; readonly pointer: string } | undefined;
}

/**
 * Finds the numbers in a JSON text that parsing would change: an integer (without fraction and exponent) beyond ±(2^53-1), or a
 * number beyond the range of a double. RFC 8259, section 6, expects numbers with a fraction or an exponent to be doubles, so
 * they pass. The time grows only with the length of the text.
 * @param text well-formed JSON.
 * @param value the result of `JSON.parse`. If members have the same name, only the last one counts, as in `JSON.parse`.
 * @param most returns at most this many for each value that is nested `level` levels deep.
 */
export function unsafeNumbers(
  text: string,
  value: unknown,
  { most, level }: { readonly most: number; readonly level: number },
): UnsafeNumber[] {
  const found: UnsafeNumber[] = [];
  const top = { count: 0 };
  const placeOf = (container: Container): NonNullable<Container['place']> =>
    (container.place ??=
      container.parent === undefined ? { value, pointer: '' } : memberOf(container.parent, placeOf(container.parent)));
  const memberOf = ({ isArray, index, nameStart, nameEnd }: Container, around: NonNullable<Container['place']>) => {
    const name = isArray ? String(index) : (JSON.parse(text.slice(nameStart, nameEnd)) as string);
    const { value: from, pointer } = around;
    const isThere = typeof from === 'object' && from !== null && Object.hasOwn(from, name);
    const fits = pointer.length + name.length < longestPointer;
    return {
      value: isThere ? (from as Record<string, unknown>)[name] : undefined,
      pointer: fits ? jsonPointer([name], pointer) : pointer,
    };
  };
  let inner: Container | undefined;
  let depth = 0;
  let expectName = false;
  const number = /-?[\d.eE+-]+/y;

  for (let at = 0; at < text.length; at++) {
    const char = text.charCodeAt(at);
    if (char === quote) {
      const end = endOfString(text, at);
      if (expectName) {
        inner!.nameStart = at;
        inner!.nameEnd = end + 1;
        expectName = false;
      }
      at = end;
    } else if (char === openBracket || char === openBrace) {
      const isArray = char === openBracket;
      const counted = depth === level ? { count: 0 } : (inner?.found ?? top);
      inner = { parent: inner, isArray, index: 0, nameStart: 0, nameEnd: 0, found: counted, place: undefined };
      depth += 1;
      expectName = !isArray;
    } else if (char === closeBracket || char === closeBrace) {
      inner = inner?.parent;
      depth -= 1;
      expectName = false;
    } else if (char === comma) {
      if (inner!.isArray) inner!.index++;
      else expectName = true;
    } else if (char === minus || (char >= zero && char <= nine)) {
      number.lastIndex = at;
      const token = number.exec(text)![0];
      at += token.length - 1;
      const counted = inner?.found ?? top;
      if (counted.count >= most || !changesWhenParsed(token)) continue;
      const place = inner === undefined ? { value, pointer: '' } : memberOf(inner, placeOf(inner));
      if (place.value !== Number(token)) continue;
      found.push({ pointer: place.pointer, token });
      counted.count += 1;
    }
  }
  return found;
}

function changesWhenParsed(token: string): boolean {
  // The shortest one is 1e309 or -2^53 in digits; most numbers are shorter.
  if (token.length < 5) return false;
  const parsed = Math.abs(Number(token));
  if (parsed <= Number.MAX_SAFE_INTEGER) return false;
  return parsed === Number.POSITIVE_INFINITY || !/[.eE]/.test(token);
}

/** Position of the quote that ends the string which begins at `start`; the text's end where none does. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end !== -1; end = text.indexOf('"', end + 1)) {
    let before = end - 1;
    while (text.charCodeAt(before) === backslash) before--;
    // An even number of backslashes: none of them escapes the quote.
    if ((end - before) % 2 === 1) return end;
  }
  return text.length;
}
