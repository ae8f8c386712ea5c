/**
 * Replaces secrets with asterisks in responses and errors, before anything is stored or logged. An API may answer
 * `Invalid key abc+1234`, and may write the `+` as `%2B`, `\u002B` or `&#43;`. So this file finds a secret also where
 * JSON, a URL or HTML has escaped it, and in UTF-16.
 *
 * Texts under 8 characters stay: redacting short common text would garble every answer. A caller can list a short
 * secret with its name instead, as in `"password":"abc"`.
 */
import { withoutInvisibleEnds } from '../../../system/request/header-secret.ts';

/** Shortest secret, in characters, that is redacted. */
export const shortestSecret = 8;
/** Takes the place of a secret in a text. In a body, it can be longer. */
export const blot = '*'.repeat(shortestSecret);
const asterisk = 0x2a;
const backslash = 0x5c;
/** The most bytes that a body needs for one byte of a secret: an escape of JSON within JSON, such as `\\u002B`, in UTF-16. */
export const longestEscape = 14;
/** A secret with its name, as in `"password": "abc"`. Only the value is replaced, so that JSON stays JSON. */
export const namedSecret = /^((\\?["'])[^"']*(?:pass|secret|token|key)[^"']*\2 ?: ?\2).+(\2)$/is;

/**
 * The texts to look for, longest first: one may be part of another, and must not break it up before it is found. A secret is
 * repeated as it is, or as JSON and URLs write it.
 */
export function longEnough(secrets: readonly string[]): readonly string[] {
  if (secrets.length === 0) return secrets;
  const texts = secrets
    .flatMap(readings)
    .filter((secret) => secret.length >= shortestSecret)
    .flatMap(spellings);
  return [...new Set(texts)].sort((a, b) => b.length - a.length);
}

/**
 * The forms in which an API may repeat a secret that has spaces or characters outside ASCII. It may have trimmed the
 * ends, joined spaces for a signature, removed a scheme such as `Bearer`, or mistaken Latin-1 for UTF-8 or the reverse.
 */
function readings(secret: string): string[] {
  if (/^[\x21-\x7e]*$/.test(secret)) return [secret];
  const trimmed = withoutInvisibleEnds(secret);
  if (trimmed.length < shortestSecret) return [secret];
  const forms = [
    trimmed,
    trimmed.replace(/[ \t]+/g, ' '),
    trimmed.replace(/^(?:bearer|basic|token)\s+/i, ''),
    Buffer.from(trimmed, 'latin1').toString(),
    Buffer.from(trimmed).toString('latin1'),
  ];
  return [...new Set(forms)];
}

function spellings(secret: string): string[] {
  return isPlain(secret) ? [secret] : [secret, JSON.stringify(secret).slice(1, -1), encodeURIComponent(secret)];
}

/** Whether URLs and HTML leave every character as it is. Forms and older encoders escape the tilde. */
function isPlain(text: string): boolean {
  return /^[\w.-]*$/.test(text);
}

/** @param secrets the result of `longEnough` */
export function redactText(text: string, secrets: readonly string[]): string {
  let blotted = text;
  for (const secret of secrets) blotted = blotted.replaceAll(secret, (found) => blotOut(found));
  if (secrets.length === 0 || !mayHaveEscapes(blotted, secrets)) return blotted;
  for (const secret of secrets) {
    for (const [start, end] of findEscaped(blotted, secret).reverse())
      blotted = `${blotted.slice(0, start)}${blotOut(blotted.slice(start, end))}${blotted.slice(end)}`;
  }
  return blotted;
}

function blotOut(found: string, keepsLength = false): string {
  const [, before = '', , after = ''] = namedSecret.exec(found) ?? [];
  return (keepsLength ? before.padEnd(found.length - after.length, '*') : before + blot) + after;
}

function blotOutBytes(bytes: Buffer, start: number, end: number): void {
  bytes.write(blotOut(bytes.toString('latin1', start, end), true), start, 'latin1');
}

/**
 * Redacts in place and keeps the length, so size limits still hold.
 * @param secrets the result of `longEnough`
 * @param until only secrets that start before this position
 */
export function redactBytes(bytes: Buffer, secrets: readonly string[], until = bytes.length): void {
  if (secrets.length === 0) return;
  redactNarrow(bytes, secrets, until);
  inUtf16(bytes, (narrow) => redactNarrow(narrow, secrets, until / 2));
}

function redactNarrow(bytes: Buffer, secrets: readonly string[], until: number): void {
  for (const secret of secrets) {
    const length = Buffer.byteLength(secret);
    redactEach(bytes, secret, 'utf8', until);
    // A header carries its characters as Latin-1.
    if (length > secret.length) redactEach(bytes, secret, 'latin1', until);
  }
  if (bytes.includes(backslash) || !secrets.every(isPlain)) redactEscaped(bytes, secrets, until);
}

function redactEach(bytes: Buffer, secret: string, encoding: BufferEncoding, until: number): void {
  const length = Buffer.byteLength(secret, encoding);
  let at = bytes.indexOf(secret, 0, encoding);
  for (; at !== -1 && at < until; at = bytes.indexOf(secret, at + length, encoding)) {
    blotOutBytes(bytes, at, at + length);
  }
}

/**
 * In UTF-16, every second byte of a secret is 0. So this redacts the even bytes and the odd bytes, each as a text of their own.
 * It covers both byte orders, and does not depend on the charset that the response declares.
 */
function inUtf16(bytes: Buffer, redact: (narrow: Buffer) => void): void {
  if (!bytes.includes(0)) return;
  for (const first of [0, 1]) {
    const narrow = Buffer.allocUnsafe((bytes.length - first + 1) >> 1);
    for (let at = 0; at < narrow.length; at++) narrow[at] = bytes[first + 2 * at]!;
    redact(narrow);
    for (let at = 0; at < narrow.length; at++) bytes[first + 2 * at] = narrow[at]!;
  }
}

function redactEscaped(bytes: Buffer, secrets: readonly string[], until: number): void {
  // One character for each byte, so positions stay the same.
  const text = bytes.toString('latin1');
  if (!mayHaveEscapes(text, secrets)) return;
  for (const [start, end] of secrets.flatMap((secret) => findEscaped(text, secret))) {
    if (start < until) blotOutBytes(bytes, start, end);
  }
}

/** A quick test for any escape of JSON, a URL or HTML. Without one, the slow `findEscaped` is skipped. */
function mayHaveEscapes(text: string, secrets: readonly string[]): boolean {
  return /\\(?:\/|u00|u[fF]{3})/.test(text) || (!secrets.every(isPlain) && /%[2-7]|&[#a-z]/.test(text));
}

/**
 * A secret is matched in pieces of this many characters, each with its own regular expression. One expression for a
 * whole token would take a long time to compile, or overflow the stack.
 */
const pieceLength = 32;

/**
 * Encoders of JSON, URLs and HTML differ in the characters that they escape, such as `\/`, `\u002B`, `%2b` or `&#43;`. So this
 * finds every mixture.
 */
function findEscaped(text: string, secret: string): [start: number, end: number][] {
  if (!mayContain(text, secret)) return [];
  const characters = Array.from(secret);
  const source = (from: number, length: number) =>
    characters
      .slice(from, from + length)
      .map((character, at) => characterPattern(character, from + at))
      .join('');
  // `%25` at the end of a piece can be an escaped `%` or three plain characters. A lookahead into the next piece
  // decides.
  const piece = (from: number, flags: string) =>
    new RegExp(`${source(from, pieceLength)}(?=${source(from + pieceLength, shortestSecret)})`, flags);
  const first = piece(0, 'g');
  const later = new Map<number, RegExp>();
  const found: [number, number][] = [];
  for (let match = first.exec(text); match !== null; match = first.exec(text)) {
    let end = first.lastIndex;
    // A pattern that fails sets `lastIndex` to 0.
    for (let from = pieceLength; from < characters.length && end > 0; from += pieceLength) {
      const next = later.getOrInsertComputed(from, () => piece(from, 'y'));
      next.lastIndex = end;
      next.test(text);
      end = next.lastIndex;
    }
    if (end > 0) found.push([match.index, end]);
    first.lastIndex = end > 0 ? end : match.index + 1;
  }
  return found;
}

/**
 * A quick test that avoids compiling the patterns. A signed call has a new secret each time, and compiling would take
 * longer than the call. Encoders rarely escape letters and digits. So unless the text has such an escape, it must
 * contain each run of letters and digits of the secret unchanged.
 */
function mayContain(text: string, secret: string): boolean {
  const runs = secret.match(/[A-Za-z\d]+/g) ?? [];
  return runs.every((run) => text.includes(run)) || /\\u00(?:3\d|[46][1-9a-f]|[57][\da])/i.test(text);
}

/**
 * After this many characters of a secret, letters and digits match only unescaped, as encoders leave them. That keeps
 * the patterns of a long token small.
 */
const maxEscapedLetters = 256;

const htmlNames: Readonly<Record<string, string>> = { '&': 'amp', '<': 'lt', '>': 'gt', '"': 'quot', "'": 'apos' };

function characterPattern(character: string, at: number): string {
  if (at >= maxEscapedLetters && /\w/.test(character)) return character;
  const anyCase = (letter: string) => `[${letter}${letter.toUpperCase()}]`;
  const ways = escapesOf(character).map((way) => way.replace(/[a-f]/g, anyCase).replaceAll('\\', '\\\\'));
  return `(?:${ways.join('|')}|\\u${hexOf(character)})`;
}

/** How JSON, URLs and HTML can write a character, in lower case. */
export function escapesOf(character: string): string[] {
  const [code, hex] = [character.charCodeAt(0), hexOf(character)];
  const ways = [`\\u${hex}`];
  if (isPlain(character)) return ways;
  ways.push(`%${hex.slice(2)}`, `&#x${hex.slice(2)};`, `&#${code};`, `&#0${code};`);
  if (character in htmlNames) ways.push(`&${htmlNames[character]};`);
  // An API may repeat JSON inside a JSON string, which escapes its backslashes.
  ways.push(`\\\\u${hex}`);
  if (character === '/') ways.push('\\/', '\\\\/', '\\\\\\/');
  return ways;
}

function hexOf(character: string): string {
  return character.charCodeAt(0).toString(16).padStart(4, '0');
}

/** Shortest beginning of a secret, in bytes, that is redacted where a text breaks off in it. */
const shortestBeginning = 4;

/** Redacts the start of a secret at the end of a truncated body. @param secrets the result of `longEnough` */
export function redactCutSecret(bytes: Buffer, secrets: readonly string[]): void {
  if (secrets.length === 0) return;
  const end = bytes.subarray(-longestEscape * secrets[0]!.length);
  redactBeginning(end, secrets);
  inUtf16(end, (narrow) => redactBeginning(narrow, secrets));
}

function redactBeginning(bytes: Buffer, secrets: readonly string[]): void {
  for (const secret of secrets) {
    const whole = Buffer.from(secret);
    for (let length = Math.min(whole.length - 1, bytes.length); length >= shortestBeginning; length -= 1) {
      const end = bytes.subarray(bytes.length - length);
      if (end.equals(whole.subarray(0, length))) end.fill(asterisk);
    }
  }
}
