/** PostgreSQL and Sluice on the hosts of a test network. `TEST_DIST=folder` selects another build of Sluice. */
import { once } from 'node:events';
import { appendFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import pg from 'pg';
import { findAccount } from '../../../src/db/embedded/embedded-account.ts';
import { builtFile } from '../../support/built.ts';
import { TestClient } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { createInstalledPostgres, type InstalledOptions } from '../../support/installed-postgres.ts';
import { shortLifeFlags } from '../../support/program.ts';
import type { Scope } from '../../support/scope.ts';
import type { Host } from './host.ts';

const servicePort = 8080;

export interface Database {
  readonly host: Host;
  /** For the other hosts. The default name is the host's address. */
  url(name?: string): string;
  /** No fault affects this connection. */
  query<R extends pg.QueryResultRow>(text: string, values?: unknown[]): Promise<R[]>;
}

export interface Sluice {
  readonly url: string;
  /** No fault affects its connections. */
  readonly client: TestClient;
  readonly pid: number;
  log(): string;
}

export async function startPostgres(scope: Scope, host: Host, options: InstalledOptions = {}): Promise<Database> {
  const settings = { listen_addresses: '0.0.0.0', ...options.settings };
  const { connectionString, bin, data } = await createInstalledPostgres(scope, { ...options, settings });
  await appendFile(join(data, 'pg_hba.conf'), 'host all all 10.99.1.0/24 scram-sha-256\n');
  const { ids } = await findAccount('/nowhere');
  const server = host.spawn([join(bin, 'postgres'), '-D', data], { ids });
  server.stderr.resume();
  const ended = once(server, 'exit');
  // Unlike SIGKILL, this ends the sessions and frees the shared memory.
  scope.teardown(() => server.kill('SIGQUIT') && ended);
  const urlWith = (parts: Partial<URL>) => Object.assign(new URL(connectionString), parts).href;
  const port = String(await host.expose(Number(new URL(connectionString).port)));
  const pool = new pg.Pool({ connectionString: urlWith({ port }) }).on('error', () => undefined);
  scope.teardown(() => void pool.end());
  await eventually('PostgreSQL to start', () => pool.query('select'));
  return {
    host,
    url: (hostname = host.address) => urlWith({ hostname }),
    query: async (text, values) => (await pool.query(text, values)).rows,
  };
}

export async function startSluice(host: Host, env: Readonly<Record<string, string>>): Promise<Sluice> {
  const main = resolve(process.env.TEST_DIST ?? builtFile('.'), 'main.js');
  // A stall of the machine looks like an overload, and would be answered with 503.
  const defaults = { HOST: '127.0.0.1', PORT: String(servicePort), SLUICE_SHED_DELAY_MS: '0' };
  const child = host.spawn([process.execPath, ...shortLifeFlags, main, 'serve'], { env: { ...defaults, ...env } });
  let log = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (piece: Buffer) => (log += piece));
  const url = `http://127.0.0.1:${await host.expose(servicePort)}`;
  await eventually('Sluice to start', async () => child.exitCode !== null || (await fetch(`${url}/readyz`)).ok);
  if (child.exitCode !== null) throw new Error(`Sluice did not start: ${log}`);
  return { url, client: new TestClient(url, env.SLUICE_ADMIN_KEY), pid: child.pid!, log: () => log };
}
