/**
 * Launches, recognises and signals the process of a server. This is where the operating systems differ. Windows goes through
 * `pg_ctl`: only that drops the rights of an administrator, which the server refuses, and only that can send it a signal.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { codeOf } from '../../system/error-code.ts';
import { type Account, exitOf, exitsWithZero, spawnOptions } from './embedded-account.ts';
import type { Binaries } from './embedded-binaries.ts';

/** The folder of a server, and the user and programs to run it with. */
export interface Installation {
  /** By its real path: the server knows it by this name. */
  readonly folder: string;
  readonly account: Account;
  readonly binaries: Binaries;
}

export interface Launch {
  /** Resolves, with how it happened, if the start fails. May never settle. Rejects where the program cannot be run. */
  readonly failure: Promise<string>;
}

export function logFile(folder: string): string {
  return join(folder, 'server.log');
}

/** Starts a server that a Ctrl-C in our terminal does not reach, and that outlives this process. */
export function launchServer(installation: Installation, settings: Readonly<Record<string, string>>): Promise<Launch> {
  const args = Object.entries(settings).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
  return process.platform === 'win32' ? launchByControl(installation, args) : launchDirectly(installation, args);
}

async function launchDirectly({ folder, account, binaries }: Installation, args: readonly string[]): Promise<Launch> {
  const log = await open(logFile(folder), 'a', 0o600);
  // So that the account's user can start it too, another time.
  if (account.ids !== undefined) await log.chown(account.ids.uid, account.ids.gid);
  const child = spawn(binaries.postgres, ['-D', join(folder, 'data'), ...args], {
    ...spawnOptions(account),
    stdio: ['ignore', log.fd, log.fd],
    detached: true,
  });
  // Listen before the first await, because a server with invalid settings exits within milliseconds.
  const failure = exitOf(child).then(String);
  failure.catch(() => undefined);
  child.unref();
  await log.close();
  return { failure };
}

/**
 * Not `detached`, and without a file among its streams: only then does it get a console of its own that has no window.
 * `pg_ctl` makes the log, because the server may be unable to write to a file that an administrator made.
 */
async function launchByControl({ folder, account, binaries }: Installation, args: readonly string[]): Promise<Launch> {
  const options = args.map((arg) => `"${arg}"`).join(' ');
  const child = spawn(
    binaries.control,
    ['start', '--silent', '--timeout=86400', '-D', join(folder, 'data'), '-l', logFile(folder), '-o', options],
    { ...spawnOptions(account), stdio: ['ignore', 'ignore', 'pipe'] },
  );
  let said = '';
  child.stderr?.on('data', (chunk: Buffer) => {
    said += chunk.toString();
  });
  const failure = new Promise<string>((resolve, reject) => {
    child.once('error', reject);
    // A server that runs has inherited the pipe, and would keep it open.
    child.once('exit', (code) => code === 0 && child.stderr?.destroy());
    child.once('close', (code) => code !== 0 && resolve(`${code} (${said.trim().replace(/\s+/g, ' ')})`));
  });
  failure.catch(() => undefined);
  return { failure };
}

/** SIGINT asks for a fast shutdown, SIGQUIT for an immediate one. Synchronous, so it also works in an `exit` listener. */
export function signalServer({ account, binaries }: Installation, pid: number, signal: 'SIGINT' | 'SIGQUIT'): void {
  if (process.platform === 'win32') {
    // There, `process.kill` ends a process on the spot, whatever the signal.
    spawnSync(binaries.control, ['kill', signal.slice(3), String(pid)], { ...spawnOptions(account), stdio: 'ignore' });
    return;
  }
  try {
    process.kill(pid, signal);
  } catch {
    // Gone already.
  }
}

/** Whether there is a process of this number, of whatever kind. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return codeOf(error) === 'EPERM';
  }
}

/** Whether the live process `pid`, which the folder's pid file names, is the server, and not another process that reuses the pid. */
export async function isServer({ folder, account, binaries }: Installation, pid: number): Promise<boolean> {
  const data = join(folder, 'data');
  if (process.platform === 'linux') {
    const commandLine = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
    return commandLine.split('\0').includes(data);
  }
  // It asks through a named pipe that only processes of PostgreSQL have.
  if (process.platform === 'win32') return exitsWithZero(account, binaries.control, ['status', '-D', data]);
  return promisify(execFile)('/bin/ps', ['-ww', '-o', 'args=', '-p', String(pid)]).then(
    ({ stdout }) => isServerCommand(stdout),
    // Believe the file, as PostgreSQL itself does.
    () => true,
  );
}

/** For a line of `ps`. It does not look for the folder, because `ps` rewrites characters outside ASCII. */
export function isServerCommand(commandLine: string): boolean {
  return /(^|\/)postgres( -|$)/.test(commandLine.trim());
}
