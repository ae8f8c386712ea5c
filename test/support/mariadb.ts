/** Debian's MariaDB for one test. It reads no configuration of the machine, and admits the test's own user through its socket. */
// cspell:ignore mariadbd
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startRealServer } from '../system/real/real-server.ts';
import { eventually } from './eventually.ts';
import type { Scope } from './scope.ts';

const run = promisify(execFile);

export interface MariaDb {
  readonly socket: string;
  readonly user: string;
  /** The query must have one column, of JSON. Gives its value in each row. */
  selectJson<T>(query: string): Promise<T[]>;
}

/** Starts a server with an empty database of this name. */
export async function startMariaDb(t: Scope, database: string): Promise<MariaDb> {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-mariadb-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const [socket, user] = [join(folder, 'socket'), userInfo().username];
  const settings = [
    '--no-defaults',
    `--datadir=${join(folder, 'data')}`,
    `--user=${user}`,
    '--skip-name-resolve',
    // The data is thrown away, so no commit needs to wait for the disk.
    '--innodb-flush-log-at-trx-commit=0',
    '--innodb-log-file-size=8M',
  ];
  await run('mariadb-install-db', [...settings, '--skip-test-db', `--auth-root-socket-user=${user}`]);
  await startRealServer(t, 'mariadbd', ({ port }) => ({
    args: [...settings, `--socket=${socket}`, '--bind-address=127.0.0.1', `--port=${port}`],
  }));

  const connection = ['--no-defaults', `--socket=${socket}`, `--user=${user}`, '--default-character-set=utf8mb4'];
  const execute = (sql: string) => run('mariadb', [...connection, '--raw', '--skip-column-names', '--execute', sql]);
  // The server opens its port just before its socket.
  await eventually('MariaDB accepts a query', () => execute(`create database if not exists ${database}`));
  return {
    socket,
    user,
    async selectJson(query) {
      const { stdout } = await execute(`use ${database}; ${query}`);
      const lines = stdout.split('\n').filter(Boolean);
      return lines.map((line) => JSON.parse(line));
    },
  };
}
