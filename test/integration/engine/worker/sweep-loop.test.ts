/** One sweep deletes all idle rows, however many there are, and the rounds of maintenance go on meanwhile. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { maintain } from '../../../../src/engine/worker/maintenance.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import type { Logger } from '../../../../src/system/logger.ts';
import { useClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { testLogger } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { chores, Gate } from '../../../support/worker.ts';

/** Starts maintenance with a clock that skips short pauses and the pause before the first sweep. No second sweep begins. */
function startMaintenance(t: Test, options: Pick<Parameters<typeof maintain>[0], 'database' | 'chores'>) {
  const sweeps: object[] = [];
  const debug = (fields: object, line: string) => line === 'swept' && sweeps.push(fields);
  const logger = Object.assign(testLogger(), { debug }) as Logger;
  const clock: Clock = {
    ...systemClock,
    sleep: (ms, signal) => systemClock.sleep(sweeps.length === 0 ? 10 : ms, signal),
  };
  const stopping = new AbortController();
  const running = maintain({ ...options, clock, logger }, stopping.signal);
  t.teardown(() => {
    stopping.abort();
    return running;
  });
  return sweeps;
}

t.test('one sweep deletes thousands of idle lanes and windows behind more than a step of lanes in use', async (t) => {
  const store = await useClaims(t);
  const { database } = store;
  await store.putUpstream('api');
  await store.putLimit('each', { limit: 5, per: 1, by_partition: true, upstreams: ['api'] });
  await store.addJobs({ count: 1, partitionKey: 'first' });
  await store.settle(await store.claimAll(1));
  await database.query(
    `insert into sluice.lanes (group_id, tenant, partition_key, opens_at, closed_by, emptied_at)
     select l.group_id, l.tenant, 'key-' || n, 'infinity', 'empty', now() + case when n > 1100 then interval '-2 minutes' else '1 hour' end
       from sluice.lanes l, generate_series(1, 3600) n order by n`,
  );
  await database.query(
    `insert into sluice.rate_windows select (jsonb_populate_record(w, jsonb_build_object('partition_key', 'key-' || n))).*
       from sluice.rate_windows w, generate_series(1, 2500) n`,
  );
  await database.query(
    `insert into sluice.stops (lane_id, state, job_id, status, at)
     select max(id), 'asking', gen_random_uuid(), 401, now() from sluice.lanes`,
  );
  await eventually('the windows to be empty', async () => {
    const counting = await database.query(
      `select from sluice.rate_windows x join sluice.rate_limits r on r.name = x.limit_name
        where (${fn}.window_roll(x, r, ${fn}.clock_us())).used > 0 limit 1`,
    );
    return counting.length === 0;
  });
  const sweeps = startMaintenance(t, { database, chores });
  await eventually('a sweep', () => sweeps.length > 0);
  t.match(sweeps[0], strictly({ lanes: 2500, windows: 2501, stops: 1 }));
  t.same(await database.query('select count(*) from sluice.lanes'), [{ count: 1101 }]);
});

t.test("a dead worker's job is taken back while a sweep goes on", async (t) => {
  const store = await useClaims(t);
  const { database } = store;
  await store.putUpstream('api');
  await store.addJobs({ count: 1 });
  await store.claim(1);
  const gate = new Gate();
  startMaintenance(t, { database, chores: { ...chores, closeSilentStreams: () => gate.pass().then(() => 0) } });
  try {
    await eventually('a sweep', () => gate.waiting > 0);
    await database.query(`update sluice.workers set lease_expires_at = clock_timestamp() - interval '1 second'`);
    const isBack = async () => (await database.query('select from sluice.running_jobs')).length === 0;
    await t.resolves(eventually('the job to be taken back', isBack));
  } finally {
    gate.open();
  }
});
