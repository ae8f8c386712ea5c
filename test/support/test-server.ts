/** The PostgreSQL of a test run, with a migrated template database. All processes of the run share it. */
import { readFileSync } from 'node:fs';
import pg from 'pg';
import { givenServer, serviceRole } from './given-server.ts';
import { testLogger } from './log.ts';
import type { Scope } from './scope.ts';

export function needsDatabase(testFile: string): boolean {
  return !/^test.unit\b/.test(testFile);
}

/** The address of the run's server as its superuser. */
export function serverOfThisRun(): string {
  if (process.env.TEST_SERVER_URL) return process.env.TEST_SERVER_URL;
  throw new Error('This test needs a database. Put it into test/integration, and start it with `npm run test:file`.');
}

export async function startTestServer(scope: Scope): Promise<void> {
  const { migrate } = await import('../../src/db/migrate.ts');
  const { grantsFor } = await import('../../src/db/grants.ts');
  const server = givenServer ?? (await startEmbeddedServer(scope));
  const template = Object.assign(new URL(server), { pathname: '/sluice_template' }).href;
  await execute(server, 'DROP DATABASE IF EXISTS sluice_template', 'CREATE DATABASE sluice_template');
  await migrate(template, testLogger());
  const grants = serviceRole === undefined ? [] : grantsFor(serviceRole);
  await execute(template, ...grants, readFileSync(new URL('reset-database.sql', import.meta.url), 'utf8'));
  process.env.TEST_SERVER_URL = server;
}

async function startEmbeddedServer(scope: Scope): Promise<string> {
  const { useOwnPostgres } = await import('./own-postgres.ts');
  // An autovacuum would keep dead rows from being skipped while it runs, and tests count the rows that a statement reads.
  const { connectionString } = await useOwnPostgres(scope, { max_connections: '300', autovacuum: 'off' });
  // Tests open thousands of connections, and hashing the password takes a third of the time of each.
  const password = pg.escapeLiteral(new URL(connectionString).password);
  await execute(connectionString, `SET scram_iterations = 1; ALTER ROLE CURRENT_USER PASSWORD ${password}`);
  return connectionString;
}

async function execute(connectionString: string, ...statements: string[]): Promise<void> {
  const client = new pg.Client({ connectionString });
  await client.connect();
  try {
    for (const statement of statements) await client.query(statement);
  } finally {
    await client.end();
  }
}
