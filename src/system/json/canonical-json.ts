/**
 * One text for all spellings of a JSON value (RFC 8785, JSON Canonicalization Scheme): no white space, members sorted by
 * UTF-16 code units, numbers as ECMAScript writes doubles. Fingerprints are hashes of this text, so two bodies that differ
 * only in spacing or in the order of members are one request. There are two differences from the RFC. A lone surrogate,
 * which the RFC calls an error, is written as its escape (`\udxxx`), because a body may contain one. And in
 * `exactCanonicalJson`, a number keeps the digits that a double would lose.
 */
import { exactNumber } from './exact-number.ts';
import { JsonReader } from './json-reader.ts';
import { isObject } from './members.ts';

/**
 * Throws a RangeError for a number that is not finite (RFC 8785 section 3.2.2.3). Recurses once per level, so the caller
 * must limit the nesting (`exceededLimit`).
 */
export function canonicalJson(value: unknown): string {
  return JSON.stringify(sorted(value));
}

/** The same as `canonicalJson`, without sorting one member again. @param form of that member; undefined: not known */
export function canonicalWithMember(value: unknown, known: string, form: string | undefined): string {
  if (form === undefined || !isObject(value)) return canonicalJson(value);
  let members = '';
  for (const name of sortedNames(value)) {
    members += `${members && ','}${JSON.stringify(name)}:${name === known ? form : canonicalJson(value[name])}`;
  }
  return `{${members}}`;
}

/** The canonical form of a well-formed text. It differs from `canonicalJson` only where a double would lose digits. */
export function exactCanonicalJson(text: string): string {
  // A double keeps any 15 digits, and a short text cannot nest too deeply.
  if (text.length <= 2_000 && !/[\d.]{16}|\d[eE]/.test(text)) return canonicalJson(JSON.parse(text));
  const reader = new JsonReader(text);
  const read = (): string => {
    const first = reader.peek();
    if (first === '"') return JSON.stringify(reader.string());
    if (first === '[') return `[${joined((add) => reader.eachElement((at) => add(at > 0 ? `,${read()}` : read())))}]`;
    if (first !== '{') {
      const { text: token } = reader.written();
      // Words and short integers are canonical.
      return /^(?:[a-z]+|\d{1,15})$/.test(token) ? token : exactNumber(token);
    }
    const members = new Map<string, string>();
    reader.eachMember((name) => members.set(name, read()));
    const memberOf = (name: string, at: number) => `${at > 0 ? ',' : ''}${JSON.stringify(name)}:${members.get(name)}`;
    return `{${joined((add) => {
      for (const [at, name] of [...members.keys()].sort().entries()) add(memberOf(name, at));
    })}}`;
  };
  return read();
}

/** Joins short pieces early, because millions of them would take many times the memory of their text. Copies no long piece. */
function joined(produce: (add: (piece: string) => void) => void): string {
  let text = '';
  const pieces: string[] = [];
  produce((piece) => {
    if (piece.length > 4_096) text += pieces.splice(0).join('') + piece;
    else if (pieces.push(piece) === 4_096) text += pieces.splice(0).join('');
  });
  return text + pieces.join('');
}

/** A copy with its members in order. All else JSON.stringify writes canonically: shortest doubles, -0 as 0, and the escapes. */
function sorted(value: unknown): unknown {
  if (typeof value === 'number' && !Number.isFinite(value)) throw new RangeError(`${value} has no form in JSON`);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(sorted);
  const members = value as Record<string, unknown>;
  const names = sortedNames(members);
  if (names.some(isSpecialName)) {
    return new Proxy(members, { ownKeys: () => names, get: (_, name: string) => sorted(members[name]) });
  }
  const copy: Record<string, unknown> = {};
  for (const name of names) copy[name] = sorted(members[name]);
  return copy;
}

/** By UTF-16 code units. `sort` takes several times as long for the few members that most objects have. */
function sortedNames(object: object): string[] {
  const names = Object.keys(object);
  if (names.length > 16) return names.sort();
  for (let next = 1; next < names.length; next++) {
    const name = names[next]!;
    let at = next;
    for (; at > 0 && names[at - 1]! > name; at--) names[at] = names[at - 1]!;
    names[at] = name;
  }
  return names;
}

/** An object lists integer names first, by their value. Assigning to `__proto__` adds no member. */
function isSpecialName(name: string): boolean {
  const first = name.charCodeAt(0);
  return (first >= 0x30 && first <= 0x39) || name === '__proto__';
}
