/**
 * Gives a test a migrated database with no rows of another test. A new database and its first statements cost more than most
 * tests, so a process keeps its databases and their connections, and only restores the rows.
 */
import { randomBytes } from 'node:crypto';
import pg from 'pg';
import type { Test } from 'tap';
import { withClient } from '../../src/db/connections.ts';
import { type Database, DatabaseUnavailableError, openDatabase, withoutTurns } from '../../src/db/database.ts';
import { systemClock } from '../../src/system/clock.ts';
import { type FaultPoints, noFaultPoints } from '../../src/system/fault-points.ts';
import { Semaphore } from '../../src/system/semaphore.ts';
import { eventually } from './eventually.ts';
import { assertInvariants, findBroken, type Invariant } from './invariants.ts';
import { testLogger } from './log.ts';
import type { Scope } from './scope.ts';
import { templateName, testServer } from './test-server.ts';

export interface TestDatabase {
  readonly connectionString: string;
  readonly database: Database;
}

export interface TestDatabaseOptions {
  /** The most connections that `database` lends at once. */
  readonly max?: number;
  /** Invariants that the test breaks on purpose, or that do not apply to what it makes; `all`: none is looked at. */
  readonly breaks?: readonly Invariant[] | 'all';
  readonly faultPoints?: FaultPoints;
  /** A database that no other test uses before or after, for tests of plans, statistics or the pool itself. */
  readonly fresh?: boolean;
  /** For `createCountedDatabase`, in a test outside test/integration that runs no worker. */
  readonly countsClock?: boolean;
}

/** A test may fill its tables with one statement, which takes minutes on a busy machine. */
const limits = {
  statementMs: 1_800_000,
  queryMs: 2_100_000,
  connectMs: 300_000,
  turnMs: 900_000,
  warmSessionMs: 0,
  idleSessionMs: 0,
};

/** The pool of a database that tests share. Each test gets its own part of it. */
const sharedPoolMax = 100;

/** The functions of the counted clock stay in a database, and are slower. So no other test gets that database. */
const sparesByClock = { counted: new Set<TestDatabase>(), real: new Set<TestDatabase>() };
const plainOnes = new WeakSet<Database>();

/** Whether `createTestDatabase` has returned this very object, and a later test may get the same connections. */
export function isPlainTestDatabase(database: Database): boolean {
  return plainOnes.has(database);
}

/** When `t` ends, it fails if the database is in a state that must not be (`invariants.ts`). */
export async function createTestDatabase(t: Test, options: TestDatabaseOptions = {}): Promise<TestDatabase> {
  const { max = 10, breaks = [], faultPoints = noFaultPoints, fresh = false } = options;
  const server = await testServer();
  const spares = sparesByClock[options.countsClock ? 'counted' : 'real'];
  // The newest has the warmest sessions.
  const spare = fresh ? undefined : [...spares].at(-1);
  const own = spare ?? (await openCopy(server, fresh ? max : sharedPoolMax));
  const { connectionString, database } = own;
  spares.delete(own);
  // What a test leaves running, such as a request whose client has gone, must not reach the next test. It gets the error of a
  // closed pool.
  let connect = fresh ? database.connect : lendingAtMost(max, database);
  // A pool remembers why it has lost a connection, for example a full disk.
  let isSpent = fresh;
  const spend = () => {
    isSpent = true;
  };
  database.pool.on('remove', spend);
  t.teardown(async () => {
    database.pool.off('remove', spend);
    connect = () => Promise.reject(new DatabaseUnavailableError(new Error('the test of this database has ended')));
    if (!isSpent && (await isReusable(database, breaks).catch(() => false))) {
      await database.query('select reuse.restore_rows()');
      spares.add(own);
      return;
    }
    await database.close();
    try {
      if (breaks !== 'all' && t.passing()) await assertInvariants(connectionString, breaks);
    } finally {
      await dropDatabase(server, connectionString);
    }
  });
  // With one purpose, `isReusable` reaches every session.
  const forTest = withoutTurns({ ...database, max, faultPoints, connect: () => connect('duties') });
  if (!fresh && faultPoints === noFaultPoints) plainOnes.add(forTest);
  return { connectionString, database: forTest };
}

function lendingAtMost(max: number, { connect }: Database): Database['connect'] {
  const slots = new Semaphore(max, systemClock);
  return async (purpose) => {
    if (!(await slots.take(limits.turnMs))) throw new Error(`all ${max} connections of this test stay in use`);
    const { client, release } = await connect(purpose).catch((error) => {
      slots.give();
      throw error;
    });
    let isReleased = false;
    return {
      client,
      release(then) {
        release(then);
        if (!isReleased) slots.give();
        isReleased = true;
      },
    };
  };
}

/** A database with nothing in it, dropped when `t` ends. */
export async function createEmptyDatabase(t: Scope): Promise<{ connectionString: string }> {
  const server = await testServer();
  const connectionString = await copyDatabase(server, 'template0');
  t.teardown(() => dropDatabase(server, connectionString));
  return { connectionString };
}

async function openCopy(server: string, max: number): Promise<TestDatabase> {
  const connectionString = await copyDatabase(server, templateName);
  // Statements that a test sends together must run together.
  const database = openDatabase({
    connectionString,
    max,
    limits,
    blockedMs: 0,
    logger: testLogger(),
    applicationName: 'test',
  });
  // An idle session must not keep the process alive.
  for (const event of ['connect', 'release']) database.pool.on(event, (client) => client.unref());
  database.pool.on('acquire', (client) => client.ref());
  return { connectionString, database };
}

/** Resets its sessions. Returns false, or throws, if the database is still in use, breaks an invariant, or differs in more than its rows. */
async function isReusable(database: Database, breaks: readonly Invariant[] | 'all'): Promise<boolean> {
  const { pool, query } = database;
  const sessions = 'select from pg_stat_activity where datname = current_database()';
  const isUnused = async () => (await query(sessions, [], 'sessions')).length === pool.idleCount;
  await eventually('sessions end', async () => pool.idleCount === pool.totalCount && (await isUnused()), 100);
  const reset = 'reset all; unlisten *; discard sequences; select pg_advisory_unlock_all()';
  await Promise.all(Array.from({ length: pool.idleCount }, () => query(reset)));
  if ((await query('select where reuse.is_restorable()')).length === 0) return false;
  return breaks === 'all' || (await withClient(database, (client) => findBroken(client, breaks))).length === 0;
}

let admins: pg.Pool | undefined;
/** A pool of its own, so that drops that wait leave connections for other work. */
let droppers: pg.Pool | undefined;

async function copyDatabase(server: string, template: string): Promise<string> {
  const name = `test_${randomBytes(6).toString('hex')}`;
  admins ??= openAdminPool(server, 10);
  // From version 15 on, the default strategy takes three times as long.
  const { rows } = await admins.query<{ server_version_num: string }>('SHOW server_version_num');
  const strategy = Number(rows[0]!.server_version_num) >= 150_000 ? 'STRATEGY FILE_COPY' : '';
  await admins.query(`CREATE DATABASE ${name} TEMPLATE ${template} ${strategy}`);
  return Object.assign(new URL(server), { pathname: `/${name}` }).href;
}

/**
 * Cuts the sessions of the database, and drops it in the background. A DROP waits for every session of the server, and one
 * that another test has frozen in the middle of its login answers only after that test.
 */
async function dropDatabase(server: string, connectionString: string): Promise<void> {
  const name = new URL(connectionString).pathname.slice(1);
  const isUnused = async () =>
    !(await admins!.query('SELECT FROM pg_stat_activity WHERE datname = $1', [name])).rowCount;
  await eventually('closing sessions end', isUnused, 50).catch(() =>
    admins!.query('SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = $1', [name]),
  );
  droppers ??= openAdminPool(server, 1);
  void droppers.query(`DROP DATABASE ${name} WITH (FORCE)`).catch(() => undefined);
}

function openAdminPool(connectionString: string, max: number): pg.Pool {
  return new pg.Pool({ connectionString, max, allowExitOnIdle: true }).on('error', () => undefined);
}
