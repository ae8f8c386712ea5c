/**
 * Reads `postmaster.pid` and detects a stale file. A killed server leaves the file behind, and another process may
 * reuse its pid.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Installation, isAlive, isServer } from './embedded-process.ts';

interface Postmaster {
  readonly pid: number;
  readonly port: number;
}

/** The server that runs on this folder by its pid file; undefined: none, or the file is stale. */
export async function readPostmaster(installation: Installation): Promise<Postmaster | undefined> {
  const named = await readPidFile(installation.folder);
  return named !== undefined && isAlive(named.pid) && (await isServer(installation, named.pid)) ? named : undefined;
}

/** What the file says, although it may be stale. undefined: it is missing or incomplete. */
export async function readPidFile(folder: string): Promise<Postmaster | undefined> {
  const text = await readFile(pidFile(folder), 'utf8').catch(() => '');
  const lines = text.split('\n');
  const pid = Number(lines[0]);
  const port = Number(lines[3]);
  if (!Number.isInteger(pid) || pid <= 0 || !Number.isInteger(port) || port <= 0) return undefined;
  return { pid, port };
}

/** The file is empty while a server starts, or after a power cut, which can also leave it full of zero bytes. */
export async function hasEmptyPidFile(folder: string): Promise<boolean> {
  const bytes = await readFile(pidFile(folder)).catch(() => undefined);
  return bytes?.every((byte) => byte === 0) ?? false;
}

/**
 * PostgreSQL refuses to start while a process with the pid in its file is alive. In a container, another process can have the
 * same small number. PostgreSQL accepts the pid of its parent, so this writes our own pid into the file. The other lines stay:
 * PostgreSQL needs them to find sessions of the dead server that still write to the data.
 */
export async function disownReusedPid(installation: Installation): Promise<void> {
  // There, PostgreSQL itself tells its processes from others.
  if (process.platform === 'win32') return;
  const file = pidFile(installation.folder);
  const text = await readFile(file, 'utf8').catch(() => '');
  const [first = '', ...rest] = text.split('\n');
  const pid = Number(first);
  if (!Number.isInteger(pid) || pid <= 0 || !isAlive(pid) || (await isServer(installation, pid))) return;
  await writeFile(file, [process.pid, ...rest].join('\n'));
}

export function pidFile(folder: string): string {
  return join(folder, 'data', 'postmaster.pid');
}
