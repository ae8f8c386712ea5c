/** A settle meets a claim that finds the next job blocked by the running one. The clock stands still, so no recheck helps. */
import pg from 'pg';
import t from 'tap';
import type { Database } from '../../../../../src/db/database.ts';
import { settleJobs } from '../../../../../src/engine/io/settle/settle-jobs.ts';
import { settleRow, useApiClaims, useClaims } from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';

const nowUs = Date.parse('2050-01-01T00:00:00Z') * 1_000;

t.test('a settle opens what a claim in progress is closing', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.setClock(nowUs);
  await store.putQueue('fifo', { ordering: 'fifo' });
  const client = new pg.Client(store.connectionString);
  await client.connect();
  const query = async (text: string, values?: unknown[]) => (await client.query(text, values)).rows;
  const otherSession = { ...store.database, query } as Database;
  const { database } = store;
  const blocked = 'select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid))';
  try {
    await query(`select set_config('sluice.now_us', $1, false)`, [nowUs]);
    for (const [upstream, queue, limit] of [
      ['in-order', 'fifo', null],
      ['in-flight', 'default', { max_in_flight: 1 }],
      ['by-account', 'default', { max_in_flight: 1, by_partition: true }],
    ] as const) {
      await store.putUpstream(upstream);
      if (limit) await store.putLimit(upstream, { limit: null, ...limit, upstreams: [upstream] });
      const job = { count: 1, upstream, queue, partitionKey: 'a' };
      await store.addJobs(job);
      const running = await store.claimAll(32);
      // The new job opens the lane and its group, so the settle sees nothing closed.
      await store.addJobs(job);

      await database.query('begin');
      const during = await store.claim(32);
      let isSettled = false;
      const settling = settleJobs(otherSession, store.workerId, [settleRow(running[0]!)]).finally(() => {
        isSettled = true;
      });
      await eventually(
        'the settle waits or ends',
        async () => isSettled || (await database.query(blocked)).length !== 0,
      );
      await database.query('commit');
      await settling;

      const after = await store.claimAll(32);
      t.same([running.length, during.jobs.length, after.length], [1, 0, 1], upstream);
      await store.settle(after);
    }
  } finally {
    await client.end();
  }
});

t.test("a FIFO lane's time of a call follows each longer call, and only a much shorter one", async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putQueue('fifo', { ordering: 'fifo' });
  await store.addJobs({ count: 4, queue: 'fifo' });
  let us = nowUs;
  await store.setClock(us);
  const estimates: number[] = [];
  for (const ms of [1_000, 1_020, 980, 500]) {
    const jobs = await store.claimAll(32);
    us += ms * 1_000;
    await store.setClock(us);
    await store.settle(jobs);
    const [lane] = await store.database.query<{ ms: number }>('select (call_s * 1000)::int as ms from sluice.lanes');
    estimates.push(lane!.ms);
  }
  t.same(estimates, [1_000, 1_020, 1_020, 500]);
});
