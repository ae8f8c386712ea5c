/** The built program, for tests that start it as users do; from the sources it would compile at each start. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import type * as UpstreamProcess from '../../src/testing/practice-api/upstream-process.ts';
import { eventually, hangMs } from './eventually.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** The full path of a file of the build, such as `main.js`. */
export function builtFile(path: string): string {
  return join(root, 'dist', path);
}

/** Writes a module of src, with all that it imports, into a file that Node loads by itself. The build has no file for each module. */
export function buildModule(path: string, outfile: string): void {
  buildSync({ entryPoints: [join(root, 'src', path)], outfile, bundle: true, platform: 'node', format: 'esm' });
}

/** Starts the built upstream. */
export const startUpstreamProcess: typeof UpstreamProcess.startUpstreamProcess = async (options) =>
  ((await importBuilt('simulator/upstream-process.js')) as typeof UpstreamProcess).startUpstreamProcess(options);

/** What a built module starts is built too. */
async function importBuilt(path: string): Promise<unknown> {
  return import(pathToFileURL(builtFile(path)).href);
}

/** The processes of one run of tap take turns, so only the first one builds. */
export async function buildOnce(buildMore: () => Promise<void>): Promise<void> {
  const lock = join(root, '.tap', `building-${process.ppid}`);
  mkdirSync(dirname(lock), { recursive: true });
  await eventually(`the end of ${lock}`, () => mkdirSync(lock) ?? true, 3 * hangMs);
  try {
    buildIfStale();
    await buildMore();
  } finally {
    rmdirSync(lock);
  }
}

/** A folder counts too, because its time changes when a file in it is deleted. */
export function buildIfStale(): void {
  const changedAt = (path: string) => statSync(join(root, path), { throwIfNoEntry: false })?.ctimeMs ?? 0;
  const sources = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' }).map((path) => `src/${path}`);
  const inputs = [
    ...sources,
    'src',
    'scripts/build.js',
    'scripts/notices.js',
    'third-party',
    'tsconfig.json',
    'package.json',
    'package-lock.json',
    'tsconfig.build.json',
  ];
  // The build writes the client first and the notices last. So a source that was saved in between counts as new.
  const builtAt = Math.min(changedAt('dist/client'), changedAt('dist/THIRD-PARTY-NOTICES.txt'));
  if (Math.max(...inputs.map(changedAt)) < builtAt) return;
  execFileSync(process.execPath, [join(root, 'scripts', 'build.js')], { stdio: 'inherit' });
}
