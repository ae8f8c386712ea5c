/**
 * Several indexes of the lanes begin with the group. Without statistics, the planner prefers the smallest of them and a sort, and a
 * session keeps that plan. Each intake or claim would then read all lanes of its group. Not a timed test.
 */
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { selectPlan } from '../../../../../src/db/plans.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { useClaims } from '../../../../support/claims.ts';
import { readsOver } from '../../../../support/rows-read.ts';

const lookupsByIndex = {
  lanes_open: [
    `front_time(g.id, 'default')`,
    `back_time(g.id, 'default')`,
    `front_lanes(g.id, '{default}')`,
    'open_tenants(g)',
    'first_open_lane(g.id)',
  ],
  lanes_closed_turn: [`back_time(g.id, 'default')`],
  lanes_closed_until: ['next_lane_opens(g.id)', 'spaced_lanes(g.id)', 'open_due_lanes(g.id, now())'],
};

for (const [index, lookups] of Object.entries(lookupsByIndex)) {
  t.test(`plans from a time when ${index} was the largest index read few lanes`, async (t) => {
    const store = await useClaims(t, { fresh: true, max: 1, breaks: 'all' });
    const { database } = store;
    await store.putUpstream('api');
    await store.addJobs({ count: 1 });
    await database.query('alter table sluice.lanes set (autovacuum_enabled = false)');
    const addLanes = (from, to) =>
      database.query(
        `insert into sluice.lanes (group_id, tenant, partition_key, opens_at, closed_by, virtual_time)
         select g.id, 'default', n, now() + n * interval '1 hour', case when n % 2 = 0 then 'cooldown' end, n
           from sluice.lane_groups g, generate_series($1::int, $2::int) n where g.upstream = 'api'`,
        [from, to],
      );
    const lookUp = (call) =>
      inTransaction(database, async (client) => {
        await client.query(selectPlan('lookups', 'generic', 'no_bitmaps'));
        await client.query(`select ${fn}.${call} from sluice.lane_groups g where g.upstream = 'api'`);
      });

    await addLanes(1, 150);
    // As dead entries would.
    await database.query(`alter index sluice.${index} set (fillfactor = 10)`);
    await database.query(`reindex index sluice.${index}`);
    for (const call of lookups) await lookUp(call);
    await addLanes(151, 3_000);
    for (const call of lookups) t.strictSame(await readsOver(store, 100, () => lookUp(call)), {}, call);
  });
}
