/**
 * The built program, for tests that start it as users do; from the sources it would compile at each start. A build that is
 * older than the sources is refused, so that no test passes on yesterday's build.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import type * as Replica from '../../src/cli/demo/replica.ts';
import type * as UpstreamProcess from '../../src/simulator/upstream-process.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
let checked = false;

/** The full path of a file of the build, such as `main.js`. */
export function builtFile(path: string): string {
  if (!checked) refuseOldBuild();
  checked = true;
  return join(root, 'dist', path);
}

/** Writes a module of src, with all that it imports, into a file that Node loads by itself. The build has no file for each module. */
export function buildModule(path: string, outfile: string): void {
  buildSync({ entryPoints: [join(root, 'src', path)], outfile, bundle: true, platform: 'node', format: 'esm' });
}

/** Starts the built program as a service. */
export const startReplica: typeof Replica.startReplica = async (options) =>
  ((await importBuilt('cli/demo/replica.js')) as typeof Replica).startReplica(options);

/** Starts the built upstream. */
export const startUpstreamProcess: typeof UpstreamProcess.startUpstreamProcess = async (options) =>
  ((await importBuilt('simulator/upstream-process.js')) as typeof UpstreamProcess).startUpstreamProcess(options);

/** What a built module starts is built too. */
async function importBuilt(path: string): Promise<unknown> {
  return import(pathToFileURL(builtFile(path)).href);
}

function refuseOldBuild(): void {
  const newer = sourceNewerThanBuild();
  if (newer !== undefined) throw new Error(`dist is older than src/${newer}: run \`npm run build\``);
}

/** undefined: the build is up to date. */
export function sourceNewerThanBuild(): string | undefined {
  const builtAt = statSync(join(root, 'dist', 'main.js'), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' }).find(
    (path) => /\.(tsx?|css|html)$/.test(path) && statSync(join(root, 'src', path)).mtimeMs > builtAt,
  );
}
