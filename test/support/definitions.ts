/** The use cases around definitions and their dependencies, on a test's database. */

import type { Database } from '../../src/db/database.ts';
import { type DefinitionDependencies, putDefinition } from '../../src/features/definitions/manage-definitions.ts';
import { processClock } from './counted-clock.ts';
import { withKeys } from './with-keys.ts';

export function definitionDependencies(database: Database): DefinitionDependencies {
  return { database, clock: processClock, secrets: new Set(['API_KEY']) };
}

export type Definitions = ReturnType<typeof definitionsIn>;

export function definitionsIn(database: Database) {
  const deps = definitionDependencies(database);
  const put = (kind: 'upstreams' | 'rate_limits' | 'queues') => async (name: string, definition: object) => {
    await putDefinition(deps, kind, name, definition);
  };
  return {
    putUpstream: (name: string, definition: object = {}) =>
      put('upstreams')(name, { base_url: 'https://api.example.test', ...withKeys, ...definition }),
    putLimit: put('rate_limits'),
    putQueue: put('queues'),
  };
}
