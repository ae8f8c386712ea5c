/** A single connection, for work that comes before the pool or must not use it. */

import { deadlines } from '../system/deadlines.ts';
import type { Logger } from '../system/logger.ts';
import { Client, type ClientConfig } from './client.ts';
import { clientConfig } from './client-config.ts';
import type { DatabaseUrl } from './database-url.ts';
import { SilenceWatch } from './silence-watch.ts';

/**
 * Runs `work` with a connection of its own, outside any pool and also behind a pooler, and closes it.
 * @param changes to the usual configuration
 */
export async function withOwnClient<T>(
  connectionString: DatabaseUrl,
  applicationName: string,
  work: (client: Client) => Promise<T>,
  { logger, ...changes }: Partial<ClientConfig> & { readonly logger?: Logger } = {},
): Promise<T> {
  const client = new Client({ ...clientConfig(connectionString, applicationName, { pooled: true }), ...changes });
  client.on('error', (err) => logger?.debug({ err }, 'a PostgreSQL connection was lost'));
  const watch = new SilenceWatch({
    config: clientConfig(connectionString, 'sluice check', { pooled: true }),
    silentMs: deadlines.silentMs,
    logger,
    // A second try of a commit that hangs would leave a second session behind.
    patient: true,
  });
  try {
    await client.connect();
    return await watch.during(client, () => work(client));
  } finally {
    watch.close();
    await client.end().catch(() => undefined);
  }
}
