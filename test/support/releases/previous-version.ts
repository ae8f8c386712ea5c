/** Takes a release from the history of the repository. The release uses the packages of this checkout. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Scope } from '../scope.ts';

/** The version that replicas may still run while this one is rolled out. */
export const previousVersion = 'ac26aa64';
const root = fileURLToPath(new URL('../../..', import.meta.url));

/** The options of a test that needs this commit. A clone without the commit skips the test, and prints a warning. */
export function needsCommit(commit: string): { skip?: string } {
  if (spawnSync('git', ['cat-file', '-e', commit], { cwd: root }).status === 0) return {};
  const skip = `the upgrade from ${commit} was NOT tested, because this clone lacks that commit`;
  console.error(`WARNING: ${skip}. Run \`git fetch --unshallow\`.`);
  return { skip };
}

/** Returns the root of its checkout. */
export function buildRelease(scope: Scope, commit: string): string {
  const checkout = checkOutRelease(scope, commit);
  const script = join(checkout, 'scripts', 'build.js');
  // b83cc72 copies the files of Swagger UI from a package that this checkout lacks.
  writeFileSync(script, readFileSync(script, 'utf8').replace(/@fastify\W+swagger-ui\W+static/, 'swagger-ui-dist'));
  execFileSync(process.execPath, [script], { encoding: 'utf8' });
  return checkout;
}

/** Returns the root of the checkout, which is deleted when `scope` ends. */
export function checkOutRelease(scope: Scope, commit: string): string {
  const checkout = mkdtempSync(join(tmpdir(), 'sluice-release-'));
  scope.teardown(() => rmSync(checkout, { recursive: true, force: true }));
  const files = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 2 ** 28 });
  execFileSync('tar', ['-x', '-C', checkout], { input: files });
  symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'));
  return checkout;
}
