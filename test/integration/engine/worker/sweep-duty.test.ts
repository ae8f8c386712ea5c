/** One sweep deletes all idle rows, however many there are. */

import t from 'tap';
import { sweepDuty } from '../../../../src/engine/worker/sweep-duty.ts';
import type { Logger } from '../../../../src/system/logger.ts';
import { useApiClaims } from '../../../support/claims.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { testLogger } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { SteppedClock } from '../../../support/stepped-clock.ts';

t.test('one sweep deletes thousands of idle lanes and windows behind more than a step of lanes in use', async (t) => {
  const store = await useApiClaims(t);
  const { database } = store;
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
  await passTime(store, 2_000);
  const sweeps: object[] = [];
  const logger = Object.assign(testLogger(), { debug: (fields: object) => sweeps.push(fields) }) as Logger;
  await sweepDuty({ database, clock: new SteppedClock(), logger }).run(new AbortController().signal);
  t.match(sweeps[0], strictly({ lanes: 2500, windows: 2501, stops: 1 }));
  t.same(await database.query('select count(*) from sluice.lanes'), [{ count: 1101 }]);
});
