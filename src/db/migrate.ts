/**
 * Prepares a database for this version of the code: the migrations in `drizzle/`, the functions in `sql/`, and the queue that must
 * always exist. If everything exists, it changes nothing, so the role of the process needs no CREATE.
 *
 * All changes are made in one transaction, under an advisory lock that ends with it. So any number of processes can start at
 * once, a killed process leaves nothing behind, and it works through a connection pooler. Only the functions of long-replaced
 * versions are dropped before that transaction (old-functions.ts).
 */

import { fileURLToPath } from 'node:url';
import { type MigrationMeta, readMigrationFiles } from 'drizzle-orm/migrator';
import pg from 'pg';
import { systemClock } from '../system/clock.ts';
import { codeOf } from '../system/error-code.ts';
import type { Logger } from '../system/logger.ts';
import { version } from '../system/version.ts';
import { checkServer, UnfitDatabaseError } from './check-server.ts';
import { asUnavailable } from './database.ts';
import type { DatabaseUrl } from './database-url.ts';
import { lacksPrivilege } from './error-meaning.ts';
import { createFunctions, fn, markFunctionsUsed } from './functions.ts';
import { grantsFor, selectServiceRoles } from './grants.ts';
import { definitionsLock, lockTables, shortTryMs } from './lock-tables.ts';
import { dropOldFunctions, dropSpareFunctions, findDependents, refusalFor } from './old-functions.ts';
import { withOwnClient } from './own-client.ts';
import { type OldestVersion, OutdatedError, programVersion, selectOldestVersion } from './program-version.ts';
import { allowLongStatements } from './settings.ts';
import { begin, queryRows } from './statements.ts';

/** The relative path is the same in `src` and in `dist`. */
const migrationsFolder = fileURLToPath(new URL('../../drizzle', import.meta.url));
const migrationsTable = 'sluice_migrations.__drizzle_migrations';
/** A release is rolled back within this time, or not at all. */
const unusedDays = 7;
/** An arbitrary number. It must never change. */
const migrationLock = 7305000;
const shortestPauseMs = 10;
const longestPollMs = 200;
/** Transactions of replicas end within this time, so a shorter wait is not logged. */
const usualWaitMs = 1_000;
/** Others do not queue behind a wait for the migration lock. A signal to stop is noticed after it. */
const migrationLockTimeoutMs = 1_000;
const lineEveryMs = 10_000;
/** SQLSTATE undefined_table. */
const undefinedTable = '42P01';

/** The queue that must always exist. */
interface Queue {
  readonly name: string;
  readonly definition: object;
}

// cspell:ignore virtualtransaction usename relname relnamespace relkind datname locktype objsubid

interface LockHolder {
  /** Changes with each transaction of a session. */
  readonly transaction: string;
  /** null: a prepared transaction. */
  readonly pid: number | null;
  /** Such as `pg_dump`. */
  readonly application: string | null;
  readonly role: string | null;
  /** The first of its tables by name; null: it holds only an advisory lock. */
  readonly table: string | null;
}

/** The role may not read, or may not change, what this version needs. */
export class MigrationRefusedError extends Error {
  constructor(cause: Error, role: string) {
    super(
      `the database is not ready for version ${version}, and the role ${role} may not change it (${cause.message}). ` +
        `Run \`sluice migrate\` as the owner, then the output of \`sluice migrate --print-grants ${role}\`. ` +
        'For a new database, you can instead grant the role CREATE on the database, and on the schema sluice if it exists',
      { cause },
    );
    this.name = 'MigrationRefusedError';
  }
}

/**
 * Migrates, and waits for other processes that migrate, until `signal` aborts. Throws DatabaseUnavailableError if PostgreSQL
 * cannot be used now, UnfitDatabaseError if it never can, MigrationRefusedError if a privilege is missing, OutdatedError if a newer
 * version has taken over the database, and the driver's error if a migration fails.
 */
export async function migrate(
  connectionString: DatabaseUrl,
  queue: Queue,
  logger: Logger,
  signal?: AbortSignal,
): Promise<void> {
  let role = '';
  const run = async (client: pg.Client) => {
    role = client.user ?? '';
    // SQLSTATE warning: a migration has decided something that an operator should check.
    client.on('notice', ({ code, message }) => {
      if (code === '01000') logger.warn(message);
    });
    const { lossyEncoding } = await checkServer(client);
    if (lossyEncoding !== undefined) {
      logger.warn(
        { encoding: lossyEncoding },
        'the encoding of the database is not UTF8, so it cannot store every character; restore a dump into a UTF8 database',
      );
    }
    const ready = await inTransaction(client, () => isUpToDate(client, queue));
    const changed = !ready && (await changeAlone(client, queue, logger, signal));
    logger.debug({ changed }, 'the database is migrated');
  };
  try {
    // A migration may take any time, as long as the server says that it runs.
    await withOwnClient(connectionString, 'sluice migrate', run, { query_timeout: 0, logger });
  } catch (error) {
    if (signal?.aborted) return;
    if (lacksPrivilege(error)) throw new MigrationRefusedError(error as Error, role);
    throw asDependentObjects(error) ?? asUnavailable(error) ?? error;
  }
}

/** SQLSTATE dependent_objects_still_exist: an administrator's own view, for example, uses a column that a migration drops. */
function asDependentObjects(error: unknown): UnfitDatabaseError | undefined {
  if (!(error instanceof pg.DatabaseError) || error.code !== '2BP01') return undefined;
  return refusalFor((error.detail ?? error.message).split('\n'), { cause: error });
}

/** Whether `migrate` would change the tables, after which an earlier release may refuse the database. Changes nothing. */
export async function needsMigration(connectionString: DatabaseUrl): Promise<boolean> {
  return (await withOwnClient(connectionString, 'sluice migrate', pendingMigrations)).length > 0;
}

/** The names of the definitions that a database has, by kind. */
export type StoredNames = Readonly<Record<'upstreams' | 'queues' | 'rate_limits', string[]>>;

/** undefined: `migrate` would lock no stored release out. Changes nothing. */
export function readNamesBeforeLockout(connectionString: DatabaseUrl): Promise<StoredNames | undefined> {
  const read = async (client: pg.Client) => {
    if (!(await hasTables(client)) || !locksOut(await pendingMigrations(client))) return undefined;
    const [names] = await queryRows<StoredNames>(
      client,
      `SELECT array(SELECT name::text FROM sluice.upstreams) AS upstreams, array(SELECT name::text FROM sluice.queues) AS queues,
              array(SELECT name::text FROM sluice.rate_limits) AS rate_limits`,
    );
    return names;
  };
  return withOwnClient(connectionString, 'sluice migrate', read).catch((error) => {
    // `migrate` explains a missing privilege, and a schema that is not Sluice's.
    if (lacksPrivilege(error) || codeOf(error) === undefinedTable) return undefined;
    throw asUnavailable(error) ?? error;
  });
}

/** Also behind a connection pooler, and whatever the time limits of the server are. */
async function inTransaction<T>(client: pg.Client, work: () => Promise<T>): Promise<T> {
  await begin({ pooled: true }, client);
  try {
    // A migration can read whole tables.
    await client.query(`${allowLongStatements}; SET LOCAL enable_seqscan = on`);
    const result = await work();
    await client.query('COMMIT');
    return result;
  } catch (error) {
    await client.query('ROLLBACK').catch(() => undefined);
    throw error;
  }
}

async function refuseIfOutdated(client: pg.Client): Promise<void> {
  const [needed] = await queryRows<OldestVersion>(client, selectOldestVersion);
  if (needed !== undefined && needed.oldest > programVersion) throw new OutdatedError(needed);
}

async function isUpToDate(client: pg.Client, queue: Queue): Promise<boolean> {
  await refuseIfOutdated(client);
  if ((await pendingMigrations(client)).length > 0) return false;
  // Mark the functions first, so that no other version drops them after the check.
  await client.query(markFunctionsUsed);
  return (await hasFunctions(client)) && (await hasDefaultQueue(client, queue));
}

/**
 * Runs the changes in one transaction under the migration lock, and tries again while another session holds a lock: another
 * process that migrates, or replicas at work. Returns whether the changes were made; false: `signal` aborted.
 */
async function changeAlone(client: pg.Client, queue: Queue, logger: Logger, signal?: AbortSignal): Promise<boolean> {
  let nextLineMs = systemClock.monotonicMs() + usualWaitMs;
  const wait = async (ms: number, holders: readonly LockHolder[]) => {
    if (systemClock.monotonicMs() >= nextLineMs) {
      const sessions = holders.map(({ transaction: _, ...session }) => session);
      logger.info({ waits_for: sessions }, 'the migration waits for a lock of another process');
      nextLineMs = systemClock.monotonicMs() + lineEveryMs;
    }
    await systemClock.sleep(ms, signal);
  };
  for (let tries = 0; ; tries += 1) {
    // A backup holds its tables for hours. Wait for the present holders without a request for a lock, which would stop the replicas.
    let holders = await holdersOfNeededTables(client);
    for (let ms = shortestPauseMs; holders.length > 0 && !signal?.aborted; ms = Math.min(2 * ms, longestPollMs)) {
      await wait(ms, holders);
      const earlier = new Set(holders.map(({ transaction }) => transaction));
      holders = (await holdersOfNeededTables(client)).filter(({ transaction }) => earlier.has(transaction));
    }
    if (signal?.aborted) return false;
    const blockedMs = await tryToChange(client, queue, tries);
    if (blockedMs === undefined) return true;
    const others = await inTransaction(client, () => lockHolders(client, [migrationLock, definitionsLock]));
    // The replicas work at least as long as they have waited.
    await wait(Math.max(shortestPauseMs, blockedMs), others);
  }
}

/**
 * The other sessions that hold a lock on Sluice's tables, or one of these advisory locks. Every role may read this, and
 * it takes no lock on the tables.
 */
async function lockHolders(client: pg.ClientBase, advisoryLocks: readonly number[]): Promise<LockHolder[]> {
  const { rows } = await client.query<LockHolder>(
    `select l.virtualtransaction as transaction, l.pid, a.application_name as application, a.usename::text as role,
            min('sluice.' || c.relname) as "table"
       from pg_locks l
       left join pg_class c on c.oid = l.relation and c.relnamespace = to_regnamespace('sluice') and c.relkind = 'r'
       left join pg_stat_activity a on a.pid = l.pid
      where l.granted and l.pid is distinct from pg_backend_pid() and l.mode <> 'SIReadLock'
        and l.database = (select oid from pg_database where datname = current_database())
        and (c.oid is not null or l.locktype = 'advisory' and l.objsubid = 1 and l.objid = any ($1::oid[]))
      group by 1, 2, 3, 4 order by 2`,
    [advisoryLocks],
  );
  return rows;
}

/** Only migrations lock the tables. Autovacuum has no role, and gives way to a request for a lock. */
function holdersOfNeededTables(client: pg.Client): Promise<LockHolder[]> {
  return inTransaction(client, async () => {
    if ((await pendingMigrations(client)).length === 0) return [];
    return (await lockHolders(client, [])).filter(({ pid, role }) => pid === null || role !== null);
  });
}

/** Returns undefined if the changes were made, or else for how many milliseconds replicas may have waited behind this try. */
async function tryToChange(client: pg.Client, queue: Queue, tries: number): Promise<number | undefined> {
  let sinceMs: number | undefined;
  try {
    return await inTransaction(client, async () => {
      await client.query(`SET LOCAL lock_timeout = ${migrationLockTimeoutMs}`);
      await client.query('SELECT pg_advisory_xact_lock($1)', [migrationLock]);
      await client.query(`SET LOCAL lock_timeout = ${shortTryMs}`);
      if (locksOut(await pendingMigrations(client)) && (await dropSpareFunctions(client))) return 0;
      sinceMs = systemClock.monotonicMs();
      await bringUpToDate(client, queue, tries);
      return undefined;
    });
  } catch (error) {
    if (!lockFailures.has(codeOf(error))) throw error;
    return sinceMs === undefined ? 0 : systemClock.monotonicMs() - sinceMs;
  }
}

/** SQLSTATE lock_not_available and deadlock_detected. */
const lockFailures = new Set(['55P03', '40P01']);

/** Another process may have made some or all of the changes while this one waited. */
async function bringUpToDate(client: pg.Client, queue: Queue, tries: number): Promise<void> {
  await refuseIfOutdated(client);
  await runMigrations(client, tries);
  if (!(await hasFunctions(client))) await installFunctions(client);
  if (!(await hasDefaultQueue(client, queue))) await createDefaultQueue(client, queue);
  for (const { role } of await queryRows<{ role: string }>(client, selectServiceRoles)) {
    for (const grant of grantsFor(role)) await client.query(grant);
  }
}

async function pendingMigrations(client: pg.Client): Promise<MigrationMeta[]> {
  const all = readMigrationFiles({ migrationsFolder });
  // Not `to_regclass`: its cache may lack a table that another process has created while this one waited.
  const found = await queryRows(client, `SELECT FROM pg_tables WHERE schemaname || '.' || tablename = $1`, [
    migrationsTable,
  ]);
  if (found.length === 0) return all;
  const [last] = await queryRows<{ at: number | null }>(client, `SELECT max(created_at) AS at FROM ${migrationsTable}`);
  if (last!.at !== null && !(await hasTables(client))) {
    throw new UnfitDatabaseError(
      'the tables of the schema sluice are gone; restore them, or run DROP SCHEMA sluice_migrations CASCADE to start anew, without the keys that prevent a second call',
    );
  }
  return all.filter(({ folderMillis }) => folderMillis > (last!.at ?? 0));
}

async function hasTables(client: pg.Client): Promise<boolean> {
  return (await queryRows(client, `SELECT FROM pg_tables WHERE schemaname = 'sluice' LIMIT 1`)).length > 0;
}

/** Keeps its record where drizzle's own migrator did. */
async function runMigrations(client: pg.Client, tries: number): Promise<void> {
  const migrations = await pendingMigrations(client);
  if (migrations.length === 0) return;
  await lockTables(client, tries);
  await client.query('CREATE SCHEMA IF NOT EXISTS sluice_migrations');
  await client.query(
    `CREATE TABLE IF NOT EXISTS ${migrationsTable} (id serial PRIMARY KEY, hash text NOT NULL, created_at bigint)`,
  );
  if (locksOut(migrations)) await dropOldFunctions(client);
  for (const { sql, hash, folderMillis } of migrations) {
    // An administrator may have created the schema. `checkServer` has seen that it is empty.
    for (const statement of sql) await client.query(statement.replace(/^CREATE SCHEMA (?=")/, '$&IF NOT EXISTS '));
    await client.query(`INSERT INTO ${migrationsTable} (hash, created_at) VALUES ($1, $2)`, [hash, folderMillis]);
  }
}

/** Whether earlier versions may no longer use the database after these migrations (program-version.ts). */
function locksOut(migrations: readonly MigrationMeta[]): boolean {
  return migrations.some(({ sql }) => sql.some((statement) => statement.includes('ADD CONSTRAINT "workers_version"')));
}

async function hasFunctions(client: pg.Client): Promise<boolean> {
  const exists = (await queryRows(client, 'SELECT FROM pg_namespace WHERE nspname = $1', [fn])).length > 0;
  // Fails if the role may not use them.
  if (exists) await client.query(`SELECT ${fn}.clock_us()`);
  return exists;
}

async function installFunctions(client: pg.Client): Promise<void> {
  await client.query(createFunctions);
  await client.query(markFunctionsUsed);
  await dropUnusedFunctions(client);
}

/** Drops the functions of versions of which no process has run for a week. Each process records every hour that it runs. */
export async function dropUnusedFunctions(client: pg.Client): Promise<void> {
  const unused = await queryRows<{ name: string }>(
    client,
    `DELETE FROM sluice.function_schemas WHERE used_at < clock_timestamp() - make_interval(days => ${unusedDays}) RETURNING name`,
  );
  for (const schema of unused.map(({ name }) => pg.escapeIdentifier(name))) {
    // A schema that an administrator's view uses stays.
    if ((await findDependents(client, schema)).length === 0)
      await client.query(`DROP SCHEMA IF EXISTS ${schema} CASCADE`);
  }
}

/**
 * Items that name no queue go to `default`, so without it all of them would be rejected. The API never deletes it, but a
 * restored or edited database may lack it.
 */
async function hasDefaultQueue(client: pg.Client, queue: Queue): Promise<boolean> {
  return (await queryRows(client, 'SELECT FROM sluice.queues WHERE name = $1', [queue.name])).length > 0;
}

/** Lane groups treat a queue without a row like this one, so they need not be updated. Every file may overwrite revision -1. */
async function createDefaultQueue(client: pg.Client, queue: Queue): Promise<void> {
  await client.query('SELECT pg_advisory_xact_lock($1)', [definitionsLock]);
  await client.query('INSERT INTO sluice.queues (name, definition, revision) VALUES ($1, $2::jsonb, -1)', [
    queue.name,
    JSON.stringify(queue.definition),
  ]);
  await client.query('UPDATE sluice.definition_version SET version = version + 1');
}
