/** The rule for connections that do not answer: a slow statement gets its time, and a lost connection does not. */
import pg from 'pg';
import t, { type Test } from 'tap';
import { type DatabaseOptions, openDatabase } from '../../../src/db/database.ts';
import { migrate } from '../../../src/db/migrate.ts';
import { withOwnClient } from '../../../src/db/own-client.ts';
import { inTransaction } from '../../../src/db/transaction.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { systemClock } from '../../../src/system/clock.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { testLogger } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { startTcpProxy } from '../../support/tcp-proxy.ts';

const logger = testLogger();
const fellSilent = { name: 'DatabaseUnavailableError', message: /has fallen silent/ };

async function setup(t: Test, options: Partial<DatabaseOptions> = {}) {
  const { database: direct, connectionString } = await createTestDatabase(t);
  const proxy = await startTcpProxy(t, connectionString);
  const limits = { silentMs: 250, ...options.limits };
  const database = openDatabase({ connectionString: proxy.connectionString, max: 1, logger, ...options, limits });
  t.teardown(() => database.close());
  await database.query('select');
  return { database, direct, proxy, connectionString };
}

t.test('connections that do not answer', async (t) => {
  // The tests only wait.
  t.jobs = 8;

  for (const pooled of [false, true]) {
    t.test(`a slow statement ends, and a silent one fails, ${pooled ? 'with' : 'without'} a pooler`, async (t) => {
      const { database, proxy } = await setup(t, { pooled });
      t.same(await database.query('select 1 as n from pg_sleep(1.5)'), [{ n: 1 }]);
      const silentInTheMiddle = inTransaction(database, async (client) => {
        proxy.forget('sluice');
        await client.query('select 2');
      });
      await t.rejects(silentInTheMiddle, fellSilent);
      t.same(await database.query('select 3 as n'), [{ n: 3 }], 'the connection is not used again');
      void proxy.forgetNextAnswer('sluice');
      await t.rejects(database.query('select 4'), fellSilent);
    });
  }

  t.test('a statement fails if the server cannot be asked either', async (t) => {
    const { database, proxy } = await setup(t, { limits: { connectMs: 2_000 } });
    proxy.silence();
    await t.rejects(database.query('select'), { name: 'DatabaseUnavailableError', message: /does not answer/ });
  });

  t.test(
    'a migration waits for as long as the server works on it, and fails when its connection is silent',
    async (t) => {
      const { direct, proxy, connectionString } = await setup(t);
      const locker = new pg.Client(connectionString);
      await locker.connect();
      await locker.query('begin; lock table sluice.function_schemas');
      let failure: unknown;
      const migrated = migrate(proxy.connectionString, initialQueue, logger).catch((error: unknown) => {
        failure = error;
      });
      const asked = `select from pg_stat_activity where datname = current_database() and application_name = 'sluice check'`;
      await eventually('the server to be asked', async () => (await direct.query(asked)).length > 0);
      await systemClock.sleep(1_000);
      t.equal(failure, undefined);
      t.equal(proxy.forget('sluice migrate'), 1);
      await locker.end();
      await migrated;
      t.match(failure, strictly(fellSilent));
    },
  );

  t.test('a connection that falls silent before its goodbye is closed', async (t) => {
    const { proxy } = await setup(t);
    t.equal(await withOwnClient(proxy.connectionString, 'leaving', async () => proxy.forget('leaving')), 1);
  });
});
