/** A database with the tables of 1.12.0, for rows that no recording has. */
import { readMigrationFiles } from 'drizzle-orm/migrator';
import pg from 'pg';
import type { Test } from 'tap';
import { type Database, openDatabase } from '../../../src/db/database.ts';
import { migrate } from '../../../src/db/migrate.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { createEmptyDatabase } from '../database.ts';
import { testLogger } from '../log.ts';
import { migrateTo } from './restore.ts';

const migrationsOf1x = readMigrationFiles({ migrationsFolder: 'drizzle' }).slice(0, 91);

/** Lets `fill` write rows as 1.x did, and then migrates. */
export async function upgradedFrom1x(
  t: Test,
  fill: (client: pg.Client) => Promise<unknown>,
  logger = testLogger(),
): Promise<Database> {
  const connectionString = await createDatabaseOf1x(t, fill);
  await migrate(connectionString, initialQueue, logger);
  const database = openDatabase({ connectionString, max: 2, logger: testLogger() });
  t.teardown(() => database.close());
  return database;
}

/** Returns the connection string. */
export async function createDatabaseOf1x(t: Test, fill: (client: pg.Client) => Promise<unknown>): Promise<string> {
  const { connectionString } = await createEmptyDatabase(t);
  const client = new pg.Client({ connectionString });
  await client.connect();
  try {
    await migrateTo(
      client,
      migrationsOf1x.map(({ hash }) => hash),
    );
    await fill(client);
  } finally {
    await client.end();
  }
  return connectionString;
}

/** The columns that `row` lacks get their defaults. */
export async function insertRow(client: pg.Client, table: string, row: object): Promise<void> {
  const columns = Object.keys(row).join();
  await client.query(
    `insert into sluice.${table} (${columns}) select ${columns} from jsonb_populate_record(null::sluice.${table}, $1)`,
    [row],
  );
}

/** An upstream without idempotency keys, with all defaults of 1.12.0. */
export function storedBy1x(fields: object = {}) {
  return {
    base_url: 'https://api.example.test',
    headers: {},
    idempotency_header: null,
    key_ttl_s: 86_400,
    timeout_ms: 15_000,
    idle_timeout_ms: null,
    live_streams: false,
    connect_timeout_ms: 5_000,
    retry: { max_attempts: 5, base_ms: 500, cap_ms: 30_000, max_throttles: 100, retry_after_cap_s: 86_400 },
    cooldown_s: null,
    success_statuses: null,
    retry_statuses: null,
    rules: [],
    on_unknown: null,
    outage: { failures: 10, within_s: 30, max_s: 86_400 },
    reconcile: null,
    pace: 'auto',
    rate_headers: 'off',
    answers: { keep: 'full', max_bytes: 4_194_304, headers: [] },
    tls: null,
    proxy: true,
    gateway: false,
    rewrite_urls: false,
    routes: [],
    accounts: 'optional',
    account_secrets: null,
    fuse: { statuses: [401] },
    paused: false,
    allow_private_addresses: false,
    ...fields,
  };
}
