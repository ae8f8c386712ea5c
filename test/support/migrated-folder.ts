/** The folder of an embedded PostgreSQL whose database is migrated. A copy takes a small part of the time of initdb and the migrations. */
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { findAccount } from '../../src/db/embedded/embedded-account.ts';
import { prepareBinaries } from '../../src/db/embedded/embedded-binaries.ts';
import { createServerFolder } from '../../src/db/embedded/embedded-folder.ts';
import { startServer, stopServer } from '../../src/db/embedded/embedded-server.ts';
import { fn } from '../../src/db/functions.ts';
import { migrate } from '../../src/db/migrate.ts';
import { initialQueue } from '../../src/engine/io/definitions/initial-queue.ts';
import { systemClock } from '../../src/system/clock.ts';
import { cachedFolder } from './cached-folder.ts';
import { testLogger } from './log.ts';
import { makeServerHome } from './server-home.ts';

let original: Promise<string> | undefined;

export async function copyMigratedFolder(target: string): Promise<void> {
  original ??= cachedFolder('postgres', readInputs(), fill);
  mkdirSync(dirname(target), { recursive: true, mode: 0o755 });
  await copyWithOwners(join(await original, 'postgres'), target);
}

/** The name of the functions' schema has their hash. */
function readInputs(): (string | Buffer)[] {
  const root = new URL('../../', import.meta.url);
  const migrations = readdirSync(new URL('drizzle', root)).filter((name) => name.endsWith('.sql'));
  const makers = ['migrate', 'take-over', 'embedded/embedded-folder'].map((name) => `src/db/${name}.ts`);
  const files = ['package-lock.json', ...makers, ...migrations.map((name) => `drizzle/${name}`)];
  const contents = files.map((path) => readFileSync(new URL(path, root)));
  return [fn, JSON.stringify(initialQueue), String(process.getuid?.()), ...contents];
}

/** The server's user may not be able to enter the repository, so the server runs elsewhere. */
async function fill(target: string): Promise<void> {
  const account = await findAccount('/nowhere');
  const home = await makeServerHome(account);
  try {
    const binaries = await prepareBinaries(account, home, testLogger());
    const setup = { folder: join(home, 'postgres'), account, binaries, clock: systemClock };
    await createServerFolder(setup.folder, setup);
    const server = await startServer(setup);
    await migrate(server.connectionString, initialQueue, testLogger()).finally(() => stopServer(server, setup));
    await copyWithOwners(setup.folder, join(target, 'postgres'));
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

export async function copyWithOwners(source: string, target: string): Promise<void> {
  await promisify(execFile)('cp', ['-a', source, target]);
}
