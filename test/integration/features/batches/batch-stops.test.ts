import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { inTransaction } from '../../../../src/db/transaction.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { stopLaneOf } from '../../../support/stops.ts';

t.test(
  'the stopped lanes of a batch are found by its jobs and by the lanes, as a look at each job finds them',
  async (t) => {
    const { post, database } = await useIntake(t, { breaks: 'all' });
    // Batches that lie in one another, as streams do, each with jobs in half of the lanes, at several priorities.
    const batches: string[] = [];
    for (let batch = 0; batch < 4; batch += 1) {
      const items = Array.from({ length: 60 }, (_, n) => ({
        idempotency_key: `${batch}-${n}`,
        partition_key: `p${2 * (n % 8) + (batch % 2)}`,
        priority: n % 3,
        run_at: n % 5 === 0 ? '2099-01-01T00:00:00Z' : null,
      }));
      batches.push((await post({ defaults, items })).body.batch_id);
    }
    await database.query(
      `update sluice.jobs j set item_index = -1, batch_id = ($1::uuid[])[1 + n.n / 10 % 2 + 2 * (n.n % 2)]
       from (select id, row_number() over (order by seq) as n from sluice.jobs) n where n.id = j.id`,
      [batches],
    );
    // Most of the work is done, so that some lanes have none of a batch left.
    await database.query('delete from sluice.ready_jobs where hashtext(seq::text) % 5 <> 0');
    await database.query('delete from sluice.parked_jobs where hashtext(seq::text) % 3 <> 0');
    const lanes = await database.query<{ id: string }>(
      `select (array_agg(id))[1] as id from sluice.jobs where partition_key < 'p4' group by lane_id`,
    );
    for (const { id } of lanes) await stopLaneOf(database, { jobId: id });
    const found: number[] = [];
    for (const batchId of batches) {
      const truth = await database.query(
        `select distinct j.lane_id from sluice.jobs j join sluice.stops s on s.lane_id = j.lane_id
        where j.batch_id = $1 and (exists (select 1 from sluice.ready_jobs r where r.job_id = j.id)
                                   or exists (select 1 from sluice.parked_jobs p where p.job_id = j.id)) order by 1`,
        [batchId],
      );
      found.push(truth.length);
      // From 20,000 jobs on a batch is not looked through.
      for (const accepted of [100, 20_000]) {
        await inTransaction(database, async (client) => {
          await client.query('update sluice.batches set accepted = $2 where id = $1', [batchId, accepted]);
          const rows = await client.query(`select lane_id from ${fn}.batch_stops($1) order by 1`, [batchId]);
          t.same(rows, truth, `${accepted} jobs`);
        });
      }
    }
    t.ok(Math.max(...found) > 0 && Math.min(...found) < lanes.length, `some, not all: ${found} of ${lanes.length}`);
  },
);
