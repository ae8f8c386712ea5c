/** A worker whose connection falls silent while it registers finds out within seconds, so that it can try again. */
import t from 'tap';
import { DatabaseUnavailableError, openDatabase } from '../../../../src/db/database.ts';
import { registerWorker } from '../../../../src/engine/io/claim/leases.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { eventually } from '../../../support/eventually.ts';
import { testLogger } from '../../../support/log.ts';
import { startTcpProxy } from '../../../support/tcp-proxy.ts';

/** Less than the 35 s that a statement may take. */
const withinMs = 25_000;

t.test('a registration on a silent connection fails early, and the next one succeeds', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const proxy = await startTcpProxy(t, connectionString);
  const database = openDatabase({
    connectionString: proxy.connectionString,
    max: 1,
    logger: testLogger(),
    applicationName: 'registering',
  });
  t.teardown(() => database.close());
  const register = () =>
    registerWorker(database, { workerId: crypto.randomUUID(), host: 'test', pid: 1, concurrency: 1 }, 30);
  await database.query('select');
  t.equal(proxy.forget('registering'), 1);
  let failure: unknown;
  register().catch((error) => {
    failure = error;
  });
  await eventually('the registration to fail', async () => failure !== undefined, withinMs);
  t.ok(failure instanceof DatabaseUnavailableError);
  await register();
  t.equal((await database.query('select from sluice.workers')).length, 1);
});
