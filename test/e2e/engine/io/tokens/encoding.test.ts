/** The error of a token endpoint in a database whose encoding is not UTF8. */
import { readMigrationFiles } from 'drizzle-orm/migrator';
import pg from 'pg';
import t from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { encryptionEnv, submitFor } from '../../../../support/oauth-accounts.ts';
import { OAuthProvider } from '../../../../support/oauth-provider.ts';
import { containing, strictly } from '../../../../support/patterns.ts';
import { startService } from '../../../../support/service.ts';
import { testServer } from '../../../../support/test-server.ts';

async function run(connectionString: string, text: string): Promise<void> {
  const client = new pg.Client({ connectionString });
  await client.connect();
  await client.query(text).finally(() => client.end());
}

t.test('an error with a character that LATIN1 lacks is stored, and the next token is fetched', async (t) => {
  const server = await testServer();
  const name = `token_encoding_${process.pid}`;
  await run(server, `create database ${name} encoding 'LATIN1' locale 'C' template template0`);
  t.teardown(() => run(server, `drop database ${name} with (force)`));
  const databaseUrl = new URL(`/${name}`, server).href;
  // Sluice accepts this encoding only for a database that has its tables.
  const migrations = readMigrationFiles({ migrationsFolder: 'drizzle' });
  await run(
    databaseUrl,
    `${migrations.flatMap(({ sql }) => sql).join(';\n')};
     create schema sluice_migrations;
     create table sluice_migrations.__drizzle_migrations as select ${migrations.at(-1)!.folderMillis} as created_at`,
  );
  const { client } = await startService(t, { databaseUrl, env: encryptionEnv });
  const provider = await OAuthProvider.start(t);
  provider.script.push({ status: 503, headers: { 'retry-after': '600' }, body: { error: 'busy 😀' } });
  await client.putUpstream('api', provider.url, { credentials: provider.credentials('a') });
  const batchId = await submitFor(client, 'job', ['a'], 1);
  const read = () => client.call<{ credentials: { error: string | null } }>('GET', '/admin/upstreams/api');
  t.match(
    await eventually('the error', async () => (await read()).credentials.error ?? false),
    containing('503 (busy ?)'),
  );
  await client.call('POST', '/admin/upstreams/api/resume');
  t.match(await client.waitForBatch(batchId), strictly({ jobs: { succeeded: 1 } }));
});
