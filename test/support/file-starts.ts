/** Starts with a config file and changes through the API, on a test's database. */
import { randomBytes } from 'node:crypto';
import type { Database } from '../../src/db/database.ts';
import { Vault } from '../../src/engine/decisions/credentials/vault.ts';
import { openCredentials } from '../../src/engine/io/credentials/store-credentials.ts';
import { readCredentialStates } from '../../src/engine/io/definitions/credential-states.ts';
import type { DefinitionKind } from '../../src/engine/model/definitions/definitions.ts';
import { applyConfigFile } from '../../src/features/config-file/apply-config-file.ts';
import { getDefinition, patchDefinition } from '../../src/features/definitions/manage-definitions.ts';
import { definitionDependencies } from './definitions.ts';
import { testLogger } from './log.ts';

export function fileStarts(database: Database) {
  const deps = { ...definitionDependencies(database), vault: new Vault([randomBytes(32)]) };
  return {
    database,
    deps,
    /** Returns the report and the warnings. */
    async start(json: object, secrets = deps.secrets) {
      const warnings: Array<Record<string, unknown>> = [];
      const logger = testLogger('warn', { write: (line) => void warnings.push(JSON.parse(line)) });
      return { ...(await applyConfigFile({ ...deps, secrets, logger }, json)), warnings };
    },
    patch: (kind: DefinitionKind, body: object, name = 'api') => patchDefinition(deps, kind, name, body),
    stored: async <K extends DefinitionKind>(kind: K, name = 'api') =>
      (await getDefinition(deps, kind, name)).definition,
    async credentials(upstream = 'api') {
      const accountRef = { upstream, partitionKey: '' };
      const [state] = await readCredentialStates(database, [accountRef]);
      return state && openCredentials(deps.vault, state.sealed, accountRef);
    },
  };
}
