/**
 * A database that `sluice run --database` uses. Its workers would claim the jobs of a service, and the other way round, so the two
 * never share one. An empty schema marks it, which can exist before the first migration.
 */
import { checkServer } from './check-server.ts';
import { Client } from './client.ts';
import { clientConfig } from './client-config.ts';
import type { Database } from './database.ts';
import type { DatabaseUrl } from './database-url.ts';
import { findRoute } from './route.ts';
import { selectOptionalSettings } from './settings.ts';

/** Any fixed number. */
const runLock = 7305003;
const isMarked = `select to_regnamespace('sluice_run') is not null as yes`;
const isUsed = `select exists (select from sluice.upstreams) or exists (select from sluice.batches)
                    or exists (select from sluice.workers) as yes`;

export async function isDatabaseOfRuns(database: Database): Promise<boolean> {
  const [row] = await database.query<{ yes: boolean }>(isMarked);
  return row!.yes;
}

export type Reservation = { release(): Promise<void> } | 'other_run' | 'service' | 'pooler' | 'unused';

/**
 * Reserves the database for this process until `release` or its death, or says what prevents that.
 * @param mayMark false: it must be a database of runs already
 */
export async function reserveForRun(connectionString: DatabaseUrl, mayMark = true): Promise<Reservation> {
  // Behind a pooler, the lock would outlive this process.
  if ((await findRoute(connectionString)) === 'pooler') return 'pooler';
  const client = new Client(clientConfig(connectionString, 'sluice run', { pooled: true }));
  client.on('error', () => undefined);
  const release = () => client.end().catch(() => undefined);
  try {
    await client.connect();
    await checkServer(client);
    // The lock ends with the session, which is idle from now on.
    await client.query(`set idle_session_timeout = 0; ${selectOptionalSettings()}`);
    const obstacle = await lockAndMark(client, mayMark);
    if (obstacle === undefined) return { release };
    await release();
    return obstacle;
  } catch (error) {
    await release();
    throw error;
  }
}

async function lockAndMark(client: Client, mayMark: boolean): Promise<Extract<Reservation, string> | undefined> {
  const holds = async (text: string) => (await client.query<{ yes: boolean }>(text)).rows[0]!.yes;
  if (!(await holds(`select pg_try_advisory_lock(${runLock}) as yes`))) return 'other_run';
  if (await holds(isMarked)) return undefined;
  if ((await holds(`select to_regclass('sluice.workers') is not null as yes`)) && (await holds(isUsed)))
    return 'service';
  if (!mayMark) return 'unused';
  await client.query('create schema sluice_run');
  return undefined;
}
