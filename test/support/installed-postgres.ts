/**
 * A server from an installed PostgreSQL, for tests that need another version than the embedded one, or programs such as pg_upgrade
 * and pg_repack. It listens on loopback, asks for a password, and is gone when the test ends. A missing program fails the test.
 */
// cspell:ignore pwfile
import { execFile, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { appendFile, chown, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { findAccount } from '../../src/db/embedded/embedded-account.ts';
import { freePort } from './free-port.ts';
import { fastSettings } from './own-postgres.ts';
import type { Scope } from './scope.ts';
import { makeServerHome } from './server-home.ts';

export interface InstalledPostgres {
  /** Of the superuser `postgres`, for the database `postgres`. */
  readonly connectionString: string;
  readonly bin: string;
  /** The data directory. */
  readonly data: string;
  /** Runs a program of `bin` as the server's user, with `PG…` variables that lead to the server. Returns its output. */
  run(program: string, ...args: string[]): Promise<string>;
  start(): Promise<void>;
  stop(): Promise<void>;
}

export interface InstalledOptions {
  /** The folder with `initdb` and `pg_ctl`. The default is Debian's newest. */
  readonly bin?: string | undefined;
  readonly settings?: Readonly<Record<string, string>>;
  /** A stopped server whose port and password this one takes over. */
  readonly replaces?: InstalledPostgres;
}

export async function useInstalledPostgres(t: Scope, options: InstalledOptions = {}): Promise<InstalledPostgres> {
  const server = await createInstalledPostgres(t, options);
  await server.start();
  return server;
}

/** The server is not started. */
export async function createInstalledPostgres(t: Scope, options: InstalledOptions = {}): Promise<InstalledPostgres> {
  const { bin = findDebianPrograms(), settings, replaces } = options;
  const connectionString =
    replaces?.connectionString ??
    `postgresql://postgres:${randomBytes(12).toString('hex')}@127.0.0.1:${await freePort()}/postgres`;
  const { port, password } = new URL(connectionString);
  const account = await findAccount('/nowhere');
  const home = await makeServerHome(account);
  if (account.ids !== undefined) await chown(home, account.ids.uid, account.ids.gid);
  const [data, log, passwordFile] = [join(home, 'data'), join(home, 'log'), join(home, 'password')];
  const env = { PATH: process.env.PATH, PGHOST: '127.0.0.1', PGPORT: port, PGUSER: 'postgres', PGPASSWORD: password };
  const how = { ...account.ids, cwd: home, env: { ...env, PGDATA: data } };
  const run = async (program: string, ...args: string[]) =>
    (await promisify(execFile)(join(bin, program), args, { ...how, maxBuffer: 2 ** 28 })).stdout;

  const remove = () => {
    process.off('exit', remove);
    spawnSync(join(bin, 'pg_ctl'), ['stop', '--mode=immediate'], how);
    rmSync(home, { recursive: true, force: true });
  };
  // A test that runs out of time does not get to its teardown.
  process.once('exit', remove);
  t.teardown(remove);

  await writeFile(passwordFile, password);
  await run(
    'initdb',
    '--username=postgres',
    `--pwfile=${passwordFile}`,
    '--auth=scram-sha-256',
    '--encoding=UTF8',
    '--locale=C',
    '--data-checksums',
    '--no-sync',
  );
  const all = { ...fastSettings, listen_addresses: '127.0.0.1', port, unix_socket_directories: '', ...settings };
  const lines = Object.entries(all).map(([name, value]) => `${name} = '${value}'\n`);
  await appendFile(join(data, 'postgresql.conf'), lines.join(''));
  return {
    connectionString,
    bin,
    data,
    run,
    async start() {
      await run('pg_ctl', 'start', `--log=${log}`).catch(async (cause) => {
        throw new Error(`PostgreSQL did not start: ${await readFile(log, 'utf8')}`, { cause });
      });
    },
    async stop() {
      await run('pg_ctl', 'stop', '--mode=fast');
    },
  };
}

function findDebianPrograms(): string {
  const root = '/usr/lib/postgresql';
  const versions = existsSync(root) ? readdirSync(root).sort((a, b) => Number(b) - Number(a)) : [];
  const bin = versions.map((version) => join(root, version, 'bin')).find((each) => existsSync(join(each, 'initdb')));
  if (bin === undefined) throw new Error(`${root} has no PostgreSQL server; install it, as .ci/run does`);
  return bin;
}
