/** The bytes of a file on disk, or of a pipe. A run reads its input several times, so the file must not change meanwhile. */
import { createReadStream, type Stats } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { type Bytes, blobBytes, pieceBytes } from '../../../system/text-file/bytes.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { maxBufferedBytes, mebi } from '../../../system/text-file/size-limits.ts';

export async function fileBytes(path: string): Promise<Bytes> {
  const unreadable = (error: Error): never => {
    throw new FileError(`cannot read ${path}: ${error.message}`, { cause: error });
  };
  const first = await stat(path).catch(unreadable);
  if (first.isDirectory()) throw new FileError(`cannot read ${path}: it is a directory`);
  if (!first.isFile()) return pipeBytes(createReadStream(path));
  const checkUnchanged = (now: Stats) => {
    if (now.size === first.size && now.mtimeMs === first.mtimeMs) return;
    throw new FileError(`${path} changed while it was in use. Run the command again.`);
  };
  return {
    size: first.size,
    async *read(from = 0, to = first.size) {
      await using file = await open(path).catch(unreadable);
      const end = Math.min(to, first.size);
      for (let at = from; at < end;) {
        const piece = new Uint8Array(Math.min(pieceBytes, end - at));
        const { bytesRead } = await file.read(piece, 0, piece.length, at).catch(unreadable);
        checkUnchanged(await file.stat());
        if (bytesRead === 0) return;
        at += bytesRead;
        yield piece.subarray(0, bytesRead);
      }
    },
  };
}

/** Holds all of a pipe in memory, because a pipe can be read only once. */
async function pipeBytes(pipe: AsyncIterable<Uint8Array<ArrayBuffer>>): Promise<Bytes> {
  const pieces: Blob[] = [];
  let size = 0;
  for await (const piece of pipe) {
    size += piece.length;
    if (size > maxBufferedBytes) {
      throw new FileError(`the pipe has more than the limit of ${maxBufferedBytes / mebi} MiB. Save it as a file.`);
    }
    pieces.push(new Blob([piece]));
  }
  return blobBytes(new Blob(pieces));
}
