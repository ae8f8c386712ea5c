/** Builds a release from the history of the repository, with the packages of this checkout. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The version that replicas may still run while this one is rolled out. */
const previousVersion = 'b83cc72ea6366a07dfd15d2ba5921a87504dfca6';
const root = fileURLToPath(new URL('../..', import.meta.url));

export function buildPreviousVersion(folder: string): string {
  return buildRelease(folder, previousVersion);
}

/** Returns the root of its checkout. Throws if the history does not have the commit. */
export function buildRelease(folder: string, commit: string): string {
  const checkout = join(folder, commit.slice(0, 7));
  if (existsSync(checkout)) return checkout;
  mkdirSync(checkout);
  const files = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 2 ** 28 });
  execFileSync('tar', ['-x', '-C', checkout], { input: files });
  symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'));
  execFileSync(process.execPath, [join(checkout, 'scripts', 'build.js')], { stdio: 'inherit' });
  return checkout;
}
