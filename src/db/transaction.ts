/**
 * Runs a transaction on one client. It awaits BEGIN, COMMIT and ROLLBACK before it returns the client to the pool, and
 * discards a client whose ROLLBACK failed. After the end of the transaction, the client refuses statements, so a forgotten
 * promise cannot run outside the transaction. Never make an outbound call within a transaction.
 */

import { systemClock } from '../system/clock.ts';
import { codeOf, hasCode } from '../system/error-code.ts';
import type { FaultPointsAround } from '../system/fault-points.ts';
import {
  asUnavailable,
  begin,
  type Database,
  DatabaseUnavailableError,
  queryRows,
  type RowsOptions,
  withClient,
  writeTogether,
} from './database.ts';

/** Serialization failure, deadlock: the same transaction can succeed when it is run again. */
const repeatableStates = /^(40001|40P01)$/;
const maxRepeats = 3;
/** The transaction has failed before this statement. */
const abortedState = '25P02';
/** First pause before a repeat, doubled each time, with full jitter so that competing transactions do not collide again. */
const firstPauseMs = 10;

/** The client of a running transaction. */
export interface TransactionClient {
  /**
   * Runs one statement and returns its rows. With a `name`, each connection prepares it once. Statements that do not need
   * each other's rows can be sent together. They run in the order in which they were sent.
   */
  query<R>(text: string, values?: readonly unknown[], name?: string, options?: RowsOptions): Promise<R[]>;
}

/** Thrown by the work of a transaction, so that `inTransaction` runs it again. */
export class RepeatTransactionError extends Error {
  override readonly name = 'RepeatTransactionError';
  readonly code = '40001';
}

/** The fault points are before and after the COMMIT. */
export interface TransactionOptions extends FaultPointsAround {
  /** Default: READ COMMITTED. */
  readonly isolation?: 'REPEATABLE READ, READ ONLY';
}

/**
 * Runs `work` in a transaction and returns its result after the commit. An error of `work` causes a
 * rollback and is thrown again. After SQLSTATE 40001 or 40P01, `work` runs again, up to 3 times, so it must have no effect
 * outside the database. After that, or if the connection is lost, it throws a DatabaseUnavailableError. If the connection
 * is lost during COMMIT, the transaction may have been committed.
 */
export async function inTransaction<T>(
  database: Database,
  work: (client: TransactionClient) => Promise<T>,
  options: TransactionOptions = {},
): Promise<T> {
  for (let repeats = 0; ; repeats++) {
    try {
      return await runOnce(database, work, options);
    } catch (error) {
      if (!hasCode(error, repeatableStates)) throw error;
      if (repeats === maxRepeats) throw new DatabaseUnavailableError(error);
      await systemClock.sleep(Math.random() * firstPauseMs * 2 ** repeats);
    }
  }
}

function runOnce<T>(
  database: Database,
  work: (client: TransactionClient) => Promise<T>,
  { before, after, isolation }: TransactionOptions,
): Promise<T> {
  return withClient(database, async (client) => {
    let over = false;
    let failed: unknown;
    const query: TransactionClient['query'] = (text, values, name, options) => {
      if (over) return Promise.reject(new Error('this transaction is over; the statement was not sent'));
      writeTogether(client);
      const prepared = database.pooled ? undefined : name;
      return queryRows<never>(client, text, values, prepared, options).catch((error: unknown) => {
        // Statements that were sent after a failed one fail too, and the caller may see their errors first. Keep the
        // original error.
        failed ??= error;
        throw codeOf(error) === abortedState ? failed : error;
      });
    };
    await begin(database, client, isolation);
    let result: T;
    try {
      result = await work({ query });
      if (before !== undefined) await database.faultPoints.pass(before);
    } catch (error) {
      over = true;
      // The client is destroyed, which rolls back. Over a dead connection, a ROLLBACK would only wait for its time limit.
      if (asUnavailable(error) !== undefined) throw error;
      await client.query('ROLLBACK').catch((cause: unknown) => {
        // The work's own error says more, but only this one makes sure that the client is destroyed.
        throw new DatabaseUnavailableError(
          new AggregateError([error, cause], 'a transaction could not be rolled back'),
        );
      });
      throw error;
    }
    over = true;
    const { command } = await client.query('COMMIT');
    // PostgreSQL answers the COMMIT of a failed transaction with ROLLBACK and no error. `work` has ignored an error then.
    if (command !== 'COMMIT')
      throw new Error('the transaction had failed and was rolled back, though its work went on');
    if (after !== undefined) await database.faultPoints.pass(after);
    return result;
  });
}
