/** Packs and unpacks gzip with the platform's streams, no faster than the reader takes the result. */
import { type Bytes, firstBytes, startsWith } from './bytes.ts';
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
    for await (const piece of through(counted(), new DecompressionStream('gzip'))) {
      size += piece.length;
      checkUnpackedSize('the file', packedBytes, size);
      yield piece;
    }
  } catch (error) {
    if (error instanceof FileError) throw error;
    throw new FileError('the packed file is damaged or incomplete. Copy or save it again.', { cause: error });
  }
}

export function gzip(pieces: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  return through(sliced(pieces), new CompressionStream('gzip'));
}

/** Writes only while there is nothing to read. With `pipeThrough`, Node 20 queues thousands of pieces for a slow reader. */
async function* through(
  pieces: AsyncIterable<Uint8Array<ArrayBuffer>>,
  stream: CompressionStream | DecompressionStream,
): AsyncGenerator<Uint8Array> {
  const [writer, reader] = [stream.writable.getWriter(), stream.readable.getReader()];
  let reading = reader.read();
  async function* readDuring(writing: Promise<void>): AsyncGenerator<Uint8Array> {
    for (;;) {
      const read = await Promise.race([reading, writing]);
      if (read === undefined || read.done) return;
      yield read.value;
      reading = reader.read();
    }
  }
  try {
    for await (const piece of pieces) yield* readDuring(writer.write(piece));
    yield* readDuring(writer.close());
    for (let read = await reading; !read.done; read = await reader.read()) yield read.value;
  } finally {
    reading.catch(() => {});
    await reader.cancel().catch(() => {});
  }
}

async function* sliced(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length; at += packedPieceBytes) yield piece.slice(at, at + packedPieceBytes);
  }
}
