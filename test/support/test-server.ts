/**
 * The PostgreSQL server of this process, with a migrated template database. It starts when a test first needs it.
 * Processes share only a given server, because an open transaction in any database delays the feed of results, and keeps dead
 * rows from being skipped.
 */
import { readFileSync } from 'node:fs';
import pg from 'pg';
import { givenServer, serviceRole } from './given-server.ts';
import { testLogger } from './log.ts';
import { OwnScope } from './scope.ts';

export const templateName = `sluice_template_${process.pid}`;

/** Ends after the last test of this process. */
export const serverScope = new OwnScope();
let started: Promise<string> | undefined;

/** The address of the server as its superuser. */
export function testServer(): Promise<string> {
  started ??= startTestServer();
  return started;
}

export function stopTestServer(): Promise<void> {
  return serverScope.close(console.error);
}

async function startTestServer(): Promise<string> {
  const { migrate } = await import('../../src/db/migrate.ts');
  const { initialQueue } = await import('../../src/engine/io/definitions/initial-queue.ts');
  const { grantsFor } = await import('../../src/db/grants.ts');
  const server = givenServer ?? (await startEmbeddedServer());
  const template = Object.assign(new URL(server), { pathname: `/${templateName}` }).href;
  const drop = `DROP DATABASE IF EXISTS ${templateName}`;
  // The embedded server's own database is already migrated.
  await execute(server, drop, `CREATE DATABASE ${templateName} ${givenServer ? '' : 'TEMPLATE postgres'}`);
  if (givenServer) serverScope.teardown(() => execute(server, drop));
  await migrate(template, initialQueue, testLogger());
  const grants = serviceRole === undefined ? [] : grantsFor(serviceRole);
  await execute(template, ...grants, readFileSync(new URL('reset-database.sql', import.meta.url), 'utf8'));
  return server;
}

async function startEmbeddedServer(): Promise<string> {
  const { useOwnPostgres } = await import('./own-postgres.ts');
  // An autovacuum would also keep dead rows from being skipped while it runs.
  const settings = { max_connections: '300', autovacuum: 'off', shared_buffers: '64MB' };
  const { connectionString } = await useOwnPostgres(serverScope, settings);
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
