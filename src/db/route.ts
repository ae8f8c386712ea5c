/**
 * Finds out what answers at a database URL.
 *
 * - `direct`: PostgreSQL itself, or something that passes on every byte.
 * - `proxy`: each connection has its own session, but the proxy sends its own process id or drops the settings of the start.
 * - `pooler`: connections may share sessions, as with PgBouncer. Session locks and LISTEN do not work.
 */
import { Client } from './client.ts';
import { clientConfig, promptMs } from './database.ts';

export type Route = 'direct' | 'proxy' | 'pooler';

export function findRoute(connectionString: string): Promise<Route> {
  return withConnection(connectionString, { pooled: true }, async (first) => {
    const { rows } = await first.query<{ pid: number; source: string }>(
      `select pg_backend_pid() as pid, source from pg_settings where name = 'DateStyle'`,
    );
    const { pid, source } = rows[0]!;
    if (pid === first.processID) return source === 'client' ? 'direct' : 'proxy';
    // PgBouncer refuses the settings of this connection. Another pooler lends it the idle session of the first connection, or
    // gives the first connection changing sessions.
    const ownSessions = await withConnection(connectionString, { pooled: false }, async (second) => {
      for (const client of [first, second, second, first, first]) {
        if (((await sessionOf(client)) === pid) !== (client === first)) return false;
      }
      return true;
    }).catch(() => false);
    return ownSessions ? 'proxy' : 'pooler';
  });
}

async function withConnection<T>(
  connectionString: string,
  options: { readonly pooled: boolean },
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const config = clientConfig(connectionString, 'sluice start', options);
  // The second connection may wait for a pooler that has no other session.
  const client = new Client(options.pooled ? config : { ...config, query_timeout: promptMs });
  client.on('error', () => undefined);
  try {
    await client.connect();
    return await work(client);
  } finally {
    await client.end().catch(() => undefined);
  }
}

async function sessionOf(client: Client): Promise<number> {
  return (await client.query<{ pid: number }>('select pg_backend_pid() as pid')).rows[0]!.pid;
}
