/** The folder of an embedded PostgreSQL whose database is migrated. A copy takes a small part of the time of initdb and the migrations. */
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onExit } from 'signal-exit';
import { findAccount } from '../../src/db/embedded/embedded-account.ts';
import { prepareBinaries } from '../../src/db/embedded/embedded-binaries.ts';
import { createServerFolder } from '../../src/db/embedded/embedded-folder.ts';
import { isAlive } from '../../src/db/embedded/embedded-process.ts';
import { type RunningServer, startServer, stopServer } from '../../src/db/embedded/embedded-server.ts';
import { fn } from '../../src/db/functions.ts';
import { migrate } from '../../src/db/migrate.ts';
import { initialQueue } from '../../src/engine/io/definitions/initial-queue.ts';
import { systemClock } from '../../src/system/clock.ts';
import { cachedFolder } from './cached-folder.ts';
import { testLogger } from './log.ts';
import { makeServerHome } from './server-home.ts';

const run = promisify(execFile);
/** An archive keeps the owners and modes, which the file system of a clone may not, for example in a container. */
const archive = 'postgres.tar';
let original: Promise<string> | undefined;

export async function copyMigratedFolder(target: string): Promise<void> {
  original ??= cachedFolder('postgres', readInputs(), fill);
  mkdirSync(target, { recursive: true, mode: 0o755 });
  await run('tar', ['-xpf', join(await original, archive), '-C', target]);
}

/** The name of the functions' schema has their hash. */
function readInputs(): (string | Buffer)[] {
  const root = new URL('../../', import.meta.url);
  const migrations = readdirSync(new URL('drizzle', root)).filter((name) => name.endsWith('.sql'));
  const makers = ['migrate', 'embedded/embedded-folder'].map((name) => `src/db/${name}.ts`);
  const files = ['package-lock.json', ...makers, ...migrations.map((name) => `drizzle/${name}`)];
  const contents = files.map((path) => readFileSync(new URL(path, root)));
  return [archive, fn, JSON.stringify(initialQueue), String(process.getuid?.()), ...contents];
}

/** The server's user may not be able to enter the repository, so the server runs elsewhere. */
async function fill(target: string): Promise<void> {
  const account = await findAccount('/nowhere');
  const home = await makeServerHome(account);
  let server: RunningServer | undefined;
  const removeHome = () => rmSync(home, { recursive: true, force: true, maxRetries: 5 });
  // Ctrl-C does not reach the server, which has its own process group.
  const forget = onExit(() => {
    if (server !== undefined && isAlive(server.pid)) process.kill(server.pid, 'SIGQUIT');
    removeHome();
  });
  try {
    const binaries = await prepareBinaries(account, home, testLogger());
    const setup = { folder: join(home, 'postgres'), account, binaries, clock: systemClock };
    await createServerFolder(setup.folder, setup);
    server = await startServer(setup);
    await migrate(server.connectionString, initialQueue, testLogger()).finally(() => stopServer(server!, setup));
    await run('tar', ['-cf', join(target, archive), '-C', setup.folder, '.']);
  } finally {
    forget();
    removeHome();
  }
}
