/** The bytes of a file, which can be read again and from any offset. The browser has a Blob; the command line has a path. */

export interface Bytes {
  readonly size: number;
  /** `to` is the first offset that is left out. */
  read(from?: number, to?: number): AsyncIterable<Uint8Array>;
}

export const pieceBytes = 65_536;

export function blobBytes(blob: Blob): Bytes {
  return {
    size: blob.size,
    async *read(from = 0, to = blob.size) {
      for (let at = from; at < Math.min(to, blob.size); at += pieceBytes) {
        yield new Uint8Array(await blob.slice(at, Math.min(to, at + pieceBytes)).arrayBuffer());
      }
    },
  };
}

/** The first `length` bytes, or all if there are fewer. */
export async function firstBytes(pieces: AsyncIterable<Uint8Array>, length: number): Promise<Uint8Array> {
  const held: Uint8Array[] = [];
  let size = 0;
  for await (const piece of pieces) {
    held.push(piece);
    size += piece.length;
    if (size >= length) break;
  }
  return joinBytes(held).subarray(0, length);
}

export function joinBytes(pieces: readonly Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    joined.set(piece, at);
    at += piece.length;
  }
  return joined;
}

/** @param signature one character for each byte */
export function startsWith(bytes: Uint8Array, signature: string): boolean {
  return [...signature].every((character, at) => bytes[at] === character.charCodeAt(0));
}

/** Some browsers lack `ReadableStream.from`. */
export function streamOf<Piece>(pieces: AsyncIterable<Piece>): ReadableStream<Piece> {
  const iterator = pieces[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const { value, done } = await iterator.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: async () => void (await iterator.return?.()),
  });
}
