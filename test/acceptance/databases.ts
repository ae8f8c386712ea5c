/**
 * The main job (`sluice demo` with three replicas) on databases as production has them: a role without CREATE and 20 connections
 * for the fleet, settings that would change results, and PgBouncer in transaction mode with its own defaults, if it is installed.
 * First, a new version starts during a backup (backup.ts).
 * `--server`: URL of a superuser on any PostgreSQL server, such as one of another version; default: the embedded one.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Database, openDatabase } from '../../src/db/database.ts';
import { grantsFor } from '../../src/db/grants.ts';
import { migrate } from '../../src/db/migrate.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { createLogger } from '../../src/system/logger.ts';
import { migrateBehindBackup } from './backup.ts';
import { freePort } from './free-port.ts';
import type { Options, Scene } from './scene.ts';

const replicas = 3;
const connections = 20;
const role = 'sluice_conditions';
const password = 'secret';
const hostileSettings = {
  default_transaction_isolation: 'serializable',
  search_path: 'nowhere',
  DateStyle: 'German',
  TimeZone: 'Asia/Tokyo',
  IntervalStyle: 'sql_standard',
  statement_timeout: '100ms',
  lock_timeout: '1ms',
  idle_in_transaction_session_timeout: '20ms',
  extra_float_digits: '-15',
  bytea_output: 'escape',
  array_nulls: 'off',
  transform_null_equals: 'on',
  standard_conforming_strings: 'off',
};
const logger = createLogger('error');

export async function databases(scene: Scene, { server }: Options): Promise<void> {
  const url = server ?? (await scene.stage.createEmptyDatabase('conditions_admin')).connectionString;
  const admin = openDatabase({ connectionString: url, max: 1, logger });
  scene.stage.onClose(() => admin.close());
  const [version] = await admin.query<{ name: string }>(`select split_part(version(), ' on ', 1) as name`);
  scene.note(version!.name);

  await admin.query('drop database if exists conditions_backup');
  await admin.query('create database conditions_backup');
  scene.stage.onClose(() => admin.query('drop database conditions_backup with (force)'));
  const dumped = new URL(url);
  dumped.pathname = '/conditions_backup';
  await migrateBehindBackup(scene, { name: 'conditions_backup', connectionString: dumped.href, database: admin });

  await admin.query(`drop role if exists ${role}`);
  await admin.query(`create role ${role} login password '${password}'`);
  scene.stage.onClose(() => admin.query(`drop role ${role}`));
  const restricted = await createDatabase(scene, admin, url, 'restricted');
  await playMainJob(scene, `as a role without CREATE, with ${connections} connections`, restricted);

  const hostile = await createDatabase(scene, admin, url, 'hostile');
  const name = new URL(hostile).pathname.slice(1);
  for (const [setting, value] of Object.entries(hostileSettings)) {
    await admin.query(`alter database ${name} set ${setting} = '${value}'`);
  }
  await playMainJob(scene, 'with hostile settings', hostile);

  const pooler = await startPgBouncer(scene, url);
  if (pooler === undefined) {
    scene.note('PgBouncer is not installed');
    return;
  }
  for (const [condition, direct] of [
    ['through PgBouncer, with hostile settings', hostile],
    ['through PgBouncer, as a role without CREATE', restricted],
  ] as const) {
    const through = new URL(direct);
    through.host = pooler;
    await playMainJob(scene, condition, through.href);
  }
}

/** A migrated database that the role may use but not change. Gives the URL for the role. */
async function createDatabase(scene: Scene, admin: Database, server: string, condition: string): Promise<string> {
  const name = `conditions_${condition}`;
  await admin.query(`drop database if exists ${name}`);
  await admin.query(`create database ${name} connection limit ${connections}`);
  scene.stage.onClose(() => admin.query(`drop database ${name} with (force)`));
  const url = new URL(server);
  url.pathname = `/${name}`;
  await migrate(url.href, logger);
  const owner = openDatabase({ connectionString: url.href, max: 1, logger });
  for (const grant of grantsFor(role)) await owner.query(grant);
  await owner.close();
  [url.username, url.password] = [role, password];
  return url.href;
}

async function playMainJob(scene: Scene, condition: string, databaseUrl: string): Promise<void> {
  const startMs = clock.monotonicMs();
  const demo = spawn(
    process.execPath,
    [join(scene.stage.dist, 'main.js'), 'demo', '--replicas', String(replicas), '--items', '500', '--limit', '200'],
    { env: { PATH: process.env.PATH, DATABASE_URL: databaseUrl }, stdio: ['ignore', 'pipe', 'inherit'] },
  );
  let said = '';
  demo.stdout.on('data', (piece: Buffer) => {
    said += piece;
  });
  const [code] = await once(demo, 'close');
  const seconds = Math.round((clock.monotonicMs() - startMs) / 1000);
  scene.check(code === 0, `the main job passes ${condition}`, code === 0 ? `${seconds} s` : said.slice(-2_000));
}

/** Gives its host and port; undefined: it is not installed. */
async function startPgBouncer(scene: Scene, server: string): Promise<string | undefined> {
  const { hostname, port } = new URL(server);
  const folder = await mkdtemp(join(tmpdir(), 'sluice-pgbouncer-'));
  scene.stage.onClose(() => rm(folder, { recursive: true }));
  await chmod(folder, 0o755);
  const listenPort = await freePort();
  await writeFile(
    join(folder, 'pgbouncer.ini'),
    `[databases]
* = host=${hostname} port=${port || 5432} user=${role} password=${password}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${listenPort}
unix_socket_dir =
auth_type = any
pool_mode = transaction
`,
  );
  const asRoot = process.getuid?.() === 0;
  // It does not run as root.
  const pooler = spawn('pgbouncer', [...(asRoot ? ['--user=postgres'] : []), join(folder, 'pgbouncer.ini')], {
    stdio: 'ignore',
  });
  const failed = new AbortController();
  pooler.once('error', () => failed.abort());
  scene.stage.onClose(async () => pooler.kill());
  while (!failed.signal.aborted) {
    if (await accepts(listenPort)) return `127.0.0.1:${listenPort}`;
    await clock.sleep(50, failed.signal);
  }
  return undefined;
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}
