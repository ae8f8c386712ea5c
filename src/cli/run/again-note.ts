/**
 * A small file beside the output that exists while a run with `--again` is unfinished. It has the generation of each row. Without
 * it, the repeated command could not tell an interrupted run from a finished one, and would send everything a third time.
 */
import { readFile, rm } from 'node:fs/promises';
import type { Generations } from '../../files/submission/plan-submission.ts';
import { sha256 } from '../../system/sha256.ts';
import { isPlainFile, replaceFile } from './replace-file.ts';

export interface AgainNote extends Generations {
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
    write: (generations) => replaceFile(path, [head, new Uint8Array(generations.buffer)]),
    async remove() {
      if ((await read()) !== undefined) await rm(path, { force: true });
    },
  };
}
