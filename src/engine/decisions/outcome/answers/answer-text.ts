/**
 * Reads the bytes of a response as text. Rules, costs, messages and exports all use this file, so they read the same text.
 * A byte order mark decides first, then the declared charset, and UTF-8 is the default (https://encoding.spec.whatwg.org/#decode).
 */
import { TextDecoder } from '@exodus/bytes/encoding-browser.js';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';

/** Empty: the response has no type. */
export function contentTypeOf({ headers }: Pick<UpstreamAnswer, 'headers'>): string {
  const header = headers['content-type'];
  return typeof header === 'string' ? header : (header?.[0] ?? '');
}

/** Invalid bytes become U+FFFD. */
export function answerText(bytes: Buffer, contentType: string): string {
  const charset = charsetOf(bytes, contentType);
  return charset === utf8 ? withoutMark(bytes).toString() : new TextDecoder(charset).decode(bytes, inPieces);
}

/** Small enough to be read in a few milliseconds. */
const pieceBytes = 32 * 1024;

/** The same text as `answerText`, in pieces. */
export function* answerTextPieces(bytes: Buffer, contentType: string): Generator<string> {
  const decoder = textDecoderOf(bytes, contentType);
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    yield decoder.decode(bytes.subarray(at, at + pieceBytes), inPieces);
  }
}

/** @param start the first bytes of the body */
export function textDecoderOf(start: Buffer, contentType: string): InstanceType<typeof TextDecoder> {
  return new TextDecoder(charsetOf(start, contentType));
}

/** The text as UTF-8. If it is UTF-8 already, it is neither copied nor checked. null: it is not valid in its charset. */
export function answerUtf8(bytes: Buffer, contentType: string): Buffer | null {
  const charset = charsetOf(bytes, contentType);
  if (charset === utf8) return withoutMark(bytes);
  try {
    return Buffer.from(new TextDecoder(charset, { fatal: true }).decode(bytes, inPieces));
  } catch {
    return null;
  }
}

/** Whether the bytes are read as they are: as UTF-8, from the first byte on. */
export function isReadAsIs(bytes: Buffer, contentType: string): boolean {
  return charsetOf(bytes, contentType) === utf8 && withoutMark(bytes) === bytes;
}

const utf8 = 'utf-8';
/** Leaves out a last character that is cut. */
const inPieces = { stream: true };

/** Some servers add a charset to every type, also to pictures. */
const textTypes = /^\s*(?:$|text\/|[^;]*(?:json|[/+]xml|script|yaml|csv|graphql|urlencoded)\s*(?:;|$))/i;
const charsetParameter = /;[ \t]*charset[ \t]*=[ \t]*["']?([^\s"',;]*)/i;

function charsetOf(bytes: Buffer, contentType: string): string {
  const mark = bytes.length < 2 ? 0 : bytes.readUInt16BE(0);
  const marked = mark === 0xfffe ? 'utf-16le' : mark === 0xfeff ? 'utf-16be' : undefined;
  const label = marked ?? charsetParameter.exec(contentType)?.[1]?.toLowerCase() ?? utf8;
  // UTF-8 contains ASCII, and is the likelier source of any other byte.
  if (label === utf8 || label === 'us-ascii' || withoutMark(bytes) !== bytes || !textTypes.test(contentType))
    return utf8;
  // Without a mark, the first character shows the byte order, because it is nearly always ASCII.
  if (label === 'utf-16' && bytes[0] === 0) return 'utf-16be';
  try {
    return new TextDecoder(label).encoding;
  } catch {
    return utf8;
  }
}

function withoutMark(bytes: Buffer): Buffer {
  return bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? bytes.subarray(3) : bytes;
}
