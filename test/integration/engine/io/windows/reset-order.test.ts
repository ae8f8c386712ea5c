// cspell:ignore indexscan datname transactionid
import pg from 'pg';
import t from 'tap';
import { resetWindow, withLimitLock } from '../../../../../src/engine/io/windows/steer-rate-windows.ts';
import { useApiClaims } from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';

t.test('a reset locks the windows of a limit in the order of a settle, so the two cannot deadlock', async (t) => {
  const store = await useApiClaims(t);
  const { database } = store;
  await store.putLimit('each', { limit: 1, per: 60, by_partition: true, upstreams: ['api'] });
  for (const partitionKey of ['b', 'a']) {
    await store.addJobs({ count: 1, partitionKey });
    await store.claimAll(9);
  }
  const settle = new pg.Client(store.connectionString);
  await settle.connect();
  const lock = (key: string) =>
    settle.query('select from sluice.rate_windows where partition_key = $1 for no key update skip locked', [key]);
  try {
    await settle.query('begin');
    await lock('a');
    const reset = withLimitLock(database, 'each', async (client) => {
      // With many windows, PostgreSQL reads them in their physical order.
      await client.query('set local enable_indexscan = off');
      await resetWindow(client, 'each', null);
    });
    const waits = `select from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'`;
    await eventually('the reset waits', async () => (await database.query(waits)).length > 0);
    t.equal((await lock('b')).rowCount, 1);
    await settle.query('commit');
    await reset;
  } finally {
    await settle.end();
  }
});
