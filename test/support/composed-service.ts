/** The whole service, in the process of the test. It listens on loopback. */
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import { startService } from '../../src/compose.ts';
import { loadConfig } from '../../src/config.ts';
import type { Database } from '../../src/db/database.ts';
import './built-threads.ts';
import { TestClient } from './client.ts';
import { createTestDatabase } from './database.ts';
import { testLogger } from './log.ts';
import { longLease } from './stage.ts';

export interface ComposedTestService {
  readonly url: string;
  /** Has all scopes. */
  readonly client: TestClient;
  /** A key with only the scope `submit`. */
  readonly key: string;
  readonly database: Database;
  /** At the level `debug`. */
  readonly log: readonly string[];
}

export const adminKey = 'admin-key-of-the-composed-service';

/** With both roles, and a database of its own. */
export async function useComposedService(
  t: Test,
  secrets: Readonly<Record<string, string>> = {},
  env: Readonly<Record<string, string>> = {},
  { fresh = false } = {},
): Promise<ComposedTestService> {
  const { database, connectionString } = await createTestDatabase(t, { max: 2, fresh });
  const withSecrets = { SLUICE_SECRETS: Object.keys(secrets).join(), ...secrets, ...env };
  const service = await startComposedService(t, connectionString, withSecrets);
  const { key } = await service.client.admin.apiKeys.create({ name: 'application', scopes: ['submit'] });
  return { ...service, key, database };
}

/** On a database of the test's choice, which it migrates. */
export async function startComposedService(
  t: Test,
  connectionString: string,
  env: Readonly<Record<string, string>>,
): Promise<Pick<ComposedTestService, 'url' | 'client' | 'log'>> {
  const config = loadConfig({
    DATABASE_URL: connectionString,
    PORT: '0',
    SLUICE_ADMIN_KEY: adminKey,
    // Otherwise the service would read a developer's own file.
    SLUICE_CONFIG: fileURLToPath(new URL('no-definitions.json', import.meta.url)),
    SLUICE_POOL_MAX: '4',
    // Other tests block this event loop.
    SLUICE_SHED_DELAY_MS: '0',
    SLUICE_SHUTDOWN_SECONDS: '1',
    ...longLease,
    ...env,
  });
  const log: string[] = [];
  const logger = testLogger('debug', { write: (line) => void log.push(line) });
  const service = (await startService(config, logger, new AbortController().signal))!;
  t.teardown(() => service.stop());
  return { url: service.address, client: new TestClient(service.address, env.SLUICE_ADMIN_KEY ?? adminKey), log };
}
