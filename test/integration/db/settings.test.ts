/** Each session that can hold a lock asks the server to end it if the client's machine has vanished. */
import t from 'tap';
import { openDatabase, type Queryable } from '../../../src/db/database.ts';
import { withOwnClient } from '../../../src/db/own-client.ts';
import { allowLongStatements } from '../../../src/db/settings.ts';
import { inTransaction } from '../../../src/db/transaction.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { testLogger } from '../../support/log.ts';

/** PostgreSQL reads these values from the socket. */
const question = `select current_setting('tcp_user_timeout')::int as "timeoutMs",
  current_setting('tcp_keepalives_idle')::int as idle, current_setting('tcp_keepalives_interval')::int as "interval"`;

const ask = async (database: Queryable) => (await database.query(question))[0];
/** Other systems have no user timeout. */
const onLinux = (ms: number) => (process.platform === 'linux' ? ms : 0);

for (const pooled of [false, true]) {
  t.test(`the server waits for a vanished client for its lease, pooled: ${pooled}`, async (t) => {
    const { connectionString } = await createTestDatabase(t);
    const leaseSeconds = 900;
    const database = openDatabase({ connectionString, max: 1, logger: testLogger(), pooled, leaseSeconds });
    t.teardown(() => database.close());
    const expected = { timeoutMs: onLinux(900_000), idle: 300, interval: 60 };
    t.same(await ask(database), expected, 'from the first statement on');
    t.same(await inTransaction(database, ask), expected);
  });
}

t.test('a short lease does not end sessions under the long deadlines of tests', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const database = openDatabase({ connectionString, max: 1, logger: testLogger(), leaseSeconds: 1 });
  t.teardown(() => database.close());
  t.same(await ask(database), { timeoutMs: onLinux(480_000), idle: 160, interval: 32 });
});

t.test('a statement without a time limit ends when its connection is lost', async (t) => {
  const { connectionString, database } = await createTestDatabase(t);
  const isSleeping = async () => {
    const sleepers = `select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`;
    return (await database.query(sleepers)).length > 0;
  };
  await withOwnClient(connectionString, 'test', async (client) => {
    await client.query(`BEGIN; ${allowLongStatements}`);
    client.query('select pg_sleep(3600)').catch(() => undefined);
    await eventually('the statement to run', isSleeping);
    client.connection.stream.destroy();
  });
  await t.resolves(eventually('the statement to end', async () => !(await isSleeping())));
});
