/**
 * Finds out what answers at a database URL.
 *
 * - `direct`: PostgreSQL itself, or something that passes on every byte.
 * - `proxy`: each connection has its own session, but the proxy sends its own process id or drops the settings of the start.
 * - `pooler`: connections may share sessions, as with PgBouncer. Session locks and LISTEN do not work.
 */

import { deadlines } from '../system/deadlines.ts';
import type { Client } from './client.ts';
import { clientConfig } from './client-config.ts';
import type { DatabaseUrl } from './database-url.ts';
import { withOwnClient } from './own-client.ts';

export type Route = 'direct' | 'proxy' | 'pooler';

const applicationName = 'sluice start';

export function findRoute(connectionString: DatabaseUrl): Promise<Route> {
  return withOwnClient(connectionString, applicationName, async (first) => {
    const { rows } = await first.query<{ pid: number; source: string }>(
      `select pg_backend_pid() as pid, source from pg_settings where name = 'DateStyle'`,
    );
    const { pid, source } = rows[0]!;
    if (pid === first.processID) return source === 'client' ? 'direct' : 'proxy';
    // PgBouncer refuses the settings of this connection. Another pooler lends it the idle session of the first connection, or
    // gives the first connection changing sessions.
    const compare = async (second: Client) => {
      for (const client of [first, second, second, first, first]) {
        if (((await sessionOf(client)) === pid) !== (client === first)) return false;
      }
      return true;
    };
    const config = { ...clientConfig(connectionString, applicationName), query_timeout: deadlines.pingMs };
    const ownSessions = await withOwnClient(connectionString, applicationName, compare, config).catch(() => false);
    return ownSessions ? 'proxy' : 'pooler';
  });
}

async function sessionOf(client: Client): Promise<number> {
  return (await client.query<{ pid: number }>('select pg_backend_pid() as pid')).rows[0]!.pid;
}
