/** A folder that is expensive to make stays in `.tap` for all processes, and for later runs. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isAlive } from '../../src/db/embedded/embedded-process.ts';

/**
 * Only a complete folder gets the final name. If two processes make it at the same moment, the first rename wins.
 * @param inputs all that the content depends on. The folders of other inputs are deleted, unless a process still uses them
 */
export async function cachedFolder(
  name: string,
  inputs: readonly (string | Buffer)[],
  fill: (folder: string) => Promise<void>,
): Promise<string> {
  const home = fileURLToPath(new URL(`../../.tap/${name}`, import.meta.url));
  const key = inputs
    .reduce((hash, input) => hash.update(input), createHash('sha256').update(home))
    .digest('hex')
    .slice(0, 16);
  const folder = join(home, key);
  const draft = `${folder}-${process.pid}`;
  mkdirSync(home, { recursive: true });
  writeFileSync(`${draft}-uses`, '');
  removeUnused(home);
  if (existsSync(folder)) return folder;
  mkdirSync(draft, { recursive: true });
  try {
    await fill(draft);
    renameSync(draft, folder);
  } catch (error) {
    rmSync(draft, { recursive: true, force: true });
    if (!existsSync(folder)) throw error;
  }
  return folder;
}

/** A draft and a mark are named `KEY-PID…`, and last as long as their process. A folder lasts as long as one of its marks. */
function removeUnused(home: string): void {
  const names = readdirSync(home);
  const living = names.filter((name) => name.includes('-') && isAlive(Number(name.split('-')[1])));
  const unused = names.filter((name) => !living.some((mark) => mark === name || mark.startsWith(`${name}-`)));
  for (const name of unused) rmSync(join(home, name), { recursive: true, force: true });
}
