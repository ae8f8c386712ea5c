/** The dependencies of the use cases around definitions, on a test's database. */

import type { Database } from '../../src/db/database.ts';
import type { DefinitionDependencies } from '../../src/features/definitions/manage-definitions.ts';
import { processClock } from './counted-clock.ts';

export function definitionDependencies(database: Database): DefinitionDependencies {
  return { database, clock: processClock, secrets: new Set(['API_KEY']) };
}
