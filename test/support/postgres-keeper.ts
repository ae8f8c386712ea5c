/**
 * Keeps the PostgreSQL of one test run: `node postgres-keeper.ts STATE_FOLDER RUNNER_PID`. Started by `database.ts`.
 *
 * Makes a server and a migrated template database, writes their address to `ready` (or what went wrong to `failed`), and
 * stops and removes it all as soon as the test runner's process is gone, however that ended.
 */
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import pg from 'pg';
import { findAccount } from '../../src/db/embedded/embedded-account.ts';
import { prepareBinaries } from '../../src/db/embedded/embedded-binaries.ts';
import { createServerFolder } from '../../src/db/embedded/embedded-folder.ts';
import { startServer, stopServer } from '../../src/db/embedded/embedded-server.ts';
import { grantsFor } from '../../src/db/grants.ts';
import { migrate } from '../../src/db/migrate.ts';
import { systemClock } from '../../src/system/clock.ts';
import { createLogger } from '../../src/system/logger.ts';
import { givenServer, serviceRole } from './given-server.ts';
import { makeServerHome } from './server-home.ts';

const [stateFolder = '', runner = ''] = process.argv.slice(2);
const runnerPid = Number(runner);
const logger = createLogger('info');
const runnerPollMs = 100;

const told = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => told.abort());

try {
  if (givenServer === undefined) await keepOwnServer();
  else await lendTemplate(givenServer);
} catch (error) {
  await publish('failed', error instanceof Error ? (error.stack ?? error.message) : String(error));
  await untilRunnerEnds();
} finally {
  await rm(stateFolder, { recursive: true, force: true });
}

async function keepOwnServer(): Promise<void> {
  const account = await findAccount(join(stateFolder, 'postgres', 'data'));
  const home = await makeServerHome(account);
  try {
    const binaries = await prepareBinaries(account, home, logger);
    await createServerFolder(join(home, 'postgres'), { account, binaries });
    const setup = {
      folder: join(home, 'postgres'),
      account,
      binaries,
      clock: systemClock,
      // The data is thrown away: durability would only cost time. Many test files have a pool each.
      // An autovacuum would keep dead rows from being skipped while it runs, and tests count the rows that a statement reads.
      settings: {
        fsync: 'off',
        full_page_writes: 'off',
        max_connections: '300',
        max_wal_size: '256MB',
        autovacuum: 'off',
      },
    };
    const server = await startServer(setup);
    try {
      await speedUpLogin(server.connectionString);
      await lendTemplate(server.connectionString);
    } finally {
      await stopServer(server, setup);
    }
  } finally {
    await rm(home, { recursive: true, force: true });
  }
}

/** Tests open thousands of connections, and hashing the password takes a third of the time of each. */
async function speedUpLogin(connectionString: string): Promise<void> {
  const admin = new pg.Client({ connectionString });
  await admin.connect();
  const password = pg.escapeLiteral(new URL(connectionString).password);
  await admin.query(`SET scram_iterations = 1; ALTER ROLE CURRENT_USER PASSWORD ${password}`);
  await admin.end();
}

/** Until the test run ends. */
async function lendTemplate(connectionString: string): Promise<void> {
  await makeTemplate(connectionString);
  await publish('ready', connectionString);
  await untilRunnerEnds();
}

async function untilRunnerEnds(): Promise<void> {
  while (runnerIsAlive() && !told.signal.aborted) await systemClock.sleep(runnerPollMs, told.signal);
}

async function makeTemplate(connectionString: string): Promise<void> {
  const admin = new pg.Client({ connectionString });
  await admin.connect();
  try {
    await admin.query(
      `UPDATE pg_database SET datistemplate = false, datallowconn = true WHERE datname = 'sluice_template'`,
    );
    await admin.query('DROP DATABASE IF EXISTS sluice_template');
    await admin.query('CREATE DATABASE sluice_template');
    const url = new URL(connectionString);
    url.pathname = '/sluice_template';
    await migrate(url.href, logger);
    if (serviceRole !== undefined) await grantUse(url.href, serviceRole);
    await admin.query('ALTER DATABASE sluice_template WITH ALLOW_CONNECTIONS false IS_TEMPLATE true');
  } finally {
    // Left open, its end with the server would hide what went wrong.
    await admin.end();
  }
}

async function grantUse(connectionString: string, role: string): Promise<void> {
  const owner = new pg.Client({ connectionString });
  await owner.connect();
  for (const grant of grantsFor(role)) await owner.query(grant);
  await owner.end();
}

/** Appears whole or not at all. */
async function publish(name: string, text: string): Promise<void> {
  await writeFile(join(stateFolder, `${name}.new`), text, { mode: 0o600 });
  await rename(join(stateFolder, `${name}.new`), join(stateFolder, name));
}

function runnerIsAlive(): boolean {
  try {
    process.kill(runnerPid, 0);
    return true;
  } catch {
    return false;
  }
}
