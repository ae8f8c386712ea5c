/**
 * Compresses the body of a response for the database, and decompresses it again.
 *
 * A UTF-8 text of up to 2,000 bytes, such as `{"id": 7}`, is stored as it is, in the `excerpt` of its attempt's row.
 * Any longer or binary body goes deflated into the table `answers`. Its attempt then has an excerpt only if the text
 * must be converted, as from another charset. For the reasons, see docs/internals/design.md.
 */
import { isUtf8 } from 'node:buffer';
import { promisify } from 'node:util';
import {
  constants,
  createInflateRaw,
  deflateRaw,
  deflateRawSync,
  inflateRaw,
  inflateRawSync,
  type ZlibOptions,
} from 'node:zlib';
import { excerptBytes, excerptOf } from '../../decisions/outcome/answers/excerpt.ts';

/** PostgreSQL moves longer values out of the row anyway. */
const maxInRow = 2_000;
const deflate = promisify<Buffer, ZlibOptions, Buffer>(deflateRaw);
const inflate = promisify<Buffer, Buffer>(inflateRaw);

/** Whether the excerpt has the whole body. @param isConverted the excerpt has other bytes than the body */
export function fitsExcerpt(body: Buffer, isConverted: boolean): boolean {
  return !isConverted && body.length <= maxInRow && isUtf8(body) && !body.includes(0);
}

/** Up to this size, packing a body at once takes the event loop about as long as handing it to the thread pool. */
const maxPackedAtOnce = 16 * 1024;

/** Returns null if the body fits its excerpt. */
export async function compressBody(body: Buffer, isConverted = false): Promise<Buffer | null> {
  if (fitsExcerpt(body, isConverted)) return null;
  const level = constants.Z_BEST_SPEED;
  if (body.length > maxPackedAtOnce) return deflate(body, { level });
  // By default, each body would get a new buffer of 16 KiB.
  return deflateRawSync(body, { level, chunkSize: body.length + constants.Z_MIN_CHUNK });
}

/**
 * Up to this packed size, it is faster to unpack a body synchronously. A longer body could block the event loop for 50
 * ms.
 */
const maxAtOnce = 16 * 1024;
/** Unpacking allocates this many times the packed size, which fits most bodies. A longer one is joined from pieces. */
const usualGrowth = 6;

export async function decompressBody(packed: Buffer): Promise<Buffer> {
  if (packed.length > maxAtOnce) return inflate(packed);
  return inflateRawSync(packed, { chunkSize: constants.Z_MIN_CHUNK + usualGrowth * packed.length });
}

/**
 * Bytes of a packed body that are enough for its excerpt: what cannot be compressed grows by 5 bytes in each 16 KiB.
 */
export const packedExcerptBytes = excerptBytes + 64;

/**
 * Unpacks only the excerpt, because the rest can be a thousand times longer.
 * @param packed its first `packedExcerptBytes`
 */
export async function unpackExcerpt(packed: Buffer): Promise<string> {
  const unpacking = createInflateRaw({ finishFlush: constants.Z_SYNC_FLUSH });
  unpacking.end(packed);
  const pieces: Buffer[] = [];
  let bytes = 0;
  for await (const piece of unpacking as AsyncIterable<Buffer>) {
    pieces.push(piece);
    bytes += piece.length;
    if (bytes > excerptBytes) break;
  }
  return excerptOf(Buffer.concat(pieces), 'application/octet-stream');
}
