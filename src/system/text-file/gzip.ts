/** Packs and unpacks gzip with the platform's streams, no faster than the reader takes the result. */
import { type Bytes, firstBytes, startsWith, streamOf } from './bytes.ts';
import { FileError } from './file-error.ts';
import { checkUnpackedSize } from './size-limits.ts';

/** A piece can unpack to a thousand times its size. */
const packedPieceBytes = 16_384;

export async function isGzip(bytes: Bytes): Promise<boolean> {
  return startsWith(await firstBytes(bytes.read(0, 2), 2), '\x1f\x8b');
}

export async function* gunzip(packed: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let [packedBytes, size] = [0, 0];
  async function* counted(): AsyncGenerator<Uint8Array<ArrayBuffer>> {
    for await (const piece of sliced(packed)) {
      packedBytes += piece.length;
      yield piece;
    }
  }
  try {
    for await (const piece of through(counted(), openGunzip())) {
      size += piece.length;
      checkUnpackedSize('the file', packedBytes, size);
      yield piece;
    }
  } catch (error) {
    if (error instanceof FileError) throw error;
    throw new FileError('the packed file is damaged or incomplete. Copy or save it again.', { cause: error });
  }
}

/** The web's stream refuses a file of several parts, as `gzip >>` writes it. Only browsers have no other. */
function openGunzip(): DecompressionStream {
  const zlib = globalThis.process?.getBuiltinModule?.('node:zlib');
  if (zlib === undefined) return new DecompressionStream('gzip');
  return process.getBuiltinModule('node:stream').Duplex.toWeb(zlib.createGunzip()) as DecompressionStream;
}

export function gzip(pieces: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  return through(sliced(pieces), new CompressionStream('gzip'));
}

/** Some browsers cannot iterate over a stream. */
async function* through(
  pieces: AsyncGenerator<Uint8Array<ArrayBuffer>>,
  stream: CompressionStream | DecompressionStream,
): AsyncGenerator<Uint8Array> {
  const reader = streamOf(pieces).pipeThrough<Uint8Array>(stream).getReader();
  try {
    for (let read = await reader.read(); !read.done; read = await reader.read()) yield read.value;
  } finally {
    await reader.cancel().catch(() => {});
  }
}

async function* sliced(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length; at += packedPieceBytes) yield piece.slice(at, at + packedPieceBytes);
  }
}
