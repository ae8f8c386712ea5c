/** Waits for PostgreSQL at the start. Containers start in any order, and the database may restart in the meantime. */
import type { Clock } from '../system/clock.ts';
import type { Logger } from '../system/logger.ts';
import { asUnavailable } from './database.ts';
import type { DatabaseUrl } from './database-url.ts';
import { meaningOf } from './error-meaning.ts';
import { withOwnClient } from './own-client.ts';

const pauseMs = 500;
/** Between two lines of the log that say that we still wait. */
const lineEveryMs = 10_000;

export interface WaitOptions {
  readonly connectionString: DatabaseUrl;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly withinMs: number;
  /** Gives up the wait. */
  readonly signal: AbortSignal;
}

/**
 * Runs a step of the start as soon as PostgreSQL accepts connections, and again if the connection is lost meanwhile. Returns its
 * result, or undefined if the signal aborts. Without a step, it only waits. Throws DatabaseUnavailableError when the time is over.
 * Throws the driver's error at once if waiting cannot help, for example after a wrong password.
 */
export async function waitUntilReachable<T = void>(
  options: WaitOptions,
  step?: () => Promise<T>,
): Promise<T | undefined> {
  const { connectionString, logger, clock, withinMs, signal } = options;
  const start = clock.monotonicMs();
  let nextLineMs = start;
  while (!signal.aborted) {
    try {
      await withOwnClient(connectionString, 'sluice start', async () => undefined).catch((error: unknown) => {
        // The step's own pool may have the last connection.
        if (step === undefined || meaningOf(error) !== 'full') throw error;
      });
      return await step?.();
    } catch (error) {
      const unavailable = asUnavailable(error);
      if (unavailable === undefined) throw error;
      const now = clock.monotonicMs();
      if (now - start >= withinMs) throw unavailable;
      if (now >= nextLineMs) {
        logger.warn({ err: unavailable }, `waiting for PostgreSQL, for at most ${Math.round(withinMs / 1000)} s`);
        nextLineMs = now + lineEveryMs;
      }
      await clock.sleep(pauseMs, signal);
    }
  }
  return undefined;
}
