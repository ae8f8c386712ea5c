/**
 * One PostgreSQL server on one folder: started, found running, stopped. The folder is made by `embedded-folder.ts`, and who
 * may use it is up to `embedded.ts`.
 * The server is a process group of its own, so that a Ctrl-C reaches only us and we can stop it last; it therefore outlives
 * a kill -9 of ours, and the next start finds it by `postmaster.pid`. It listens on loopback only, with a random password.
 */

import { readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import type { Clock } from '../../system/clock.ts';
import { scramBound } from '../client.ts';
import { meaningOf } from '../error-meaning.ts';
import { EmbeddedError, refuseIfFolderFailed } from './embedded-error.ts';
import { userName } from './embedded-folder.ts';
import { type Installation, isAlive, isServer, launchServer, logFile, signalServer } from './embedded-process.ts';

const databaseName = 'postgres';
/** The server writes warnings and errors only; past this size its log starts anew with the next start. */
const maxLogBytes = 10 * 1024 * 1024;
const pollMs = 25;
/** The pause after a start that failed with a temporary error. */
const retryMs = 200;
/** Crash recovery of a busy database takes its time; past this something else is wrong. */
const startTimeoutMs = 300_000;
/** A pid file that is empty for longer was left by a power cut. */
const emptyPidFileMs = 1_000;
/** A fast shutdown ends with a checkpoint. After this time, an immediate shutdown follows, and the next start runs a recovery. */
const stopTimeoutMs = 20_000;

export interface ServerSetup extends Installation {
  readonly clock: Clock;
  /** Server settings beside our own. */
  readonly settings?: Readonly<Record<string, string>>;
}

export interface RunningServer {
  readonly pid: number;
  readonly port: number;
  readonly connectionString: string;
  /** It was running already. */
  readonly found: boolean;
}

interface Postmaster {
  readonly pid: number;
  readonly port: number;
}

/**
 * Returns the server of this folder, ready for connections: the one that runs, or a new one on a free port (on `port`,
 * if that is given). Throws with the last lines of the server's log where it does not start, and when `signal` aborts.
 */
export async function startServer(setup: ServerSetup, port?: number, signal?: AbortSignal): Promise<RunningServer> {
  const { folder, clock } = setup;
  const password = await readPassword(folder);
  const end = clock.monotonicMs() + startTimeoutMs;
  let reason = 'it is busy';
  let emptySinceMs: number | undefined;
  while (clock.monotonicMs() < end && !signal?.aborted) {
    const running = await readPostmaster(setup);
    if (running !== undefined) {
      const connectionString = addressOf(running.port, password);
      if (await accepts(connectionString)) return { ...running, connectionString, found: true };
      // The server is starting, recovering or stopping. Check again.
      await clock.sleep(pollMs);
      continue;
    }
    if (await hasEmptyPidFile(folder)) {
      emptySinceMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - emptySinceMs > emptyPidFileMs) await rm(pidFile(folder), { force: true });
      await clock.sleep(pollMs);
      continue;
    }
    const started = await spawnServer(setup, port ?? (await freePort()), password, end);
    if (typeof started === 'object') return started;
    reason = started;
    await clock.sleep(retryMs, signal);
  }
  throw new EmbeddedError(`PostgreSQL in ${folder} did not become ready: ${reason}`);
}

/** Log lines that mean "try again": somebody else starts it, took the port, or its killed predecessor is still ending. */
const temporaryErrors =
  /lock file "postmaster\.pid"|could not bind|pre-existing shared memory block|is another postmaster|could not open log file/;

/** An eighth of the memory, from PostgreSQL's default of 128 MB to 512 MB, because other programs run on the same machine. */
function sharedBuffersMb(): number {
  const limited = process.constrainedMemory();
  const bytes = limited > 0 ? Math.min(limited, totalmem()) : totalmem();
  return Math.max(128, Math.min(512, Math.floor(bytes / 8 / 1_048_576)));
}

/** Spawns a server and waits until it is ready. After a temporary failure, returns the reason as a string. */
async function spawnServer(
  setup: ServerSetup,
  port: number,
  password: string,
  endMs: number,
): Promise<RunningServer | string> {
  const { folder, clock } = setup;
  await disownReusedPid(setup);
  const logStart = await trimLog(folder);
  const settings = {
    listen_addresses: '127.0.0.1',
    port: String(port),
    // No socket file: /tmp may not be ours, and a path under a deep folder is too long for one.
    unix_socket_directories: '',
    max_connections: '200',
    timezone: 'UTC',
    log_timezone: 'UTC',
    log_checkpoints: 'off',
    shared_buffers: `${sharedBuffersMb()}MB`,
    // With the default of 1 GB a busy queue has a checkpoint each minute, and after each of them every page goes to the log whole.
    max_wal_size: '2GB',
    ...setup.settings,
  };
  const { failure } = await launchServer(setup, settings);
  let failed = false;
  const onFailure = () => {
    failed = true;
  };
  failure.then(onFailure, onFailure);
  const connectionString = addressOf(port, password);
  while (!failed && clock.monotonicMs() < endMs) {
    // A server that accepts this folder's password has written the file.
    const running = (await accepts(connectionString)) ? await readPidFile(folder) : undefined;
    if (running !== undefined && !failed) return { pid: running.pid, port, connectionString, found: false };
    await clock.sleep(pollMs);
  }
  if (!failed) return 'it is still starting';
  const ending = await failure;
  const log = await readFile(logFile(folder)).catch(() => Buffer.alloc(0));
  const said = `ended with ${ending} as it started: ${log.subarray(logStart).toString().trim()}`;
  if ((await readPostmaster(setup)) !== undefined) return `it ${said}`;
  // A lock file that cannot be written looks like a temporary error. On Windows, a file in use gives "Permission denied" too.
  if (process.platform !== 'win32') refuseIfFolderFailed(folder, said);
  if (temporaryErrors.test(said)) return `it ${said}`;
  throw new EmbeddedError(`PostgreSQL in ${folder} ${said}`);
}

/**
 * Stops the server with a fast shutdown, which cuts sessions and makes a checkpoint. Waits until its pid file is gone, which the
 * server removes last. The pid itself can seem alive for ever if no process reaps it.
 */
export async function stopServer(server: RunningServer, setup: ServerSetup): Promise<void> {
  const { clock } = setup;
  signalServer(setup, server.pid, 'SIGINT');
  const end = clock.monotonicMs() + stopTimeoutMs;
  while ((await readPostmaster(setup))?.pid === server.pid) {
    if (clock.monotonicMs() > end) {
      signalServer(setup, server.pid, 'SIGQUIT');
      return;
    }
    await clock.sleep(pollMs);
  }
}

async function accepts(connectionString: string): Promise<boolean> {
  // Without `ssl`, the driver follows a PGSSLMODE that is meant for another server.
  const client = new pg.Client({ ...scramBound, connectionString, ssl: false, connectionTimeoutMillis: 2_000 });
  client.on('error', () => undefined);
  try {
    await client.connect();
    return true;
  } catch (error) {
    // Too many connections: busy, but there.
    return meaningOf(error) === 'full';
  } finally {
    await client.end().catch(() => undefined);
  }
}

async function readPassword(folder: string): Promise<string> {
  try {
    return (await readFile(join(folder, 'password'), 'utf8')).trim();
  } catch (cause) {
    throw new EmbeddedError(`the password of the PostgreSQL in ${folder} cannot be read; run as the user who made it`, {
      cause,
    });
  }
}

/** Returns the size of the log, which is where the lines of the next start begin. */
async function trimLog(folder: string): Promise<number> {
  const { size } = await stat(logFile(folder)).catch(() => ({ size: 0 }));
  if (size <= maxLogBytes) return size;
  return truncate(logFile(folder)).then(
    () => 0,
    // On Windows, a server that is just ending still locks it.
    () => size,
  );
}

/** Finds a free port. If another process takes it first, the start fails and is retried. */
function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    // Somebody may try the port just now; the probe must not wait for them.
    const probe = createServer((socket) => socket.destroy());
    probe.once('error', reject);
    probe.listen(0, '127.0.0.1', () => {
      const address = probe.address();
      probe.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });
}

function addressOf(port: number, password: string): string {
  return `postgresql://${userName}:${password}@127.0.0.1:${port}/${databaseName}`;
}

/**
 * The server that runs on this folder, according to `postmaster.pid`. undefined: none, or the file is stale. A killed
 * server leaves the file behind, and another process may reuse its pid.
 */
async function readPostmaster(installation: Installation): Promise<Postmaster | undefined> {
  const named = await readPidFile(installation.folder);
  return named !== undefined && isAlive(named.pid) && (await isServer(installation, named.pid)) ? named : undefined;
}

/** What the file says, although it may be stale. undefined: it is missing or incomplete. */
async function readPidFile(folder: string): Promise<Postmaster | undefined> {
  const text = await readFile(pidFile(folder), 'utf8').catch(() => '');
  const lines = text.split('\n');
  const pid = Number(lines[0]);
  const port = Number(lines[3]);
  if (!Number.isInteger(pid) || pid <= 0 || !Number.isInteger(port) || port <= 0) return undefined;
  return { pid, port };
}

/** The file is empty while a server starts, or after a power cut, which can also leave it full of zero bytes. */
async function hasEmptyPidFile(folder: string): Promise<boolean> {
  const bytes = await readFile(pidFile(folder)).catch(() => undefined);
  return bytes?.every((byte) => byte === 0) ?? false;
}

/**
 * PostgreSQL refuses to start while a process with the pid in its file is alive. In a container, another process can have the
 * same small number. PostgreSQL accepts the pid of its parent, so this writes our own pid into the file. The other lines stay:
 * PostgreSQL needs them to find sessions of the dead server that still write to the data.
 */
async function disownReusedPid(installation: Installation): Promise<void> {
  // There, PostgreSQL itself tells its processes from others.
  if (process.platform === 'win32') return;
  const file = pidFile(installation.folder);
  const text = await readFile(file, 'utf8').catch(() => '');
  const [first = '', ...rest] = text.split('\n');
  const pid = Number(first);
  if (!Number.isInteger(pid) || pid <= 0 || !isAlive(pid) || (await isServer(installation, pid))) return;
  await writeFile(file, [process.pid, ...rest].join('\n'));
}

function pidFile(folder: string): string {
  return join(folder, 'data', 'postmaster.pid');
}
