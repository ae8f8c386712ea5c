/**
 * Lends the connections of a pool. A connection is not used again after its server was lost, became read-only or did not answer
 * (silence-watch.ts).
 */

import pg from 'pg';
import { systemClock } from '../system/clock.ts';
import { deadlines } from '../system/deadlines.ts';
import { hasCode } from '../system/error-code.ts';
import type { Semaphore } from '../system/semaphore.ts';
import type { Client } from './client.ts';
import { isOverload, meaningOf } from './error-meaning.ts';
import { commitsHangMessage, type SilenceWatch } from './silence-watch.ts';
import { asUnavailable, DatabaseUnavailableError } from './unavailable.ts';

export interface Connections {
  readonly pool: pg.Pool;
  /** Takes a connection from the pool. Only for `withClient`. */
  readonly connect: () => Promise<pg.PoolClient>;
  /** Limits the connections of these callers (`shareOf`). The smallest share comes first. */
  readonly turns: readonly Semaphore[];
  readonly watch: SilenceWatch;
}

/**
 * Runs `work` with a connection. `work` must not ask for another connection: with a pool of 1, it would wait for itself.
 */
export async function withClient<T>(
  { pool, connect, watch, turns: [turns, ...wider] }: Connections,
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

/** SQLSTATE read_only_sql_transaction and lock_not_available, which `begin` provokes while commits hang. */
const refusedStates = /^(25006|55P03)$/;

async function lend<T>(
  { pool, watch }: Pick<Connections, 'pool' | 'watch'>,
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
    // A pooler may log in to the server only for a statement, so even a refused login can arrive here.
    const unavailable = meaningOf(error) === 'lasting' ? new DatabaseUnavailableError(error) : asUnavailable(error);
    if (unavailable !== undefined && !isOverload(unavailable)) losses.set(pool, lossesOf(pool) + 1);
    if (unavailable?.isDiskFull) fullAt.set(pool, systemClock.monotonicMs());
    client.release(unavailable !== undefined);
    // REINDEX locks a table and then its indexes, so any statement can lose a deadlock. Its connection still works.
    if (error instanceof pg.DatabaseError && error.code === '40P01') throw new DatabaseUnavailableError(error);
    throw unavailable ?? error;
  }
}

/** Call it for each new connection of the pool. */
export function trackConnection(pool: pg.Pool, client: pg.PoolClient): void {
  provenAt.set(client, lossesOf(pool));
  client.on('notice', ({ routine }) => {
    if (routine === 'SyncRepWaitForLSN') unreplicated.add(client);
  });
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
async function borrow(pool: pg.Pool, connect: Connections['connect']): Promise<pg.PoolClient> {
  for (;;) {
    const client = await connect();
    if (provenAt.get(client) === lossesOf(pool)) return client;
    // Close the socket first, because the pool would wait for an answer to its goodbye.
    client.connection.stream.destroy();
    client.release(true);
  }
}

/**
 * If the server or its pooler has no connection left, the pool keeps its current size for a while, and callers wait for a connection.
 */
export async function connectPatiently(pool: pg.Pool): Promise<pg.PoolClient> {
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
      const isFull = meaningOf(error) === 'full';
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

/** When PostgreSQL last said that its disk is full. */
const fullAt = new WeakMap<pg.Pool, number>();

/** Whether PostgreSQL has refused a write because its disk is full. Small writes may still work then, so they prove nothing. */
export function wasDiskFull({ pool }: Pick<Connections, 'pool'>, withinMs: number): boolean {
  return systemClock.monotonicMs() - (fullAt.get(pool) ?? Number.NEGATIVE_INFINITY) < withinMs;
}
