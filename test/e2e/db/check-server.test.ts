/** Servers and databases that Sluice refuses, and encodings that it accepts. */
import { createServer } from 'node:http';
import { readMigrationFiles } from 'drizzle-orm/migrator';
import pg from 'pg';
import t, { type Test } from 'tap';
import { checkServer } from '../../../src/db/check-server.ts';
import { reserveForRun } from '../../../src/db/database-of-runs.ts';
import { fn } from '../../../src/db/functions.ts';
import { createEmptyDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { listen } from '../../support/listen.ts';
import { expectError } from '../../support/log.ts';
import { encryptionEnv, submitFor } from '../../support/oauth-accounts.ts';
import { OAuthProvider } from '../../support/oauth-provider.ts';
import { containing, strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { startService } from '../../support/service.ts';
import { testServer } from '../../support/test-server.ts';

expectError(t, /their lanes? stop/);

async function run(connectionString: string, text: string): Promise<void> {
  const client = new pg.Client({ connectionString });
  await client.connect();
  await client.query(text).finally(() => client.end());
}

async function createDatabase(t: Test, encoding: string): Promise<string> {
  const server = await testServer();
  const name = `encoding_${process.pid}_${encoding.toLowerCase()}`;
  await run(server, `create database ${name} encoding '${encoding}' locale 'C' template template0`);
  t.teardown(() => run(server, `drop database ${name} with (force)`));
  return new URL(`/${name}`, server).href;
}

/** The tables, as a version without the check has left them. */
function createTables(connectionString: string): Promise<void> {
  const migrations = readMigrationFiles({ migrationsFolder: 'drizzle' });
  return run(
    connectionString,
    `${migrations.flatMap(({ sql }) => sql).join(';\n')};
     create schema sluice_migrations;
     create table sluice_migrations.__drizzle_migrations as select ${migrations.at(-1)!.folderMillis} as created_at`,
  );
}

t.test('PostgreSQL 13 is refused with a remedy, and 14 is not', async (t) => {
  const client = new pg.Client(await createEmptyDatabase(t));
  await client.connect();
  t.teardown(() => client.end());
  await client.query(`create schema told; set search_path = told, pg_catalog;
    create function told.current_setting(name text) returns text language sql
      as $$ select pg_catalog.current_setting(replace(name, 'server_version_num', 'told.version')) $$`);
  await client.query('set told.version = 130023');
  await t.rejects(checkServer(client), { message: /^the server runs PostgreSQL 13; .* 14 or newer$/ });
  await client.query('set told.version = 140000');
  await t.resolves(checkServer(client));
});

t.test('a new database in WIN1252 is refused in one line', async (t) => {
  const url = await createDatabase(t, 'WIN1252');
  const { code, stderr } = await startProgram(t, ['serve'], { env: { DATABASE_URL: url, PORT: '0' } }).ended;
  t.equal(code, 1);
  t.match(stderr, /^sluice: the database has the encoding WIN1252, .* ENCODING 'UTF8' .*\n$/);
  await t.rejects(reserveForRun(url), { message: /encoding WIN1252/ });
});

for (const encoding of ['LATIN1', 'SQL_ASCII']) {
  const isLossy = encoding !== 'SQL_ASCII';
  t.test(`in ${isLossy ? 'an existing' : 'a new'} ${encoding} database, jobs end and keep their answers`, async (t) => {
    const databaseUrl = await createDatabase(t, encoding);
    if (isLossy) await createTables(databaseUrl);
    const { client, lines } = await startService(t, { databaseUrl });
    t.equal(
      lines.some((line) => line.encoding === encoding && line.level === 40),
      isLossy,
      'the warning',
    );
    const bodies: Record<string, string> = {
      '/200': '{"name":"Ł é 😀"}',
      '/201': '{"name":"é"}',
      '/202': JSON.stringify({ name: 'Ł'.repeat(50_000) }),
      '/400': JSON.stringify({ message: `x${'Ł'.repeat(400)}` }),
      '/422': '{"message":"no \\u0141"}',
    };
    const api = createServer(({ url }, response) => {
      response.writeHead(Number(url!.slice(1)), { 'content-type': 'application/json' }).end(bodies[url!]);
    });
    await client.putUpstream('api', `http://127.0.0.1:${await listen(t, api)}`);
    const paths = Object.keys(bodies);
    const { items } = await client.submit(
      'api',
      paths.map((path) => ({ idempotency_key: path, path })),
    );
    for (const [index, path] of paths.entries()) {
      const id = items[index]!.job_id!;
      const state = path < '/400' ? 'succeeded' : 'failed';
      await eventually(`${path} to have ${state}`, async () => (await client.job(id)).state === state);
      const answer = await fetch(`${client.baseUrl}/v1/jobs/${id}/answer`);
      t.equal(await answer.text(), bodies[path]);
    }
    await t.resolves(
      run(databaseUrl, String.raw`select ${fn}.pack_element_of('["\u0141"]', '{}', null)`),
      'a claim can read the element of a pack',
    );
    const refused = ['a', 'b'].map((key) => ({ idempotency_key: key, path: '/401' }));
    bodies['/401'] = bodies['/400']!;
    const { batch_id } = await client.submit('api', refused);
    await eventually('a stopped lane', async () => JSON.stringify(await client.batch(batch_id)).includes('"stopped"'));
  });
}

t.test('an error with a character that LATIN1 lacks is stored, and the next token is fetched', async (t) => {
  const databaseUrl = await createDatabase(t, 'LATIN1');
  // Sluice accepts this encoding only for a database that has its tables.
  await createTables(databaseUrl);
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
