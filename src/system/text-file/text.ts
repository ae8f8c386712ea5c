/**
 * Reads a file as text: unpacks gzip and finds the encoding. Without a byte order mark, the first bytes beyond ASCII decide
 * between UTF-8 and Windows-1252, wherever they are. So no pass over the whole file delays the first row, or the refusal of a
 * line that is too long. Later bytes that contradict the decision are an error.
 */

import { refuseKnownBinary, refuseUnknownBinary } from './binary-forms.ts';
import { type Bytes, firstBytes, joinBytes, startsWith } from './bytes.ts';
import { decoderFor, encodingNamed } from './encodings.ts';
import { excerpt, FileError } from './file-error.ts';
import { gunzip, isGzip } from './gzip.ts';
import { option, sentence } from './sentence.ts';

export interface TextOptions {
  /** A label of TextDecoder. A byte order mark in the file overrides it. */
  readonly encoding?: string | undefined;
}

export interface Text {
  /** The name that TextDecoder uses. It is `utf-8` until `chunks()` has met a byte beyond ASCII. */
  readonly encoding: string;
  readonly bom: boolean;
  readonly gzip: boolean;
  /** The text without its byte order mark. Each call starts again. */
  chunks(): AsyncIterable<string>;
}

const marks = [
  ['utf-8', '\xef\xbb\xbf'],
  ['utf-16le', '\xff\xfe'],
  ['utf-16be', '\xfe\xff'],
] as const;
/** So many bytes decide on the encoding. */
const sampleBytes = 4096;
/** What UTF-8 looks like when it is read as Windows-1252. */
const misreadUtf8 = /[ÂÃÅ][\xa1-\xbf‚ƒ„†‡ˆ‰Š‹ŒŽ˜š›œžŸ]|â€|â‚¬|ðŸ|ï»¿/;
/** Unassigned bytes, whole words beyond ASCII (Cyrillic, Greek, Chinese), and signs within a word (Mac, DOS, Central Europe). */
const notWestern = /[\x81\x8d\x8f\x90\x9d]|[\xc0-\xff]{5}|[A-Za-z][‚ƒ„†‡ˆ‰Š‹Ž˜›Ÿ£¥³¹][a-z]/;

export async function openText(bytes: Bytes, options: TextOptions = {}): Promise<Text> {
  const named = options.encoding === undefined ? undefined : encodingNamed(options.encoding);
  const gzip = await isGzip(bytes);
  const pieces = () => (gzip ? gunzip(bytes.read()) : bytes.read());
  const head = await firstBytes(pieces(), sampleBytes);
  refuseKnownBinary(head);
  const [marked, mark = ''] = marks.find(([, signature]) => startsWith(head, signature)) ?? [];
  const certain = marked ?? named ?? unmarkedUtf16(head);
  refuseUnknownBinary(decoderFor(certain ?? 'utf-8', false)(head));
  let encoding = certain;

  async function* chunks(): AsyncGenerator<string> {
    let decode = certain === undefined ? undefined : decoderFor(certain);
    const decodeAscii = decoderFor('utf-8', false);
    let offset = 0;
    let before = '';
    const decoded = async (piece?: Uint8Array) => {
      try {
        return decode?.(piece) ?? '';
      } catch {
        throw await invalidBytes(pieces(), encoding!, marked !== undefined);
      }
    };
    for await (const [whole, next] of withNext(pieces())) {
      const piece = whole.subarray(Math.max(0, mark.length - offset));
      offset += whole.length;
      if (decode === undefined) {
        const ascii = decodeAscii(piece);
        if (ascii.length === piece.length && !/[\u0080-\uffff]/.test(ascii)) {
          yield ascii;
          continue;
        }
        encoding ??= isUtf8(joinBytes([piece, next])) ? 'utf-8' : 'windows-1252';
        decode = decoderFor(encoding);
      }
      const text = await decoded(piece);
      if (certain === undefined && encoding === 'windows-1252') checkWestern(before + text);
      before = text.slice(-4);
      if (text !== '') yield text;
    }
    await decoded();
  }

  return {
    get encoding() {
      return encoding ?? 'utf-8';
    },
    bom: marked !== undefined,
    gzip,
    chunks,
  };
}

/** In UTF-16, separators, digits and line ends have a zero byte, and all on the same side. */
function unmarkedUtf16(head: Uint8Array): string | undefined {
  const count = (side: number) =>
    head.filter((byte, at) => at % 2 === side && byte > 0 && byte < 0x80 && head[at ^ 1] === 0).length;
  const [little, big] = [count(0), count(1)];
  if (Math.max(little, big) < Math.max(2, head.length / 40) || Math.min(little, big) * 4 > Math.max(little, big)) {
    return undefined;
  }
  return little > big ? 'utf-16le' : 'utf-16be';
}

/** Each piece with the bytes that follow it, because a character can span two pieces. After the end comes a line feed. */
async function* withNext(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<readonly [Uint8Array, Uint8Array]> {
  let held: Uint8Array | undefined;
  for await (const piece of pieces) {
    if (held === undefined) held = piece;
    else if (held.length < sampleBytes || piece.length < 4) held = joinBytes([held, piece]);
    else {
      yield [held, piece];
      held = piece;
    }
  }
  if (held !== undefined) yield [held, Uint8Array.of(0x0a)];
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    decoderFor('utf-8')(bytes);
    return true;
  } catch {
    return false;
  }
}

function checkWestern(text: string): void {
  const around = ({ index }: RegExpExecArray) => excerpt(text.slice(Math.max(0, index - 10), index + 15));
  const mixed = misreadUtf8.exec(text);
  if (mixed !== null) {
    throw new FileError(
      sentence`the file mixes UTF-8 with another encoding, near ${around(mixed)}. Save it as UTF-8, or name its ${option('--encoding')}.`,
    );
  }
  const foreign = notWestern.exec(text);
  if (foreign !== null) {
    throw new FileError(
      sentence`the file is not UTF-8, and as Windows-1252 it reads ${around(foreign)}. Name its ${option('--encoding')}, such as windows-1252, windows-1250, windows-1251 or macintosh, or save it as UTF-8.`,
    );
  }
}

/** Reads the file again to find the line, so that a good file does not pay for counting lines. */
async function invalidBytes(
  pieces: AsyncIterable<Uint8Array>,
  encoding: string,
  isMarked: boolean,
): Promise<FileError> {
  const [strict, lenient] = [decoderFor(encoding), decoderFor(encoding, false)];
  let line = 1;
  for await (const piece of pieces) {
    const text = lenient(piece);
    try {
      line += strict(piece).split('\n').length - 1;
    } catch {
      line += text.split('\ufffd', 1)[0]!.split('\n').length - 1;
      break;
    }
  }
  const advice = isMarked
    ? 'Save it again as UTF-8.'
    : sentence`Save it as UTF-8, or name its ${option('--encoding')}.`;
  return new FileError(
    sentence`line ${line} is not valid ${encoding.toUpperCase()}: the file is damaged or mixes encodings. ${advice}`,
  );
}
