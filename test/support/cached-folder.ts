/** A folder that is expensive to make stays in `.tap` for all processes, and for later runs. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * Only a complete folder gets the final name. If two processes make it at the same moment, the first rename wins.
 * @param inputs all that the content depends on. The folders of other inputs are deleted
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
  if (existsSync(folder)) return folder;
  const draft = `${folder}-${process.pid}`;
  mkdirSync(draft, { recursive: true });
  const outdated = readdirSync(home).filter((other) => !other.startsWith(key));
  for (const other of outdated) rmSync(join(home, other), { recursive: true, force: true });
  try {
    await fill(draft);
    renameSync(draft, folder);
  } catch (error) {
    rmSync(draft, { recursive: true, force: true });
    if (!existsSync(folder)) throw error;
  }
  return folder;
}
