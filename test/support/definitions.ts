/** The dependencies of the use cases around definitions, on a test's database. */

import type { Database } from '../../src/db/database.ts';
import type { DefinitionDependencies } from '../../src/features/definitions/manage-definitions.ts';
import { systemClock } from '../../src/system/clock.ts';
import { isClockCounted } from './counted-clock.ts';

/** A change waits until earlier permits have run out. That only matters to a running worker. */
const clock = isClockCounted ? { ...systemClock, sleep: async () => undefined } : systemClock;

export function definitionDependencies(database: Database): DefinitionDependencies {
  return { database, clock, secrets: new Set(['API_KEY']) };
}
