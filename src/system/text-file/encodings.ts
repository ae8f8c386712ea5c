/** Turns bytes into text with TextDecoder. A byte order mark decides, else the name that the user gives, else it is UTF-8. */

import { TextDecoder } from '@exodus/bytes/encoding-browser.js';
import { startsWith } from './bytes.ts';
import { excerpt, FileError } from './file-error.ts';
import { option, sentence } from './sentence.ts';

const marks = [
  ['utf-8', '\xef\xbb\xbf'],
  ['utf-16le', '\xff\xfe'],
  ['utf-16be', '\xfe\xff'],
] as const;

export const encodingExamples =
  'windows-1252 (Western European), windows-1250 (Central European), windows-1251 (Cyrillic), windows-1254 (Turkish), shift_jis (Japanese), gbk or big5 (Chinese), windows-949 (Korean), utf-16le or utf-16be';

/** undefined: the file has no byte order mark. */
export function markedEncoding(head: Uint8Array): string | undefined {
  return marks.find(([, mark]) => startsWith(head, mark))?.[0];
}

/** The standard name for a label such as `latin1` or `UTF8`. */
export function encodingNamed(label: string): string {
  try {
    return new TextDecoder(label.replace(/^utf16/i, 'utf-16')).encoding;
  } catch (cause) {
    const problem = sentence`${option('--encoding')} ${excerpt(label)} is unknown. Use a name such as ${encodingExamples}.`;
    throw new FileError(problem, { cause });
  }
}

/** Decodes piece after piece, without the mark; no piece ends the text. Throws a TypeError for bytes that the encoding lacks. */
export function decoderFor(encoding: string, fatal = true): (piece?: Uint8Array) => string {
  const decoder = new TextDecoder(encoding, { fatal });
  return (piece) => decoder.decode(piece, { stream: piece !== undefined });
}

/** The text of a file with settings. Throws a FileError, which quotes nothing, because the text may be secret. */
export function settingsText(bytes: Uint8Array): string {
  const encoding = markedEncoding(bytes) ?? 'utf-8';
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    // UTF-16 without a mark can be valid UTF-8.
    if (!text.includes('\0')) return text;
  } catch {}
  const [before = ''] = new TextDecoder(encoding).decode(bytes).split(/[\0\ufffd]/, 1);
  throw new FileError(`is not readable text; save it as UTF-8 (line ${before.split('\n').length})`);
}
