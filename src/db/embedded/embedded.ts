/**
 * The embedded PostgreSQL, used without DATABASE_URL. Its data is in the data folder and is kept between starts.
 *
 * One process owns the server at a time. The owner holds an advisory lock in the server, so a kill -9 frees it, whatever pids and
 * files are left. When the owner stops, it stops the server last. If the owner is killed, the next process takes over the running
 * server. A second process is refused with the address of the owner.
 */
import { mkdir, mkdtemp, readFile, readlink, realpath, rm, stat, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import pg from 'pg';
import { type Clock, systemClock } from '../../system/clock.ts';
import { deadlines } from '../../system/deadlines.ts';
import { codeOf } from '../../system/error-code.ts';
import type { Logger } from '../../system/logger.ts';
import { scramBound } from '../client.ts';
import { asUnavailable } from '../database.ts';
import { type Account, canEnter, findAccount } from './embedded-account.ts';
import { ownFolder, prepareBinaries } from './embedded-binaries.ts';
import { EmbeddedError, newDatabaseRisk, unusableFolder } from './embedded-error.ts';
import { createServerFolder } from './embedded-folder.ts';
import { signalServer } from './embedded-process.ts';
import { type RunningServer, type ServerSetup, startServer, stopServer } from './embedded-server.ts';

/** Any fixed number; in the embedded server only. */
const ownerLock = 7305002;
/** An owner that was killed a moment ago may still seem to hold the lock. */
const lockTries = 10;
const lockPauseMs = 100;
/** Between attempts to bring back a server that went away under us. */
const recoveryPauseMs = 1_000;
const copyName = 'sluice_copy';
const copyTimeoutMs = 3_600_000;

export interface EmbeddedPostgres {
  readonly connectionString: string;
  /** Records the URL of this process, for the error message of a second process on this folder. */
  announce(url: string): Promise<void>;
  /** Copies the database, to which no client may be connected. Returns the address of the copy, which `stop` deletes. */
  copy(): Promise<string>;
  /** Stops the server and waits for it. All other connections must be closed before. */
  stop(): Promise<void>;
}

/** Another process owns this data folder; the message names its address where it is known. */
export class EmbeddedInUseError extends EmbeddedError {
  constructor(dataDir: string, url: string | undefined) {
    super(
      `another Sluice process runs on ${dataDir}, ${url === undefined ? 'and is just starting' : `at ${url}`}: ` +
        'use that one, or stop it. With a SLUICE_DATA_DIR of its own, this one would know neither the calls nor the quotas of the other. Replicas share a DATABASE_URL',
    );
    this.name = 'EmbeddedInUseError';
  }
}

/**
 * Starts the server of `dataDir`, or takes over the one that was left running there. Throws EmbeddedInUseError where another
 * process owns it, and another EmbeddedError where it cannot be started.
 */
export async function startEmbedded({
  dataDir,
  logger,
  clock = systemClock,
}: {
  dataDir: string;
  logger: Logger;
  clock?: Clock;
}): Promise<EmbeddedPostgres> {
  const home = resolve(dataDir);
  const setup = await explainSystemErrors(home, prepareSetup(home, logger, clock));
  const { server, lock } = await explainSystemErrors(home, own(setup, home));
  logger.info(
    { folder: setup.folder, port: server.port, user: setup.account.name, found: server.found },
    'PostgreSQL runs',
  );
  return new OwnedServer(setup, home, logger, server, lock);
}

async function explainSystemErrors<T>(home: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    const { syscall, message } = error as NodeJS.ErrnoException;
    if (syscall === undefined) throw error;
    if (!/^(spawn|listen|connect|kill)/.test(syscall)) throw unusableFolder(home, message, error);
    throw new EmbeddedError(
      `the embedded PostgreSQL cannot be started (${message}); correct that, or set DATABASE_URL to use another PostgreSQL. ${newDatabaseRisk}`,
      { cause: error },
    );
  }
}

/** The server's folder, made if need be, and the user and programs to run it with. */
async function prepareSetup(home: string, logger: Logger, clock: Clock): Promise<ServerSetup> {
  const path = join(home, 'postgres');
  await dropDanglingLink(path, logger);
  const account = await findAccount(join(path, 'data'));
  if (account.ids !== undefined) {
    logger.info({ user: account.name }, `PostgreSQL does not run as root, so it runs as the user ${account.name}`);
  }
  const binaries = await prepareBinaries(account, home, logger);
  // After the programs: where they are not installed, as in the image, another folder is no remedy.
  await mkdir(home, { recursive: true, mode: 0o755 });
  if (!(await isThere(path))) {
    const elsewhere = (await canEnter(account, home)) ? undefined : await mkdtemp(join(await ownFolder(), 'data-'));
    await createServerFolder(path, { account, binaries }, elsewhere);
  }
  const folder = await realpath(path);
  if (folder !== join(await realpath(home), 'postgres')) {
    logger.info({ folder, user: account.name }, `the data is in ${folder}, since ${account.name} cannot enter ${home}`);
  }
  await refuseUnreachable(folder, account);
  return { folder, account, binaries, clock };
}

async function dropDanglingLink(path: string, logger: Logger): Promise<void> {
  const goal = await readlink(path).catch(() => undefined);
  if (goal === undefined || (await isThere(path))) return;
  logger.warn({ goal }, 'the folder that held the data is gone; starting with an empty one');
  await rm(path, { force: true });
}

async function refuseUnreachable(folder: string, account: Account): Promise<void> {
  if (await canEnter(account, join(folder, 'data'))) return;
  throw new EmbeddedError(
    `the user ${account.name}, which owns the data in ${folder}, can no longer enter that folder; open the folders above it to that user (chmod o+x)`,
  );
}

/** Throws if the path cannot be reached, because its data may still exist. */
async function isThere(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return false;
    throw error;
  }
}

interface Owned {
  readonly server: RunningServer;
  /** The connection that holds the lock. */
  readonly lock: pg.Client;
}

/** A server that is ours. `port`: where it must listen if it has to be started, since others know the address. */
async function own(setup: ServerSetup, home: string, port?: number, signal?: AbortSignal): Promise<Owned> {
  for (let tries = 1; ; tries++) {
    const server = await startServer(setup, port, signal);
    const lock = await tryLock(server);
    if (lock !== undefined) return { server, lock };
    if (tries >= lockTries) throw new EmbeddedInUseError(home, await readAddress(home));
    await setup.clock.sleep(lockPauseMs);
  }
}

/** The connection that now holds the lock; undefined where somebody else does, or the server is just going away. */
async function tryLock(server: RunningServer): Promise<pg.Client | undefined> {
  const client = new pg.Client({
    ...scramBound,
    connectionString: server.connectionString,
    ssl: false,
    application_name: 'sluice owner',
    connectionTimeoutMillis: deadlines.connectMs,
    query_timeout: deadlines.pingMs,
  });
  client.on('error', () => undefined);
  try {
    await client.connect();
    const { rows } = await client.query<{ got: boolean }>('SELECT pg_try_advisory_lock($1) AS got', [ownerLock]);
    if (rows[0]?.got === true) return client;
  } catch (error) {
    if (asUnavailable(error) === undefined) throw error;
  }
  await client.end().catch(() => undefined);
  return undefined;
}

async function dropCopy(lock: pg.Client): Promise<void> {
  const text = `DROP DATABASE IF EXISTS ${copyName} WITH (FORCE)`;
  await lock.query({ text, query_timeout: copyTimeoutMs } as pg.QueryConfig);
}

async function readAddress(home: string): Promise<string | undefined> {
  const text = await readFile(join(home, 'address'), 'utf8').catch(() => '');
  return text.trim() || undefined;
}

class OwnedServer implements EmbeddedPostgres {
  readonly connectionString: string;
  readonly #setup: ServerSetup;
  readonly #home: string;
  readonly #logger: Logger;
  /** Undefined while the server is gone, or somebody else's. */
  #owned: Owned | undefined;
  readonly #stopping = new AbortController();
  #recovery: Promise<void> | undefined;
  #hasCopy = false;

  constructor(setup: ServerSetup, home: string, logger: Logger, server: RunningServer, lock: pg.Client) {
    this.#setup = setup;
    this.#home = home;
    this.#logger = logger;
    this.connectionString = server.connectionString;
    this.#hold({ server, lock });
    process.on('exit', this.#atExit);
  }

  async announce(url: string): Promise<void> {
    await explainSystemErrors(this.#home, writeFile(join(this.#home, 'address'), `${url}\n`));
  }

  async copy(): Promise<string> {
    const url = new URL(this.connectionString);
    // Only the session of the lock can do this, because it is connected to the original.
    const { lock } = this.#owned!;
    const create = `CREATE DATABASE ${copyName} TEMPLATE ${pg.escapeIdentifier(lock.database!)}`;
    this.#hasCopy = true;
    await dropCopy(lock);
    await lock.query({ text: create, query_timeout: copyTimeoutMs } as pg.QueryConfig);
    url.pathname = copyName;
    return url.href;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#recovery;
    process.off('exit', this.#atExit);
    const owned = this.#owned;
    this.#owned = undefined;
    if (owned === undefined) return;
    // A folder that cannot be written must not keep the server running.
    await rm(join(this.#home, 'address'), { force: true }).catch(() => undefined);
    if (this.#hasCopy) await dropCopy(owned.lock).catch(() => undefined);
    // The lock ends with the server, so no other process can own it in between.
    await stopServer(owned.server, this.#setup);
    await owned.lock.end().catch(() => undefined);
    this.#logger.info('PostgreSQL stopped');
  }

  /** The process ends without having called `stop`, by an uncaught error: at least do not leave the server behind. */
  readonly #atExit = () => {
    if (this.#owned !== undefined) signalServer(this.#setup, this.#owned.server.pid, 'SIGINT');
  };

  #hold(owned: Owned): void {
    this.#owned = owned;
    owned.lock.once('end', () => {
      if (this.#owned !== owned) return;
      this.#owned = undefined;
      if (!this.#stopping.signal.aborted) this.#recovery = this.#recover(owned.server.port);
    });
  }

  /** The lock's connection broke: the server restarts after a crash of a session, or somebody killed it. */
  async #recover(port: number): Promise<void> {
    this.#logger.error('the embedded PostgreSQL went away; bringing it back');
    while (!this.#stopping.signal.aborted) {
      try {
        this.#hold(await own(this.#setup, this.#home, port, this.#stopping.signal));
        this.#logger.info({ port }, 'the embedded PostgreSQL is back');
        return;
      } catch (err) {
        this.#logger.error({ err }, 'the embedded PostgreSQL cannot be brought back yet');
        await this.#setup.clock.sleep(recoveryPauseMs, this.#stopping.signal);
      }
    }
  }
}
