import { randomUUID } from 'node:crypto';
import t from 'tap';
import { Client } from '../../../src/db/client.ts';
import { clientConfig } from '../../../src/db/client-config.ts';
import { DatabaseUnavailableError, openDatabase } from '../../../src/db/database.ts';
import { findRoute } from '../../../src/db/route.ts';
import { inTransaction } from '../../../src/db/transaction.ts';
import { createTestDatabase } from '../../support/database.ts';
import { testLogger } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { testServer } from '../../support/test-server.ts';
import { startTlsProxy } from '../../support/tls-proxy.ts';

const logger = testLogger();

/** How a connection with this URL ends: `ok`, or the message of the error. */
async function outcomeOf(connectionString: string): Promise<string> {
  const client = new Client(clientConfig(connectionString, 'test'));
  client.on('error', () => undefined);
  try {
    await client.connect();
    return 'ok';
  } catch (error) {
    return (error as Error).message;
  } finally {
    await client.end().catch(() => undefined);
  }
}

t.test('sslmode means what it means in libpq', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const { port, rootCertificate, encrypted } = await startTlsProxy(t, connectionString, t.testdir());
  const through = (host: string, parameters: string) => {
    const url = new URL(connectionString);
    url.host = `${host}:${port}`;
    return `${url}?${parameters}`;
  };
  const root = `sslrootcert=${encodeURIComponent(rootCertificate)}`;
  for (const [host, parameters, outcome] of [
    ['127.0.0.1', '', /^ok$/],
    ['127.0.0.1', 'sslmode=require', /^ok$/],
    ['127.0.0.1', `sslmode=require&${root}`, /^ok$/],
    ['127.0.0.1', `sslmode=verify-ca&${root}`, /^ok$/],
    ['127.0.0.1', `sslmode=verify-full&${root}`, /does not match certificate/],
    ['localhost', `sslmode=verify-full&${root}`, /^ok$/],
    ['localhost', 'sslmode=verify-full&sslrootcert=system', /certificate/],
  ] as const) {
    const before = encrypted();
    t.match(await outcomeOf(through(host, parameters)), strictly(outcome), `${host} ${parameters}`);
    if (outcome.test('ok')) t.equal(encrypted(), before + 1, 'encrypted');
  }
  t.match(await outcomeOf(`${connectionString}?sslmode=require`), /does not support SSL/, 'a server without TLS');
  t.match(await outcomeOf(`${connectionString}?sslrootcert=system`), /does not support SSL/);
  t.throws(() => new Client(clientConfig(`${connectionString}?sslmode=verify-ca&sslrootcert=/none`, 'test')), {
    message: /needs the root certificate \/none/,
  });
});

t.test('of several hosts, the first that fits is used', async (t) => {
  const { connectionString, database } = await createTestDatabase(t);
  const { hostname, port } = new URL(connectionString);
  const several = connectionString.replace(`${hostname}:${port}`, `${hostname}:1,${hostname}:${port}`);
  t.equal(await outcomeOf(several), 'ok');
  t.equal(await outcomeOf(`${several}?target_session_attrs=read-write`), 'ok');
  t.match(await outcomeOf(`${several}?target_session_attrs=standby`), /no host of the database URL is standby/);
  t.match(
    await outcomeOf(`${connectionString}?target_session_attrs=standby`),
    /is standby/,
    'a single host must fit too',
  );

  const pool = openDatabase({ connectionString: `${several}?target_session_attrs=standby`, max: 1, logger });
  t.teardown(() => pool.close());
  await t.rejects(pool.query('select 1'), DatabaseUnavailableError, 'a fail-over may be in progress');

  await database.query(
    `alter database ${new URL(connectionString).pathname.slice(1)} set default_transaction_read_only = on`,
  );
  t.match(await outcomeOf(`${several}?target_session_attrs=read-write`), /is read-write/);
});

t.test("the server's transaction_timeout, where it has one, ends no transaction", async (t) => {
  const { connectionString, database: admin } = await createTestDatabase(t);
  const timeout = `select setting from pg_settings where name = 'transaction_timeout'`;
  const none = await admin.query(timeout);
  const name = new URL(connectionString).pathname.slice(1);
  if (none.length > 0) await admin.query(`alter database ${name} set transaction_timeout = '1min'`);
  for (const pooled of [false, true]) {
    const database = openDatabase({ connectionString, max: 1, logger, pooled });
    t.same(await database.query(timeout), none, `pooled: ${pooled}`);
    await database.close();
  }
});

t.test('behind a pooler, nothing depends on the session', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const database = openDatabase({ connectionString, max: 1, logger, pooled: true });
  t.teardown(() => database.close());
  t.same(await database.query('select $1::int as n', [1], 'named'), [{ n: 1 }]);
  await inTransaction(database, (client) => client.query('select 1', [], 'named too'));
  const { client, release } = await database.pool.connect();
  t.same((await client.query('select name from pg_prepared_statements')).rows, []);
  const { rows } = await client.query(`select name from pg_settings where source in ('client', 'session') order by 1`);
  release();
  t.same(
    rows.map(({ name }) => name).sort(),
    ['DateStyle', 'TimeZone', 'application_name', 'client_encoding', 'standard_conforming_strings'],
    'no settings but those that PgBouncer accepts at the start of a connection',
  );
  await t.rejects(database.query('select 1 / 0'), { code: '22012' });
  t.same(await database.query('select 2 as n'), [{ n: 2 }], 'an error ends its transaction');
  t.equal(await findRoute(connectionString), 'direct', 'the server itself is no pooler');
});

t.test('an unknown database that may be a part of the password stays out of the error', async (t) => {
  const url = Object.assign(new URL(await testServer()), { pathname: '/sesame@db/jobs' });
  const error = await new Client({ connectionString: url.href }).connect().catch((error) => error);
  t.match(error.message, /%40/);
  t.equal(error.code, '3D000');
  t.notMatch(error.stack, /sesame/);
});

t.test('a password may have more SCRAM iterations than the driver allows by default', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const username = `role_${randomUUID().replaceAll('-', '')}`;
  const owner = new Client(clientConfig(connectionString, 'test'));
  await owner.connect();
  try {
    await owner.query(`set scram_iterations = 100001; create role ${username} login password 'secret'`);
    const url = (password: string) => Object.assign(new URL(connectionString), { username, password }).href;
    t.equal(await outcomeOf(url('secret')), 'ok');
    t.match(await outcomeOf(url('wrong')), /password authentication failed/);
  } finally {
    await owner.query(`drop role if exists ${username}`);
    await owner.end();
  }
});
