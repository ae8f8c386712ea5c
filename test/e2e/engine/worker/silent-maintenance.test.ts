/** Maintenance whose connection falls silent: jobs of dead workers do not wait for the usual limit of a statement. */

import t from 'tap';
import { openDatabase } from '../../../../src/db/database.ts';
import { DutyLoop } from '../../../../src/engine/io/duties/duty-loop.ts';
import { maintenanceDuties } from '../../../../src/engine/worker/maintenance.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { useClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { testLogger } from '../../../support/log.ts';
import { startTcpProxy } from '../../../support/tcp-proxy.ts';

/** Less than the 35 s that a statement may take. */
const withinMs = 25_000;

t.test("a dead worker's job is taken back within seconds, though the connection fell silent", async (t) => {
  const store = await useClaims(t);
  await store.putUpstream('api');
  const proxy = await startTcpProxy(t, store.connectionString);
  const database = openDatabase({
    connectionString: proxy.connectionString,
    max: 1,
    logger: testLogger(),
    applicationName: 'maintenance',
  });
  t.teardown(() => database.close());
  const stopping = new AbortController();
  const options = { database, clock: systemClock, logger: testLogger() };
  const maintenance = new DutyLoop(options).keep(maintenanceDuties(options), stopping.signal);
  t.teardown(() => {
    stopping.abort();
    return maintenance;
  });
  const backends = () =>
    store.database.query(
      `select 1 from pg_stat_activity where datname = current_database() and application_name = 'maintenance'`,
    );
  await eventually('it to be at work', async () => (await backends()).length === 1);
  await store.addJobs({ count: 1 });
  await store.claim(1);
  t.equal(proxy.forget('maintenance'), 1);
  const silentMs = systemClock.monotonicMs();
  await store.database.query(`update sluice.workers set lease_expires_at = clock_timestamp() - interval '1 second'`);
  await eventually(
    'the job to be taken back',
    async () => (await store.database.query('select 1 from sluice.running_jobs')).length === 0,
    withinMs,
  );
  t.comment(`taken back ${Math.round(systemClock.monotonicMs() - silentMs)} ms after the silence began`);
});
