/**
 * The pool of connections. Instants are returned as Date ('infinity' as the number Infinity), and int8 as number. A
 * connection is not used again after its server was lost, became read-only or did not answer.
 *
 * If PostgreSQL cannot be used at the moment, the error is a DatabaseUnavailableError, so that callers can try again later.
 * All other errors come from the driver.
 */

import pg from 'pg';
import { systemClock } from '../system/clock.ts';
import { hasCode } from '../system/error-code.ts';
import { type FaultPoints, type FaultPointsAround, noFaultPoints } from '../system/fault-points.ts';
import type { Logger } from '../system/logger.ts';
import { Semaphore } from '../system/semaphore.ts';
import { Client, type ClientConfig } from './client.ts';
import { type EndedJobs, readEndedJobs } from './ended-jobs.ts';
import { firstFree } from './first-free.ts';
import { beginWithSettings, liftTransactionTimeout, sessionSettings } from './settings.ts';

/** How long things may take, in milliseconds. */
export interface DatabaseLimits {
  /** Opening one connection. */
  readonly connectMs: number;
  /**
   * A caller's wait for a connection. Longer than `connectMs`, because with a pool of 1 all callers wait in one line.
   */
  readonly turnMs: number;
  /** The server cancels a statement after this time … */
  readonly statementMs: number;
  /** … and if it does not answer until this time, the connection is closed. */
  readonly queryMs: number;
}

const usualLimits: DatabaseLimits = { connectMs: 5_000, turnMs: 15_000, statementMs: 30_000, queryMs: 35_000 };
/**
 * The time limit of short statements that other work waits for. If a connection is lost without an error, the usual limit
 * would stop a worker for longer than its lease.
 */
export const promptMs = 5_000;

/**
 * The time limit of a statement that may also be slow. It doubles each time, so that a slow statement succeeds in the end.
 */
export function growingTimeoutMs(timesHit: number): number {
  return Math.min(usualLimits.queryMs, promptMs * 2 ** timesHit);
}

/**
 * The server ends a session that is idle in a transaction for this time. Sluice never pauses in a transaction, so the
 * client was lost. Its locks stop a lane, and work has to continue within 10 s.
 */
const idleInTransactionMs = 8_000;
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
  readonly most: number;
  /** The default time limit of a statement (`withTimeout`); undefined: the usual one. */
  readonly withinMs: (() => number) | undefined;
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
export interface StatementOptions extends FaultPointsAround, Pick<RowsOptions, 'rowMode'> {
  /**
   * How long to wait for the result, in milliseconds, if the usual time is too long. After that, the effect of the
   * statement is unknown, because the server may still run it.
   */
  readonly withinMs?: number;
}

/** PostgreSQL cannot be reached, is read-only, is shutting down or did not answer in time; `cause` is the original. */
export class DatabaseUnavailableError extends Error {
  constructor(cause: unknown) {
    super(`PostgreSQL is not available: ${cause instanceof Error ? cause.message || cause.name : 'unknown error'}`, {
      cause,
    });
    this.name = 'DatabaseUnavailableError';
  }
}

export interface DatabaseOptions {
  readonly connectionString: string;
  /** Most connections at once; everything works with 1. */
  readonly max: number;
  readonly logger: Logger;
  /** Whether there is a connection pooler, such as PgBouncer, in front of the server. */
  readonly pooled?: boolean;
  readonly applicationName?: string;
  readonly limits?: Partial<DatabaseLimits>;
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
  const limits = { ...usualLimits, ...changed };
  // The pool has one time limit for a turn and for a connect; a connect gets its own, shorter one.
  class PromptClient extends Client {
    constructor(poolOptions: ClientConfig) {
      super({ ...poolOptions, connectionTimeoutMillis: limits.connectMs });
    }
  }
  const pool = new pg.Pool({
    ...clientConfig(connectionString, applicationName, { limits, pooled }),
    max,
    // A statement is sent at once, even if the result of the previous one has not arrived.
    pipeline: true,
    connectionTimeoutMillis: limits.turnMs,
    Client: PromptClient as unknown as new () => pg.ClientBase,
  });
  // Without these listeners, a lost connection would end the process.
  pool.on('error', (err) => logger.warn({ err }, 'an idle PostgreSQL connection was lost'));
  pool.on('connect', (client) => {
    provenAt.set(client, lossesOf(pool));
    client.on('error', (err) => logger.debug({ err }, 'a PostgreSQL connection was lost'));
    // If this fails, the connection is lost, and the first caller notices that.
    if (!pooled) client.query(liftTransactionTimeout('session')).catch(() => undefined);
    client.on('notice', (notice) => {
      if (notice.routine === 'SyncRepWaitForLSN') unreplicated.add(client);
      const ended = readEndedJobs(notice);
      if (ended !== undefined) onEndedJobs?.(ended);
      // `raise warning` in sql/.
      if (notice.code === '01000') logger.warn({ warning: notice.message }, 'a warning of the database');
    });
  });
  return withQuery({
    pool,
    connect: firstFree(pool, () => connectPatiently(pool), logger),
    faultPoints,
    turns: [],
    most: max,
    withinMs: undefined,
    pooled,
    close: () => pool.end(),
  });
}

/**
 * The same database, limited to `most` connections at once. Other callers then find a free connection. With a pool of 1,
 * they wait for one of these statements at most.
 */
export function shareOf(database: Database, most: number): Database {
  return withQuery({ ...database, most, turns: [new Semaphore(most, systemClock), ...database.turns] });
}

export function halfOf(database: Database): Database {
  return shareOf(database, Math.ceil(database.most / 2));
}

const tenantShares = new WeakMap<Database, Map<string, Database>>();

/** The same dependencies with the tenant's half of the connections, so that other tenants do not wait behind its writes. */
export function forTenant<T extends { readonly database: Database }>(deps: T, tenant: string): T {
  const shares = tenantShares.get(deps.database) ?? new Map<string, Database>();
  const database = shares.get(tenant) ?? halfOf(deps.database);
  tenantShares.set(deps.database, shares.set(tenant, database));
  return { ...deps, database };
}

/** The same database with a shorter time limit for each statement, also within transactions. */
export function withTimeout(database: Database, withinMs: () => number): Database {
  return withQuery({ ...database, withinMs });
}

function withQuery(parts: Omit<Database, 'query'>): Database {
  const database: Database = {
    ...parts,
    query: (text, values, name, { before, after, rowMode, withinMs = parts.withinMs?.() } = {}) =>
      withClient(database, async (client) => {
        if (before !== undefined) await parts.faultPoints.pass(before);
        const rows = await queryAlone<never>(database, client, text, values, name, { withinMs, rowMode });
        if (after !== undefined) await parts.faultPoints.pass(after);
        return rows;
      }),
  };
  return database;
}

/** @param pooled without settings of the session, which a pooler refuses */
export function clientConfig(
  connectionString: string,
  applicationName: string,
  { limits = usualLimits, pooled = false }: { readonly limits?: DatabaseLimits; readonly pooled?: boolean } = {},
): ClientConfig {
  return {
    connectionString,
    application_name: applicationName,
    connectionTimeoutMillis: limits.connectMs,
    query_timeout: limits.queryMs,
    keepAlive: true,
    keepAliveInitialDelayMillis: keepAliveMs,
    types: { getTypeParser },
    settings: pooled ? {} : sessionSettings({ ...limits, idleInTransactionMs }),
  };
}

/** Begins a transaction in which all settings are those that Sluice relies on. */
export function beginOf({ pooled }: Pick<Database, 'pooled'>, isolation?: string): string {
  if (pooled) return beginWithSettings({ ...usualLimits, idleInTransactionMs }, isolation);
  return isolation === undefined ? 'BEGIN' : `BEGIN ISOLATION LEVEL ${isolation}`;
}

/**
 * Runs `work` with a connection. `work` must not ask for another connection: with a pool of 1, it would wait for itself.
 */
export async function withClient<T>(
  { pool, connect, turns: [turns, ...wider] }: Pick<Database, 'pool' | 'connect' | 'turns'>,
  work: (client: pg.PoolClient) => Promise<T>,
): Promise<T> {
  if (turns === undefined) return lend(pool, await borrow(pool, connect), work);
  if (!(await turns.take(usualLimits.turnMs))) {
    throw new DatabaseUnavailableError(new Error('timed out while waiting for a free connection'));
  }
  try {
    return await withClient({ pool, connect, turns: wider }, work);
  } finally {
    turns.give();
  }
}

async function lend<T>(pool: pg.Pool, client: pg.PoolClient, work: (client: pg.PoolClient) => Promise<T>): Promise<T> {
  try {
    const result = await work(client);
    if (unreplicated.has(client))
      throw new DatabaseUnavailableError(new Error('a commit did not wait for its standby'));
    provenAt.set(client, lossesOf(pool));
    client.release();
    return result;
  } catch (error) {
    const unavailable = asUnavailable(error);
    if (unavailable !== undefined && isLoss(unavailable)) losses.set(pool, lossesOf(pool) + 1);
    if (unavailable !== undefined && hasCode(unavailable, /^53100$/)) fullAt.set(pool, systemClock.monotonicMs());
    client.release(unavailable !== undefined);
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
  const endMs = systemClock.monotonicMs() + usualLimits.turnMs;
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
/** Long enough for the person on call to open the dashboard. Small writes can succeed on a full disk, so they prove nothing. */
const fullForMs = 15 * 60_000;

/** Whether PostgreSQL has just refused to write because its disk is full. Small writes may still work then. */
export function isDiskFull({ pool }: Pick<Database, 'pool'>): boolean {
  return systemClock.monotonicMs() - (fullAt.get(pool) ?? Number.NEGATIVE_INFINITY) < fullForMs;
}

export interface RowsOptions {
  /** Replaces the usual time limit. */
  readonly withinMs?: number | undefined;
  /** Each row is a list of values, as drizzle needs it. */
  readonly rowMode?: 'array' | undefined;
}

/** Runs one statement on this connection and returns its rows. */
export async function queryRows<R>(
  client: pg.ClientBase,
  text: string,
  values: readonly unknown[] | undefined,
  name: string | undefined,
  { withinMs, rowMode }: RowsOptions = {},
): Promise<R[]> {
  const result = await client.query({
    text,
    ...(values === undefined ? {} : { values: [...values] }),
    ...(name === undefined ? {} : { name }),
    ...(rowMode === undefined ? {} : { rowMode }),
    // The types do not have it.
    ...(withinMs === undefined ? {} : { query_timeout: withinMs }),
  });
  return result.rows as R[];
}

/** Does the same for a statement outside a transaction. */
export async function queryAlone<R>(
  database: Pick<Database, 'pooled'>,
  client: pg.ClientBase,
  text: string,
  values: readonly unknown[] | undefined,
  name: string | undefined,
  options: RowsOptions = {},
): Promise<R[]> {
  if (!database.pooled) return queryRows<R>(client, text, values, name, options);
  const begun = queryRows(client, beginOf(database), undefined, undefined, options);
  const rows = queryRows<R>(client, text, values, undefined, options);
  const ended = queryRows(client, 'COMMIT', undefined, undefined, options);
  // All three are sent together. The connection must not return to the pool before the last result.
  const answers = [begun, rows, ended].map((answer) => answer.catch(() => undefined));
  for (const answer of answers) await answer;
  await begun;
  const result = await rows;
  await ended;
  return result;
}

/** The error as a DatabaseUnavailableError, or undefined for other errors. Also checks the causes of the error. */
export function asUnavailable(error: unknown): DatabaseUnavailableError | undefined {
  for (let each = error; each instanceof Error; each = each.cause) {
    if (each instanceof DatabaseUnavailableError) return each;
    if (isUnavailable(each)) return new DatabaseUnavailableError(error);
  }
  return undefined;
}

/** Whether our own time limit ended a statement. Its effect is then unknown. */
export function ranOutOfTime(error: unknown): boolean {
  for (let each = error; each instanceof Error; each = each.cause) {
    if (each.message === 'Query read timeout') return true;
  }
  return false;
}

/**
 * SQLSTATEs: 08 lost connection, 25006 read-only (for example the old primary after a failover), 25P03 and 25P04 time
 * limits of transactions, 53 lack of resources, 57014 time limit of a statement, 57P01 to 57P05 shutdown, crash, start,
 * dropped database, idle.
 */
const unavailableStates = /^(08...|25006|25P0[34]|53...|57014|57P0[1-5])$/;
/** Errors of the socket and of the name resolution. */
const socketCodes =
  /^(ECONNREFUSED|ECONNRESET|ECONNABORTED|EPIPE|ETIMEDOUT|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|EHOSTDOWN|ENETDOWN)$/;
/** pg's own errors have no code. */
const driverMessages =
  /^(Connection terminated|Query read timeout|timeout expired|timeout exceeded when trying to connect|Client has encountered a connection error|Client was closed|Cannot use a pool after calling end)/;

function isUnavailable(error: Error): boolean {
  const code = 'code' in error && typeof error.code === 'string' ? error.code : undefined;
  if (code === undefined) return driverMessages.test(error.message);
  if (unavailableStates.test(code) || socketCodes.test(code)) return true;
  // BEGIN … READ WRITE at a standby; the state only says "not supported".
  return 'routine' in error && error.routine === 'check_transaction_read_only';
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
