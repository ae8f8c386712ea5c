/** PgBouncer with its own defaults, in both of its modes. */
import pg from 'pg';
import t from 'tap';
import { openDatabase } from '../../../src/db/database.ts';
import { reserveForRun } from '../../../src/db/database-of-runs.ts';
import { Notices } from '../../../src/db/notices.ts';
import { findRoute } from '../../../src/db/route.ts';
import { sessionSettings } from '../../../src/db/settings.ts';
import { waitUntilReachable } from '../../../src/db/wait-until-reachable.ts';
import { systemClock as clock } from '../../../src/system/clock.ts';
import { createEmptyDatabase, createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { checkLogLine, testLogger } from '../../support/log.ts';
import { startService } from '../../support/service.ts';
import { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';
import { startPgBouncer } from './pgbouncer.ts';

t.test('notifications arrive through session mode', async (t) => {
  const { connectionString, database } = await createTestDatabase(t);
  const through = await startPgBouncer(t, connectionString, 'pool_mode = session');
  const notices = new Notices({ database, connectionString: through, logger: testLogger(), clock });
  t.teardown(() => notices.stop());
  await notices.start();
  let heard = false;
  notices.onWork(() => {
    heard = true;
  });
  await database.query(`select pg_notify('sluice_work', 'by another process')`);
  await t.resolves(eventually('the notification', () => heard));
});

t.test('a service migrates through session mode and works through transaction mode, without a warning', async (t) => {
  const { connectionString } = await createEmptyDatabase(t);
  const { client, lines } = await startService(t, {
    databaseUrl: await startPgBouncer(t, connectionString, 'pool_mode = transaction'),
    env: { SLUICE_DIRECT_URL: await startPgBouncer(t, connectionString, 'pool_mode = session') },
  });
  await client.putUpstream('api', (await useUpstream(t)).url, { retry: {} });
  const { items } = await client.submit('api', [{ idempotency_key: 'one', path: '/charges' }]);
  await eventually('the job to succeed', async () => (await client.job(items[0]!.job_id!)).state === 'succeeded');
  t.same(
    lines.filter(({ level = 0, msg }) => level >= 40 && !/has no API key/.test(msg ?? '')),
    [],
  );
});

t.test('transaction mode is recognised, also if it ignores the settings of the start', async (t) => {
  const { connectionString } = await createEmptyDatabase(t);
  const names = Object.keys(sessionSettings({ statementMs: 0, idleInTransactionMs: 0 }));
  const ignoring = `ignore_startup_parameters = ${names.join()}`;
  for (const more of ['', ignoring, `${ignoring}\nserver_round_robin = 1\nmin_pool_size = 2`]) {
    const through = await startPgBouncer(t, connectionString, `pool_mode = transaction\n${more}`);
    t.equal(await findRoute(through), 'pooler');
    t.equal(await reserveForRun(through), 'pooler');
  }
});

t.test('a slow statement ends although the pooler accepts no more clients', async (t) => {
  const { connectionString } = await createEmptyDatabase(t);
  const database = openDatabase({
    connectionString: await startPgBouncer(t, connectionString, 'pool_mode = transaction\nmax_client_conn = 1'),
    pooled: true,
    max: 1,
    logger: testLogger(),
    limits: { silentMs: 250 },
  });
  t.teardown(() => database.close());
  t.strictSame(await database.query('select 1 as n from pg_sleep(1)'), [{ n: 1 }]);
});

t.test('at max_client_conn, a start waits, and requests share the one connection that is left', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const through = await startPgBouncer(t, connectionString, 'pool_mode = transaction\nmax_client_conn = 1');
  // The check that the pooler is up may still have the connection.
  const other = await eventually('the only connection', async () => {
    const client = new pg.Client(through).on('error', () => undefined);
    await client.connect();
    return client;
  });
  let hasWaited = false;
  const { client, url, stop } = await new Stage(t, { connectionString: through }).add({
    onLine(line) {
      checkLogLine(line);
      if (hasWaited || !/max_client_conn.*waiting for PostgreSQL/.test(line)) return;
      hasWaited = true;
      void other.end();
    },
  });
  t.ok(hasWaited);
  await client.putUpstream('api', (await useUpstream(t)).url, { retry: {} });
  const submitAndList = async (_: unknown, n: number) => {
    const body = JSON.stringify({ items: [{ upstream: 'api', path: '/charges', idempotency_key: `key-${n}` }] });
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    return [(await fetch(`${url}/v1/batches`, post)).status, (await fetch(`${url}/v1/batches`)).status];
  };
  const statuses = (await Promise.all(Array.from({ length: 20 }, submitAndList))).flat();
  t.same(
    statuses.filter((status) => status >= 300),
    [],
  );
  await stop();
});

t.test('a wrong password, user or database ends the start without a wait', async (t) => {
  const { connectionString } = await createEmptyDatabase(t);
  for (const method of ['md5', 'scram-sha-256']) {
    const through = await startPgBouncer(t, connectionString, `auth_type = ${method}`);
    for (const part of ['password', 'username', 'pathname']) {
      const { href } = Object.assign(new URL(through), { [part]: 'wrong' });
      const waited = new AbortController();
      const logger = testLogger('warn', { write: () => waited.abort() });
      const options = { connectionString: href, logger, clock, withinMs: 60_000, signal: waited.signal };
      await t.rejects(waitUntilReachable(options), /authentication failed|does not exist/, `${method}: ${part}`);
    }
  }
});
