/**
 * Opens the database for one process. pool.ts lends the sessions, and pool-rule.ts divides them among the callers.
 *
 * If PostgreSQL cannot be used at the moment, the error is a DatabaseUnavailableError, so that callers can try again later.
 * All other errors come from the driver.
 */

import { type Clock, systemClock } from '../system/clock.ts';
import { type Deadlines, deadlines } from '../system/deadlines.ts';
import { type FaultPoints, type FaultPointsAround, noFaultPoints } from '../system/fault-points.ts';
import type { Logger } from '../system/logger.ts';
import { Semaphore } from '../system/semaphore.ts';
import { Client } from './client.ts';
import { clientConfig } from './client-config.ts';
import { type Connections, trackConnection, withClient } from './connections.ts';
import type { DatabaseUrl } from './database-url.ts';
import { type EndedJobs, type HeldJobs, readEndedJobs, readHeldJobs } from './ended-jobs.ts';
import { Pool } from './pool.ts';
import { PoolRule, type Purpose, purposeBehindPooler, usualBlockedMs } from './pool-rule.ts';
import { selectOptionalSettings } from './settings.ts';
import { SilenceWatch } from './silence-watch.ts';
import { queryAlone, type RowsOptions } from './statements.ts';
import { asUnavailable, DatabaseUnavailableError } from './unavailable.ts';

export { asUnavailable, DatabaseUnavailableError };

export interface Database extends Connections {
  readonly faultPoints: FaultPoints;
  /** The most connections that these callers can use at once. */
  readonly max: number;
  /**
   * Each transaction may run in another session, which other programs use too. So nothing may depend on the session: no
   * prepared statements, settings or session locks.
   */
  readonly pooled: boolean;
  readonly leaseSeconds: number | undefined;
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
  /** The server keeps the sessions of a process that is stopped or cut off for this time. */
  readonly leaseSeconds?: number;
  readonly applicationName?: string;
  readonly limits?: Partial<Deadlines>;
  /** A session that is in use for this time counts as blocked, so the next caller gets another. */
  readonly blockedMs?: number;
  /** Of the pool. */
  readonly clock?: Clock;
  readonly faultPoints?: FaultPoints;
  /** Jobs that a statement has ended without the outcome of a call. */
  readonly onEndedJobs?: (ended: EndedJobs) => void;
  readonly onHeldJobs?: (held: HeldJobs) => void;
}

/** Opens a pool. It connects when it is first used, so this never fails. */
export function openDatabase({
  connectionString,
  max,
  logger,
  pooled = false,
  leaseSeconds,
  applicationName = 'sluice',
  limits: changed = {},
  blockedMs = usualBlockedMs,
  clock = systemClock,
  faultPoints = noFaultPoints,
  onEndedJobs,
  onHeldJobs,
}: DatabaseOptions): Database {
  const limits = { ...deadlines, ...changed };
  const config = {
    ...clientConfig(connectionString, applicationName, { limits, pooled }),
    // A statement is sent at once, even if the result of the previous one has not arrived.
    pipeline: true,
    connectionTimeoutMillis: limits.connectMs,
  };
  const pool = new Pool({
    max,
    limits,
    logger,
    clock,
    rule: new PoolRule(blockedMs, pooled),
    newClient: () => new Client(config),
  });
  pool.on('connect', (client) => {
    trackConnection(client);
    // If this fails, the connection is lost, and the first caller notices that.
    if (!pooled) client.query(selectOptionalSettings(leaseSeconds)).catch(() => undefined);
    client.on('notice', (notice) => {
      const ended = readEndedJobs(notice);
      if (ended !== undefined) onEndedJobs?.(ended);
      const held = readHeldJobs(notice);
      if (held !== undefined) onHeldJobs?.(held);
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
    purpose: 'duties',
    connect: (purpose) => pool.connect(pooled ? purposeBehindPooler(purpose) : purpose),
    faultPoints,
    turns: [],
    max,
    watch,
    pooled,
    leaseSeconds,
    close: () => pool.end().finally(() => watch.close()),
  });
}

/** The same database, through the sessions of this purpose. */
export function forPurpose(database: Database, purpose: Purpose): Database {
  return withQuery({ ...database, purpose });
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
  const shares = tenantShares.getOrInsertComputed(deps.database, () => new Map());
  return { ...deps, database: shares.getOrInsertComputed(tenant, () => halfOf(deps.database)) };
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

/** Since when commits wait for a synchronous standby that does not answer. undefined: they return. Needs no query. */
export function commitsHangSince({ watch }: Pick<Database, 'watch'>): Date | undefined {
  return watch.commitsHangSince;
}
