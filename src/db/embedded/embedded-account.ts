/**
 * The operating system's user that the embedded PostgreSQL runs as. PostgreSQL refuses to run as root, so under root it
 * runs as the owner of the existing data, or else as the user `postgres`, which is created if missing. Access is tested
 * as that user, because a parent folder may be closed to it.
 */
import { type ChildProcess, execFile, type SpawnOptions, spawn } from 'node:child_process';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { EmbeddedError } from './embedded-error.ts';

const run = promisify(execFile);

/** Who PostgreSQL runs as; `ids` are absent where that is the user of this process. */
export interface Account {
  readonly name: string;
  readonly ids?: { readonly uid: number; readonly gid: number };
}

/** The user for the data folder `dataFolder`, which may not exist yet. As root: may make the user `postgres`. */
export async function findAccount(dataFolder: string): Promise<Account> {
  if (process.getuid?.() !== 0) return { name: 'the current user' };
  const owner = await stat(dataFolder).catch(() => undefined);
  if (owner !== undefined && owner.uid !== 0) {
    return { name: await nameOf(owner.uid), ids: { uid: owner.uid, gid: owner.gid } };
  }
  return { name: 'postgres', ids: (await findPostgresUser()) ?? (await makePostgresUser()) };
}

/** What a process needs to run as `account`, from a folder that everybody may enter and without our environment. */
export function spawnOptions(account: Account): SpawnOptions {
  if (process.platform !== 'win32') return { ...account.ids, cwd: '/', env: { PATH: '/usr/bin:/bin', LC_ALL: 'C' } };
  // initdb and pg_ctl start the server through cmd.exe. Node adds the variables that every program needs, such as SystemRoot.
  const system = join(process.env.SystemRoot ?? 'C:\\Windows', 'System32');
  return { cwd: system, env: { PATH: system, COMSPEC: join(system, 'cmd.exe'), LC_ALL: 'C' }, windowsHide: true };
}

/** On Windows, a folder that every user may add to and whose path does not hold the user's name. */
export function programDataFolder(): string {
  return process.env.ProgramData ?? 'C:\\ProgramData';
}

/** Whether `account` may enter the folder. */
export async function canEnter(account: Account, folder: string): Promise<boolean> {
  if (account.ids === undefined) return true;
  return exitsWithZero(account, '/bin/sh', ['-c', 'cd "$1"', 'sh', folder]);
}

/** Whether `account` may read the file. */
export async function canRead(account: Account, file: string): Promise<boolean> {
  if (account.ids === undefined) return true;
  return exitsWithZero(account, '/bin/sh', ['-c', 'exec < "$1"', 'sh', file]);
}

/** Runs a command as `account`; false also where it cannot be started at all. */
export function exitsWithZero(account: Account, command: string, args: readonly string[]): Promise<boolean> {
  return new Promise((resolve) => {
    const child = spawn(command, args, { ...spawnOptions(account), stdio: 'ignore' });
    child.once('error', () => resolve(false));
    child.once('close', (code) => resolve(code === 0));
  });
}

/** How a process ends: its exit code, or the signal. Rejects where it does not start. */
export function exitOf(child: ChildProcess): Promise<number | NodeJS.Signals | null> {
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code, signal) => resolve(code ?? signal));
  });
}

async function findPostgresUser(): Promise<{ uid: number; gid: number } | undefined> {
  try {
    const [uid, gid] = await Promise.all([run('id', ['-u', 'postgres']), run('id', ['-g', 'postgres'])]);
    return { uid: Number.parseInt(uid.stdout, 10), gid: Number.parseInt(gid.stdout, 10) };
  } catch {
    return undefined;
  }
}

async function makePostgresUser(): Promise<{ uid: number; gid: number }> {
  // Both commands fail if another process creates the user concurrently, so check only whether the user exists
  // afterwards.
  const group = await run('groupadd', ['--system', 'postgres']).catch((error: unknown) => error);
  const user = await run('useradd', [
    '--system',
    '--gid',
    'postgres',
    '--shell',
    '/usr/sbin/nologin',
    'postgres',
  ]).catch((error: unknown) => error);
  const ids = await findPostgresUser();
  if (ids !== undefined) return ids;
  throw new EmbeddedError(
    'PostgreSQL does not run as root, and the user "postgres" could not be made; make it, or run as another user, or set DATABASE_URL',
    { cause: new AggregateError([group, user]) },
  );
}

async function nameOf(uid: number): Promise<string> {
  const known = await run('id', ['-un', String(uid)]).catch(() => undefined);
  return known?.stdout.trim() || `user ${uid}`;
}
