/**
 * Builds a release from the history of the repository, with its own build script and packages. Releases before 2.0.0 run on the
 * packages of that version. The build stays in `.tap/releases` for all test processes, until this file changes.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { version } from '../../../src/system/version.ts';

/** The latest release. */
export const previousVersion = '5baac38b2';
const oldestPackages = '42f90fb0';
/** The first releases import these packages, but their command lines do not use them. */
const absentPackages = ['@fastify/under-pressure', '@fastify/swagger-ui'];
const root = fileURLToPath(new URL('../../..', import.meta.url));
const git = (...args: string[]) => execFileSync('git', args, { cwd: root, maxBuffer: 2 ** 28 });

/** The options of a test that needs this commit. A clone without the commit skips the test, and prints a warning. */
export function needsCommit(commit: string): { skip?: string } {
  if (spawnSync('git', ['cat-file', '-e', commit], { cwd: root }).status === 0) return {};
  const skip = `the upgrade from ${commit} was NOT tested, because this clone lacks that commit`;
  console.error(`WARNING: ${skip}. Run \`git fetch --unshallow\`.`);
  return { skip };
}

/** The full path of a file in the built checkout of a release, such as `dist/main.js`. Other tests read the same files. */
export function releaseFile(commit: string, path: string): string {
  const folder = madeOnce(String(git('rev-parse', commit)), (draft) => build(commit, draft));
  return join(folder, 'checkout', path);
}

/** A folder that `fill` has completed. If two processes fill it at the same moment, the first rename wins. */
function madeOnce(name: string, fill: (draft: string) => void): string {
  const inputs = createHash('sha256')
    .update(root)
    .update(name)
    .update(fs.readFileSync(new URL(import.meta.url)));
  const folder = join(root, '.tap/releases', inputs.digest('hex').slice(0, 16));
  if (fs.existsSync(folder)) return folder;
  const draft = `${folder}-${process.pid}`;
  try {
    fs.mkdirSync(draft, { recursive: true });
    fill(draft);
    fs.renameSync(draft, folder);
  } catch (error) {
    fs.rmSync(draft, { recursive: true, force: true });
    if (!fs.existsSync(folder)) throw error;
  }
  return folder;
}

function packagesOf(release: string): string {
  const isOlder =
    spawnSync('git', ['merge-base', '--is-ancestor', release, oldestPackages], { cwd: root }).status === 0;
  const commit = isOlder ? oldestPackages : release;
  return madeOnce(`packages of ${commit}`, (folder) => installPackages(commit, folder));
}

function installPackages(commit: string, folder: string): void {
  extract(commit, ['package.json', 'package-lock.json'], folder);
  execFileSync('npm', ['ci', '--prefix=.', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'], {
    cwd: folder,
  });
}

/** Writes these paths of a commit into an existing folder. */
export function extract(commit: string, paths: readonly string[], folder: string): void {
  execFileSync('tar', ['-x', '-C', folder], { input: git('archive', commit, ...paths) });
}

function build(commit: string, folder: string): void {
  const checkout = join(folder, 'checkout');
  fs.mkdirSync(checkout, { recursive: true });
  extract(commit, [':!test', ':!bench', ':!biome.json'], checkout);
  fs.symlinkSync(join(packagesOf(commit), 'node_modules'), join(checkout, 'node_modules'));
  for (const name of absentPackages) {
    fs.mkdirSync(join(folder, 'node_modules', name), { recursive: true });
    fs.writeFileSync(join(folder, 'node_modules', name, 'index.js'), 'module.exports = {};');
  }
  // Until the next release, this checkout has the number of the last one. Tests tell the two apart by their User-Agent.
  const manifest = join(checkout, 'package.json');
  fs.writeFileSync(manifest, fs.readFileSync(manifest, 'utf8').replace(`"version": "${version}`, '$&-released'));
  // The absent packages have no types. The build ends before the dashboard, which no test of a release opens.
  const script = join(checkout, 'scripts/build.js');
  const text = fs.readFileSync(script, 'utf8').replace("'-p'", "'--noCheck', '-p'");
  fs.writeFileSync(script, text.replace(/chmodSync\(.*;/, '{ $& process.exit(); }'));
  execFileSync(process.execPath, [script], { encoding: 'utf8' });
}
