/**
 * Encodes a JSON body as `multipart/form-data` (RFC 7578). Each member is a part. An object with `base64` is a file, and a list
 * of files is one part for each. Any other object or array is sent as JSON.
 *
 * Invariants:
 * - The same body gives the same bytes, so an API that compares a repeated call with the first one finds them equal.
 * - No name, filename or content can end its header or its part.
 */

import { quoted } from '../../../../system/errors.ts';
import { JsonReader, writtenMember } from '../../../../system/json/json-reader.ts';
import { sha256 } from '../../../../system/sha256.ts';
import { base64Rule, isBase64 } from './base64.ts';
import { BodyError, lengthGuard, wellFormed } from './body-error.ts';
import { fieldValue } from './form.ts';

/** Throws a BodyError. */
export function encodeMultipart(json: string): { readonly contentType: string; readonly body: Buffer } {
  const reader = new JsonReader(json);
  if (reader.peek() !== '{') throw new BodyError('must be an object to be sent as multipart/form-data');
  // A body cannot contain its own hash, so no part contains the boundary.
  const boundary = `sluice-${sha256(json).slice(0, 40)}`;
  const count = lengthGuard(json);
  const pieces: Buffer[] = [];
  // The text since the last piece. It is kept short, because a string of many parts takes many times their memory.
  let text = '';
  const add = (more: string) => {
    count(more.length);
    text += more;
    if (text.length < 65_536) return;
    pieces.push(Buffer.from(text));
    text = '';
  };
  reader.eachMember((name) => {
    const head = `--${boundary}\r\nContent-Disposition: form-data; name="${escaped(name)}"`;
    const isNested = '{['.includes(reader.peek());
    const value = wellFormed(fieldValue(reader));
    const files = isNested ? filesIn(name, value) : [];
    if (files.length === 0) add(`${head}${isNested ? '\r\nContent-Type: application/json' : ''}\r\n\r\n${value}\r\n`);
    for (const { filename, content_type, base64 } of files) {
      add(`${head}; filename="${escaped(filename)}"\r\nContent-Type: ${content_type}\r\n\r\n`);
      pieces.push(Buffer.from(text), Buffer.from(base64, 'base64'));
      text = '\r\n';
    }
  });
  pieces.push(Buffer.from(`${text}--${boundary}--\r\n`));
  return { contentType: `multipart/form-data; boundary=${boundary}`, body: Buffer.concat(pieces) };
}

type File = Readonly<Record<'filename' | 'content_type' | 'base64', string>>;

/** The files of a member; empty: it is not a file or a list of files. */
function filesIn(name: string, json: string): File[] {
  const reader = new JsonReader(json);
  const files: File[] = [];
  let hasOthers = false;
  const read = () => {
    const { text } = reader.written();
    if (writtenMember(new JsonReader(text), 'base64') === undefined) hasOthers = true;
    else files.push(fileOf(name, JSON.parse(text) as Record<string, unknown>));
  };
  if (reader.peek() === '[') reader.eachElement(read);
  else read();
  if (hasOthers && files.length > 0) throw new BodyError(`has a list ${quoted(name)} of files and other values`);
  return files;
}

function fileOf(name: string, members: Readonly<Record<string, unknown>>): File {
  const { filename, content_type = 'application/octet-stream', base64, ...others } = members;
  const wrong = (problem: string) => new BodyError(`has a file ${quoted(name)} ${problem}`);
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    throw wrong(`with the member ${quoted(unknown)}; a file has filename, content_type and base64`);
  }
  if (typeof filename !== 'string') throw wrong('whose filename must be a string');
  if (typeof content_type !== 'string' || !/^[\x20-\x7e]+$/.test(content_type)) {
    throw wrong('whose content_type must be a media type such as image/png');
  }
  if (typeof base64 !== 'string' || !isBase64(base64)) throw wrong(`whose content ${base64Rule}`);
  return { filename, content_type, base64 };
}

/** Browsers escape quotes and line breaks in this way. A backslash would hide the closing quote from some parsers. */
function escaped(name: string): string {
  return wellFormed(name).replace(/["\\\p{Cc}]/gu, encodeURIComponent);
}
