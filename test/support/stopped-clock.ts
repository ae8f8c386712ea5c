/** Stops the clock of a test database, so that a result does not depend on the speed of the machine. */

import type { Database } from '../../src/db/database.ts';
import { databaseNowMs } from './counted-clock.ts';

export interface StoppedClock {
  nowMs(): number;
  pass(ms: number): Promise<void>;
}

/** Column defaults do not use this clock. They must stay in the past while the test runs. */
const aheadMs = 600_000;

/** The pool of `database` must have only one connection. */
export async function stopClock(database: Database): Promise<StoppedClock> {
  let nowMs = await databaseNowMs({ database });
  const pass = async (ms: number) => {
    nowMs += ms;
    await database.query(`set sluice.now_us = '${nowMs * 1_000}'`);
  };
  await pass(aheadMs);
  return { nowMs: () => nowMs, pass };
}
