/**
 * A small file beside the output that exists while a run with `--again` is unfinished. It has the number in each row's new key. Without
 * it, the repeated command could not tell an interrupted run from a finished one, and would send everything a third time.
 */
import { readFile, rm } from 'node:fs/promises';
import { sha256 } from '../../../../system/sha256.ts';
import { isPlainFile, replaceFile } from './replace-file.ts';

export interface AgainNote {
  /** undefined: no unfinished run has these calls. */
  read(): Promise<Uint32Array | undefined>;
  write(repeats: Uint32Array): Promise<void>;
  remove(): Promise<void>;
}

/** @param calls identifies the calls and their upstream */
export async function againNote(out: string, calls: string): Promise<AgainNote> {
  const path = `${(await isPlainFile(out)) ? out : ''}.sluice-again`;
  const head = Buffer.from(sha256(calls));
  const read = async () => {
    const bytes = await readFile(path).catch(() => undefined);
    if (bytes === undefined || !head.equals(bytes.subarray(0, head.length))) return undefined;
    return new Uint32Array(new Uint8Array(bytes.subarray(head.length)).buffer);
  };
  return {
    read,
    write: (repeats) => replaceFile(path, [head, new Uint8Array(repeats.buffer)]),
    async remove() {
      if ((await read()) !== undefined) await rm(path, { force: true });
    },
  };
}
