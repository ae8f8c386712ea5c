/**
 * The pool of connections. Instants are returned as Date ('infinity' as the number Infinity), and int8 as number. A
 * connection is not used again after its server was lost, became read-only or did not answer (silence-watch.ts).
 *
 * If PostgreSQL cannot be used at the moment, the error is a DatabaseUnavailableError, so that callers can try again later.
 * All other errors come from the driver.
 */

import pg from 'pg';
import { systemClock } from '../system/clock.ts';
import { type Deadlines, deadlines } from '../system/deadlines.ts';
import { hasCode } from '../system/error-code.ts';
import { type FaultPoints, type FaultPointsAround, noFaultPoints } from '../system/fault-points.ts';
import type { Logger } from '../system/logger.ts';
import { Semaphore } from '../system/semaphore.ts';
import { Client, type ClientConfig } from './client.ts';
import type { DatabaseUrl } from './database-url.ts';
import { type EndedJobs, readEndedJobs } from './ended-jobs.ts';
import { firstFree } from './first-free.ts';
import { liftTransactionTimeout, selectSettings, sessionSettings } from './settings.ts';
import { commitsHangMessage, SilenceWatch } from './silence-watch.ts';
import { asUnavailable, DatabaseUnavailableError } from './unavailable.ts';

export { asUnavailable, DatabaseUnavailableError };

/** The system checks a connection that is idle for this time. Without an answer, the connection is lost 10 s later. */
const keepAliveMs = 5_000;

export interface Database {
  readonly pool: pg.Pool;
  /** Takes a connection from the pool. Only for `withClient`. */
  readonly connect: () => Promise<pg.PoolClient>;
  readonly faultPoints: FaultPoints;
  /** Limits the connections of these callers (`shareOf`). The smallest share comes first. */
  readonly turns: readonly Semaphore[];
  /** The most connections that these callers can use at once. */
  readonly max: number;
  readonly watch: SilenceWatch;
  /**
   * Each transaction may run in another session, which other programs use too. So nothing may depend on the session: no
   * prepared statements, settings or session locks.
   */
  readonly pooled: boolean;
  /** Runs one statement and returns its rows. With a `name`, each connection prepares it once. */
  query<R>(text: string, values?: readonly unknown[], name?: string, options?: StatementOptions): Promise<R[]>;
  /** Closes all connections after their current work. */
  close(): Promise<void>;
}

/** A pool or the client of a transaction. */
export type Queryable = Pick<Database, 'query'>;

/** Fault points for a statement that is a transition of its own. */
export interface StatementOptions extends FaultPointsAround, RowsOptions {}

export interface DatabaseOptions {
  readonly connectionString: DatabaseUrl;
  /** Most connections at once; everything works with 1. */
  readonly max: number;
  readonly logger: Logger;
  /** Whether there is a connection pooler, such as PgBouncer, in front of the server. */
  readonly pooled?: boolean;
  readonly applicationName?: string;
  readonly limits?: Partial<Deadlines>;
  readonly faultPoints?: FaultPoints;
  /** Jobs that a statement has ended without the outcome of a call. */
  readonly onEndedJobs?: (ended: EndedJobs) => void;
}

/** Opens a pool. It connects when it is first used, so this never fails. */
export function openDatabase({
  connectionString,
  max,
  logger,
  pooled = false,
  applicationName = 'sluice',
  limits: changed = {},
  faultPoints = noFaultPoints,
  onEndedJobs,
}: DatabaseOptions): Database {
  const limits = { ...deadlines, ...changed };
  // The pool has one time limit for a turn and for a connect; a connect gets its own, shorter one.
  class PromptClient extends Client {
    constructor(poolOptions: ClientConfig) {
      super({ ...poolOptions, connectionTimeoutMillis: limits.connectMs });
    }
  }
  const pool = new pg.Pool({
    // The pool passes these options on to each new client, and does not read the URL.
    ...(clientConfig(connectionString, applicationName, { limits, pooled }) as pg.ClientConfig),
    max,
    // A statement is sent at once, even if the result of the previous one has not arrived.
    pipeline: true,
    connectionTimeoutMillis: limits.turnMs,
    idleTimeoutMillis: deadlines.idleSessionMs,
    Client: PromptClient as unknown as new () => pg.ClientBase,
  });
  // Without these listeners, a lost connection would end the process.
  pool.on('error', (err) => logger.warn({ err }, 'an idle PostgreSQL connection was lost'));
  pool.on('connect', (client) => {
    provenAt.set(client, lossesOf(pool));
    client.on('error', (err) => logger.debug({ err }, 'a PostgreSQL connection was lost'));
    // If this fails, the connection is lost, and the first caller notices that.
    if (!pooled) client.query(`SELECT ${liftTransactionTimeout('session')}`).catch(() => undefined);
    client.on('notice', (notice) => {
      if (notice.routine === 'SyncRepWaitForLSN') unreplicated.add(client);
      const ended = readEndedJobs(notice);
      if (ended !== undefined) onEndedJobs?.(ended);
      // `raise warning` in sql/.
      if (notice.code === '01000') logger.warn({ warning: notice.message }, 'a warning of the database');
    });
  });
  const watch = new SilenceWatch({
    config: clientConfig(connectionString, 'sluice check', { limits, pooled: true }),
    silentMs: limits.silentMs,
    logger,
    patient: false,
  });
  return withQuery({
    pool,
    connect: firstFree(pool, () => connectPatiently(pool), logger),
    faultPoints,
    turns: [],
    max,
    watch,
    pooled,
    close: () => pool.end().finally(() => watch.close()),
  });
}

/**
 * The same database, limited to `max` connections at once. Other callers then find a free connection. With a pool of 1,
 * they wait for one of these statements at most.
 */
export function shareOf(database: Database, max: number): Database {
  return withQuery({ ...database, max, turns: [new Semaphore(max, systemClock), ...database.turns] });
}

export function halfOf(database: Database): Database {
  return shareOf(database, Math.ceil(database.max / 2));
}

const tenantShares = new WeakMap<Database, Map<string, Database>>();

/** The same dependencies with the tenant's half of the connections, so that other tenants do not wait behind its writes. */
export function forTenant<T extends { readonly database: Database }>(deps: T, tenant: string): T {
  const shares = tenantShares.get(deps.database) ?? new Map<string, Database>();
  const database = shares.get(tenant) ?? halfOf(deps.database);
  tenantShares.set(deps.database, shares.set(tenant, database));
  return { ...deps, database };
}

/** The same database, without the wait behind the callers of `shareOf`. */
export function withoutTurns(database: Database): Database {
  return withQuery({ ...database, turns: [] });
}

function withQuery(parts: Omit<Database, 'query'>): Database {
  const database: Database = {
    ...parts,
    query: (text, values, name, { before, after, rowMode } = {}) =>
      withClient(database, async (client) => {
        if (before !== undefined) await parts.faultPoints.pass(before);
        const rows = await queryAlone<never>(database, client, text, values, name, { rowMode });
        if (after !== undefined) await parts.faultPoints.pass(after);
        return rows;
      }),
  };
  return database;
}

/** @param pooled without settings of the session, which a pooler refuses */
export function clientConfig(
  connectionString: DatabaseUrl,
  applicationName: string,
  { limits = deadlines, pooled = false }: { readonly limits?: Deadlines; readonly pooled?: boolean } = {},
): ClientConfig {
  return {
    connectionString,
    application_name: applicationName,
    connectionTimeoutMillis: limits.connectMs,
    query_timeout: limits.queryMs,
    keepAlive: true,
    keepAliveInitialDelayMillis: keepAliveMs,
    types: { getTypeParser },
    settings: pooled ? {} : sessionSettings(limits),
  };
}

/**
 * Runs `work` with a connection of its own, outside any pool and also behind a pooler, and closes it.
 * @param changes to the usual configuration
 */
export async function withOwnClient<T>(
  connectionString: DatabaseUrl,
  applicationName: string,
  work: (client: Client) => Promise<T>,
  { logger, ...changes }: Partial<ClientConfig> & { readonly logger?: Logger } = {},
): Promise<T> {
  const client = new Client({ ...clientConfig(connectionString, applicationName, { pooled: true }), ...changes });
  client.on('error', (err) => logger?.debug({ err }, 'a PostgreSQL connection was lost'));
  const watch = new SilenceWatch({
    config: clientConfig(connectionString, 'sluice check', { pooled: true }),
    silentMs: deadlines.silentMs,
    logger,
    // A second try of a commit that hangs would leave a second session behind.
    patient: true,
  });
  try {
    await client.connect();
    return await watch.during(client, () => work(client));
  } finally {
    watch.close();
    await client.end().catch(() => undefined);
  }
}

/**
 * While commits hang, each write would leave one more session behind on the server. So it fails at once, as does a wait for
 * a lock that a hanging commit holds.
 */
const refuseWrites = 'SET TRANSACTION READ ONLY; SET LOCAL lock_timeout = 100';
/** SQLSTATE read_only_sql_transaction and lock_not_available. */
const refusedStates = /^(25006|55P03)$/;

/** Begins a transaction in which all settings are those that Sluice relies on. */
export async function begin(
  { pooled, watch }: Pick<Database, 'pooled'> & Partial<Pick<Database, 'watch'>>,
  connection: pg.ClientBase,
  isolation = 'READ COMMITTED',
): Promise<void> {
  const client = connection as Client;
  const refusal = watch?.commitsHangSince === undefined ? '' : `; ${refuseWrites}`;
  if (!pooled) {
    await client.query(`BEGIN ISOLATION LEVEL ${isolation}${refusal}`);
    return;
  }
  client.pooledPid = 'awaited';
  const results = await client.query(`BEGIN ISOLATION LEVEL ${isolation}; ${selectSettings(deadlines)}${refusal}`);
  client.pooledPid = (results as unknown as pg.QueryResult<{ pid: number }>[])[1]!.rows[0]!.pid;
}

/** Since when commits wait for a synchronous standby that does not answer. undefined: they return. Needs no query. */
export function commitsHangSince({ watch }: Pick<Database, 'watch'>): Date | undefined {
  return watch.commitsHangSince;
}

/**
 * Runs `work` with a connection. `work` must not ask for another connection: with a pool of 1, it would wait for itself.
 */
export async function withClient<T>(
  { pool, connect, watch, turns: [turns, ...wider] }: Pick<Database, 'pool' | 'connect' | 'watch' | 'turns'>,
  work: (client: pg.PoolClient) => Promise<T>,
): Promise<T> {
  if (turns === undefined) return lend({ pool, watch }, await borrow(pool, connect), work);
  if (!(await turns.take(deadlines.turnMs))) {
    throw new DatabaseUnavailableError(new Error('timed out while waiting for a free connection'));
  }
  try {
    return await withClient({ pool, connect, watch, turns: wider }, work);
  } finally {
    turns.give();
  }
}

async function lend<T>(
  { pool, watch }: Pick<Database, 'pool' | 'watch'>,
  client: pg.PoolClient,
  work: (client: pg.PoolClient) => Promise<T>,
): Promise<T> {
  try {
    const result = await watch.during(client, () => work(client));
    if (unreplicated.has(client))
      throw new DatabaseUnavailableError(new Error('a commit did not wait for its standby'));
    provenAt.set(client, lossesOf(pool));
    client.release();
    return result;
  } catch (error) {
    if (watch.commitsHangSince !== undefined && hasCode(error, refusedStates)) {
      client.release((client as unknown as Client).getTransactionStatus() !== 'I');
      throw new DatabaseUnavailableError(new Error(commitsHangMessage));
    }
    const unavailable = asUnavailable(error);
    if (unavailable !== undefined && isLoss(unavailable)) losses.set(pool, lossesOf(pool) + 1);
    if (unavailable?.isDiskFull) fullAt.set(pool, systemClock.monotonicMs());
    client.release(unavailable !== undefined);
    // REINDEX locks a table and then its indexes, so any statement can lose a deadlock. Its connection still works.
    if (error instanceof pg.DatabaseError && error.code === '40P01') throw new DatabaseUnavailableError(error);
    throw unavailable ?? error;
  }
}

/**
 * Connections with a commit that did not reach the synchronous standby, because a person cancelled the wait. PostgreSQL
 * only warns about this. A failover would lose the commit, so it counts as failed.
 */
const unreplicated = new WeakSet<pg.ClientBase>();

/** How many connections of a pool were lost so far, and for each connection, this number when it was opened or last worked. */
const losses = new WeakMap<pg.Pool, number>();
const provenAt = new WeakMap<pg.PoolClient, number>();

function lossesOf(pool: pg.Pool): number {
  return losses.get(pool) ?? 0;
}

/**
 * Returns a new connection, or one that has worked since the last loss. Usually, all connections are lost together, and
 * each of the others would cost its caller the whole time limit.
 */
async function borrow(pool: pg.Pool, connect: Database['connect']): Promise<pg.PoolClient> {
  for (;;) {
    const client = await connect();
    if (provenAt.get(client) === lossesOf(pool)) return client;
    // Close the socket first, because the pool would wait for an answer to its goodbye.
    client.connection.stream.destroy();
    client.release(true);
  }
}

/**
 * If the server has no connection left, the pool keeps its current size for a while, and callers wait for a connection.
 */
async function connectPatiently(pool: pg.Pool): Promise<pg.PoolClient> {
  const endMs = systemClock.monotonicMs() + deadlines.turnMs;
  for (;;) {
    const shrunk = shrunkPools.get(pool);
    if (shrunk !== undefined && systemClock.monotonicMs() > shrunk.untilMs) {
      pool.options.max = shrunk.max;
      shrunkPools.delete(pool);
    }
    try {
      return await pool.connect();
    } catch (error) {
      const isFull = error instanceof pg.DatabaseError && error.code === '53300';
      if (!isFull || systemClock.monotonicMs() >= endMs) throw new DatabaseUnavailableError(error);
      const max = shrunkPools.get(pool)?.max ?? pool.options.max;
      shrunkPools.set(pool, { max, untilMs: systemClock.monotonicMs() + shrunkForMs });
      // If other callers wait, `totalCount` already includes the pool's next attempt.
      pool.options.max = Math.max(1, Math.min(pool.options.max - 1, pool.totalCount));
      if (pool.totalCount === 0) await systemClock.sleep(fullServerPauseMs * (0.5 + Math.random()));
    }
  }
}

/** The usual size of such pools, and until when they must not grow. */
const shrunkPools = new WeakMap<pg.Pool, { readonly max: number; readonly untilMs: number }>();
/** Idle connections of other processes are closed after 10 s. */
const shrunkForMs = 10_000;
const fullServerPauseMs = 200;

/** Whether the connection was lost. A slow statement or a lack of resources does not count. */
function isLoss(unavailable: DatabaseUnavailableError): boolean {
  return !hasCode(unavailable, /^(53...|57014)$/);
}

/** When PostgreSQL last said that its disk is full. */
const fullAt = new WeakMap<pg.Pool, number>();

/** Whether PostgreSQL has refused a write because its disk is full. Small writes may still work then, so they prove nothing. */
export function wasDiskFull({ pool }: Pick<Database, 'pool'>, withinMs: number): boolean {
  return systemClock.monotonicMs() - (fullAt.get(pool) ?? Number.NEGATIVE_INFINITY) < withinMs;
}

export interface RowsOptions {
  /** Each row is a list of values, as drizzle needs it. */
  readonly rowMode?: 'array' | undefined;
}

interface SendOptions extends RowsOptions {
  /** Called before the result rejects, and at once if the driver cannot send the statement. Returns the error to throw. */
  readonly onError?: (error: Error) => Error;
}

/** Runs one statement on this connection and returns its rows. */
export function queryRows<R>(
  client: pg.ClientBase,
  text: string,
  values: readonly unknown[] | undefined,
  name: string | undefined,
  { rowMode, onError }: SendOptions = {},
): Promise<R[]> {
  return new Promise<R[]>((resolve, reject) => {
    // The driver would copy an object with these members, which is slow.
    const query = new pg.Query(rowMode === undefined ? text : ({ text, rowMode } as pg.QueryArrayConfig));
    const callback = (error: Error | null, result: pg.QueryResult) =>
      error ? reject(onError?.(error) ?? error) : resolve(result.rows);
    client.query(Object.assign(query, { values, name, callback }));
  }).catch((error: Error) => {
    // The stack leads to the caller then, and not to the socket.
    Error.captureStackTrace(error);
    throw error;
  });
}

/** Does the same for a statement outside a transaction. */
export async function queryAlone<R>(
  database: Pick<Database, 'pooled' | 'watch'>,
  client: pg.ClientBase,
  text: string,
  values: readonly unknown[] | undefined,
  name: string | undefined,
  options: RowsOptions = {},
): Promise<R[]> {
  if (!database.pooled && commitsHangSince(database) === undefined)
    return queryRows<R>(client, text, values, name, options);
  writeTogether(client);
  const begun = begin(database, client);
  const rows = queryRows<R>(client, text, values, undefined, options);
  const ended = client.query('COMMIT');
  // All three are sent together. The connection must not return to the pool before the last result.
  const answers = [begun, rows, ended].map((answer) => answer.catch(() => undefined));
  for (const answer of answers) await answer;
  await begun;
  const result = await rows;
  await ended;
  return result;
}

/** Statements that are sent together need one write, and wake the server once. */
export function writeTogether(client: pg.ClientBase): void {
  const socket = (client as Client).connection.stream;
  socket.cork();
  // After all promises that are ready, because their callers may send more.
  process.nextTick(() => socket.uncork());
}

const int8 = 20;
const int8Array = 1016;

/**
 * Like the driver's own parser, but int8 and its arrays become numbers. An int8 that is not a safe integer is an error.
 */
function getTypeParser(oid: number, format?: string): (text: string) => unknown {
  if (format !== 'binary') {
    if (oid === int8) return parseInt8;
    if (oid === int8Array) return parseInt8Array;
  }
  return pg.types.getTypeParser(oid, format as 'text');
}

function parseInt8(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value)) throw new RangeError(`the int8 ${text} is too large for a JavaScript number`);
  return value;
}

/** The driver's parser returns the elements of int8[] as text. */
const parseTextArray = pg.types.getTypeParser(int8Array as number, 'text') as (text: string) => (string | null)[];

function parseInt8Array(text: string): (number | null)[] {
  return parseTextArray(text).map((each) => (each === null ? null : parseInt8(each)));
}
