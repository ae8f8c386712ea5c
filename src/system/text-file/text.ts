/**
 * Reads a file of data as text, and unpacks gzip. The encoding is never guessed, because most bytes are valid in many
 * encodings, and a wrong one garbles names without an error.
 */

import { refuseKnownBinary, refuseUnknownBinary } from './binary-forms.ts';
import { type Bytes, firstBytes } from './bytes.ts';
import { decoderFor, encodingExamples, encodingNamed, markedEncoding } from './encodings.ts';
import { excerpt, FileError } from './file-error.ts';
import { gunzip, isGzip } from './gzip.ts';
import { option, type Sentence, sentence, wording } from './sentence.ts';

export interface TextOptions {
  /** A label of TextDecoder. A byte order mark in the file overrides it. */
  readonly encoding?: string | undefined;
  /** `--encoding` does not apply to this file, so no message proposes it. */
  readonly needsUtf8?: true;
}

export interface Text {
  /** The name that TextDecoder uses. */
  readonly encoding: string;
  readonly bom: boolean;
  readonly gzip: boolean;
  /**
   * The text without its byte order mark. Each call starts again. Throws a FileError at bytes that the encoding lacks.
   * @param onInvalid is called instead, and such bytes become U+FFFD
   */
  chunks(onInvalid?: () => void): AsyncIterable<string>;
}

/** So many bytes show whether a file is binary. */
const sampleBytes = 4096;
/** A carriage return at the end of a chunk may be followed by a line feed. */
const lineEnd = /\n|\r(?=[^\n])/;
const saveAsUtf8 = 'Save the file as UTF-8, which Excel calls "CSV UTF-8".';
const nameEncoding = sentence` Or, if the whole file has another encoding, name its ${option('--encoding')}${wording(`, such as ${encodingExamples}`, '')}.`;

export async function openText(bytes: Bytes, options: TextOptions = {}): Promise<Text> {
  const named = encodingNamed(options.encoding ?? 'utf-8');
  const head = await headOf(bytes);
  refuseKnownBinary(head);
  const marked = markedEncoding(head);
  const encoding = marked ?? named;
  if (marked === undefined && named !== 'utf-8' && (await utf8Kind(bytes)) === 'utf-8') {
    throw new FileError(
      sentence`the file is UTF-8, and ${named} would garble it. ${wording('Leave out', 'Choose UTF-8 as its')} ${option('--encoding')}.`,
    );
  }
  const advice = sentence`${saveAsUtf8}${marked !== undefined || options.needsUtf8 ? '' : nameEncoding}`;
  refuseUnknownBinary(decoderFor(encoding, false)(head), advice);
  return {
    encoding,
    bom: marked !== undefined,
    gzip: await isGzip(bytes),
    chunks: (onInvalid) => decoded(bytes, encoding, advice, onInvalid),
  };
}

/** The first bytes of the text. */
export function headOf(bytes: Bytes): Promise<Uint8Array> {
  return firstBytes(unpacked(bytes), sampleBytes);
}

/** `utf-8`: valid, and not only ASCII. Reads up to the first invalid byte. */
export async function utf8Kind(bytes: Bytes): Promise<'ascii' | 'utf-8' | 'invalid'> {
  let [isAscii, isValid] = [true, true];
  for await (const text of decoded(bytes, 'utf-8', '', () => (isValid = false))) {
    if (!isValid) return 'invalid';
    isAscii &&= !/[\u0080-\uffff]/.test(text);
  }
  return isAscii ? 'ascii' : 'utf-8';
}

async function* unpacked(bytes: Bytes): AsyncGenerator<Uint8Array> {
  yield* (await isGzip(bytes)) ? gunzip(bytes.read()) : bytes.read();
}

/** The strict decoder tells whether bytes are invalid, and the lenient one where. */
async function* decoded(bytes: Bytes, encoding: string, advice: Sentence, onInvalid?: () => void) {
  const [strict, lenient] = [decoderFor(encoding), decoderFor(encoding, false)];
  let [line, lineSoFar] = [1, ''];
  const pass = (text: string): void => {
    const lines = (lineSoFar + text).split(lineEnd);
    line += lines.length - 1;
    lineSoFar = lines.at(-1)!.slice(-20);
  };
  const decode = (piece?: Uint8Array): string => {
    const text = lenient(piece);
    try {
      pass(strict(piece));
    } catch (cause) {
      if (onInvalid === undefined) {
        const end = text.indexOf('\ufffd') + 1;
        pass(text.slice(0, end));
        const shown = excerpt(lineSoFar + text.slice(end).split(/[\r\n]/, 1)[0]);
        throw new FileError(sentence`line ${line} is not ${encoding.toUpperCase()}: ${shown}. ${advice}`, { cause });
      }
      onInvalid();
    }
    return text;
  };
  for await (const piece of unpacked(bytes)) {
    const text = decode(piece);
    if (text !== '') yield text;
  }
  const cutCharacter = decode();
  if (cutCharacter !== '') yield cutCharacter;
}
