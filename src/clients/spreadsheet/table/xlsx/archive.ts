/** Reads and writes the zip archive of a workbook with zip.js, one part at a time and as a stream. */

import { type FileEntry, Reader, ZipReader, ZipWriter } from '@zip.js/zip.js/lib/zip-core-native.js';
import { type Bytes, firstBytes, streamOf } from '../../../../system/text-file/bytes.ts';
import { FileError } from '../../../../system/text-file/file-error.ts';
import { checkUnpackedSize, mebi, tooLong, tooMany } from '../../../../system/text-file/size-limits.ts';

export interface Part {
  readonly name: string;
  /** Unpacked. zip.js stops at a part that is larger than the archive says. */
  readonly size: number;
  readonly packedSize: number;
  read(): AsyncIterable<Uint8Array>;
}

export const maxParts = 10_000;
/** The largest single read is the list of parts. */
const maxReadBytes = 16 * mebi;
/** zip.js starts its workers from a Blob, which the dashboard's content security policy forbids. */
const settings = { useWebWorkers: false };

export async function openArchive(bytes: Bytes): Promise<Part[]> {
  const entries: FileEntry[] = [];
  let count = 0;
  try {
    for await (const entry of new ZipReader(new BytesReader(bytes), settings).getEntriesGenerator()) {
      if (entry.encrypted) throw new FileError('the file is an encrypted zip archive. Unpack it first.');
      if (!entry.directory) entries.push(entry);
      if (++count > maxParts) throw tooMany('the workbook', maxParts, 'parts');
    }
  } catch (error) {
    throw damaged(error);
  }
  const unpackedBytes = entries.reduce((sum, entry) => sum + entry.uncompressedSize, 0);
  checkUnpackedSize('the workbook', bytes.size, unpackedBytes);
  return entries.map((entry) => ({
    name: entry.filename,
    size: entry.uncompressedSize,
    packedSize: Math.min(entry.compressedSize, bytes.size),
    read: () =>
      written((to) => entry.getData(to, { checkCrc32: true }).catch((error) => Promise.reject(damaged(error)))),
  }));
}

/** About how many bytes of the file the start of a part takes. */
export function packedBytesOf({ size, packedSize }: Part, characters: number): number {
  return (packedSize * characters) / Math.max(1, size);
}

export function writeArchive(parts: ReadonlyArray<Pick<Part, 'name' | 'read'>>): AsyncIterable<Uint8Array> {
  return written(async (to) => {
    // A fixed date makes equal results equal files. Not every spreadsheet opens Zip64.
    const zip = new ZipWriter(to, {
      ...settings,
      zip64: false,
      extendedTimestamp: false,
      lastModDate: new Date(1980, 0, 1),
    });
    for (const part of parts) await zip.add(part.name, streamOf(part.read()));
    await zip.close();
  });
}

export function damaged(cause: unknown): FileError {
  if (cause instanceof FileError) return cause;
  const detail = cause instanceof Error ? cause.message : String(cause);
  return new FileError(`the workbook is damaged or incomplete (${detail.slice(0, 100)}). Save it again.`, { cause });
}

class BytesReader extends Reader<Bytes> {
  readonly #bytes: Bytes;

  constructor(bytes: Bytes) {
    super(bytes);
    this.#bytes = bytes;
    this.size = bytes.size;
  }

  override async readUint8Array(from: number, length: number): Promise<Uint8Array> {
    if (length > maxReadBytes) throw tooLong('the list of parts of the workbook', maxReadBytes);
    return firstBytes(this.#bytes.read(from, from + length), length);
  }
}

/** What `write` writes. It waits while the reader is busy, and fails when the reader stops. */
async function* written(write: (to: WritableStream<Uint8Array>) => Promise<unknown>): AsyncGenerator<Uint8Array> {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const reader = readable.getReader();
  const writing = write(writable);
  writing.catch(() => reader.cancel().catch(() => {}));
  try {
    for (;;) {
      const read = await reader.read().catch(() => undefined);
      if (read === undefined || read.done) break;
      yield read.value;
    }
    await writing;
  } finally {
    await reader.cancel().catch(() => {});
  }
}
