/** Writes a whole file at once: after a crash, it has its old content or its new content. */
import { constants, createWriteStream, type Stats } from 'node:fs';
import { access, open, realpath, rename, rm, stat } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { UsageError } from '../run-client-command.ts';

type Pieces = AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array>;

/** undefined: nothing can be found at this path. */
export function statOf(path: string): Promise<Stats | undefined> {
  return stat(path).catch(() => undefined);
}

/** Whether this is a file or a free name, and not a pipe, a terminal or a name for stdout. */
export async function isPlainFile(path: string): Promise<boolean> {
  return !/^\/dev\/(?!shm\/)/.test(path) && (await statOf(path))?.isFile() !== false;
}

/** Follows links, and keeps the permissions. Throws a UsageError if the file cannot be written. */
export async function replaceFile(name: string, pieces: Pieces): Promise<void> {
  await throughPart(name, async (part, path, mode) => {
    await pipeline(pieces, createWriteStream(part, { mode, flush: true }));
    await rename(part, path);
  });
}

/** Throws a UsageError if `replaceFile` would fail now. Changes nothing. */
export async function checkWritable(name: string): Promise<void> {
  await throughPart(name, async (part, path, mode) => {
    if (mode !== undefined) await access(path, constants.W_OK);
    await (await open(part, 'w')).close();
  });
}

async function throughPart(name: string, use: (part: string, path: string, mode?: number) => Promise<void>) {
  const found = await statOf(name);
  const path = found === undefined ? name : await realpath(name);
  const part = `${path}.sluice-part`;
  const remove = () => rm(part, { force: true }).catch(() => undefined);
  try {
    await remove();
    await use(part, path, found?.mode);
  } catch (error) {
    throw asWriteError(name, error);
  } finally {
    await remove();
  }
}

/** Errors of the file system become a UsageError. Other errors come from the source of the pieces. */
export function asWriteError(name: string, cause: unknown): unknown {
  const { syscall, message } = cause as NodeJS.ErrnoException;
  return syscall === undefined ? cause : new UsageError(`cannot write ${name}: ${message.split(', ')[0]}`, { cause });
}
