/** Copies a pipe to a temporary file, so that it can be read again. The file has no name, so it ends with the process. */
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Bytes, pieceBytes } from '../files/bytes.ts';

/** Node warns about a file that is closed only when its handle is collected. */
const openFiles: unknown[] = [];

export async function spool(pipe: AsyncIterable<Uint8Array>): Promise<Bytes> {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-'));
  const file = await open(join(folder, 'input'), 'wx+', 0o600);
  openFiles.push(file);
  await rm(folder, { recursive: true });
  let size = 0;
  for await (const piece of pipe) {
    await file.appendFile(piece);
    size += piece.length;
  }
  return {
    size,
    async *read(from = 0, to = size) {
      for (let at = from; at < Math.min(to, size); at += pieceBytes) {
        const piece = new Uint8Array(Math.min(pieceBytes, to - at));
        yield piece.subarray(0, (await file.read(piece, 0, piece.length, at)).bytesRead);
      }
    },
  };
}
