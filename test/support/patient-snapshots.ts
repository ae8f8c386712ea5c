import type { Database } from '../../src/db/database.ts';
import { Snapshots } from '../../src/features/overview/snapshots.ts';
import { type Clock, systemClock } from '../../src/system/clock.ts';

/** The overview gives up on the database after 2 s, which a busy machine can exceed. With these it waits for a minute. */
export function patientSnapshots(database: Database): Snapshots {
  const clock: Clock = { ...systemClock, sleep: (_ms, signal) => systemClock.sleep(60_000, signal) };
  return new Snapshots({ database, clock });
}
