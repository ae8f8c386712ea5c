/** Decoders and encoders for UTF-8, UTF-16 and the encodings with one byte for each character. TextDecoder names them. */

import { excerpt, FileError } from './file-error.ts';
import { option, sentence } from './sentence.ts';

const multiByte = /^(gb|big5|euc-|iso-2022|shift_jis)/;

/** The standard name for a label such as `latin1` or `UTF8`. */
export function encodingNamed(label: string): string {
  const advice = 'Use utf-8, utf-16le, utf-16be, or an encoding with single bytes such as windows-1252.';
  let name: string;
  try {
    name = new TextDecoder(label.replace(/^utf16/i, 'utf-16')).encoding;
  } catch (error) {
    throw new FileError(sentence`${option('--encoding')} ${excerpt(label)} is unknown. ${advice}`, { cause: error });
  }
  if (multiByte.test(name)) throw new FileError(sentence`${option('--encoding')} ${name} is not supported. ${advice}`);
  return name;
}

/** Decodes piece after piece; no piece ends the text. Throws a TypeError for bytes that the encoding does not have. */
export function decoderFor(encoding: string, fatal = true): (piece?: Uint8Array) => string {
  const decoder = new TextDecoder(encoding, { fatal, ignoreBOM: true });
  // Without `stream`, Node 20 decodes windows-1252 as ISO 8859-1, which has no euro sign.
  return (piece) => decoder.decode(piece, { stream: piece !== undefined });
}

/** A character that the encoding lacks is written as in JSON, for example `\u0141`. */
export function encoderFor(encoding: string): (text: string) => Uint8Array {
  if (encoding === 'utf-8') return (text) => new TextEncoder().encode(text);
  if (encoding.startsWith('utf-16')) return (text) => utf16(text, encoding === 'utf-16le');
  const characters = decoderFor(encoding, false)(Uint8Array.from({ length: 256 }, (_, byte) => byte));
  const byteOf = new Map([...characters].map((character, byte) => [character.charCodeAt(0), byte]));
  byteOf.delete(0xfffd);
  return (text) => {
    const known = text.replace(/[\u0080-\uffff]/g, (unit) =>
      byteOf.has(unit.charCodeAt(0)) ? unit : `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
    );
    return new Uint8Array(known.length).map((_, at) => byteOf.get(known.charCodeAt(at))!);
  };
}

function utf16(text: string, littleEndian: boolean): Uint8Array {
  const view = new DataView(new ArrayBuffer(2 * text.length));
  for (let at = 0; at < text.length; at++) view.setUint16(2 * at, text.charCodeAt(at), littleEndian);
  return new Uint8Array(view.buffer);
}
