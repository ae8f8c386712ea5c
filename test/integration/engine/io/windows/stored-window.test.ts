/** The row of a rate window, which each claim rewrites (sql/windows/stored-window.sql). */
// cspell:ignore indexrelname
import pg from 'pg';
import t, { type Test } from 'tap';
import { neverLeft, newWorker, useApiClaims, waitsForALock } from '../../../../support/claims.ts';
import { flushStatistics } from '../../../../support/flush-statistics.ts';

/** One call of the hour's 40 is running. */
async function setup(t: Test, connections: number) {
  const store = await useApiClaims(t, { max: connections });
  await store.putLimit('hourly', { limit: 40, per: 3600, algorithm: 'fixed_window', upstreams: ['api'] });
  await store.addJobs({ count: 60 });
  const { jobs: running } = await store.claim(1);
  const other = new pg.Client(store.connectionString);
  await other.connect();
  t.teardown(() => other.end());
  const counts = async () => {
    const rows = await store.database.query<{ used: number }>('select used::int from sluice.rate_windows');
    return rows.map(({ used }) => used);
  };
  return { store, running, other, counts };
}

for (const [done, statement, used] of [
  ['locked', 'select from sluice.rate_windows for no key update', 1],
  ['changed', 'update sluice.rate_windows set used = used + 30', 31],
] as const) {
  t.test(`a claim does not take a window for missing that another session has ${done}`, async (t) => {
    const { store, other, counts } = await setup(t, 2);
    await other.query(`begin; ${statement}`);
    const { jobs, busy } = await store.claim(32);
    t.same({ jobs, busy }, { jobs: [], busy: true });
    await other.query('commit');
    t.equal((await store.claimAll(32)).length, 40 - used);
    t.same(await counts(), [40]);
  });

  t.test(`a settle waits for a window that another session has ${done}, and gives its permit back`, async (t) => {
    const { store, running, other, counts } = await setup(t, 2);
    await other.query(`begin; ${statement}`);
    const settled = store.settle(running, neverLeft);
    await waitsForALock(store);
    await other.query('commit');
    await settled;
    t.same(await counts(), [used - 1]);
  });
}

t.test('two workers that claim at the same time get exactly the limit, from one row', async (t) => {
  const { store, counts } = await setup(t, 2);
  const claimAll = async (workerId: string) => {
    let calls = 0;
    for (;;) {
      const { jobs, busy } = await store.claim(1, workerId);
      if (jobs.length === 0 && !busy) return calls;
      calls += jobs.length;
    }
  };
  const [one, two] = await Promise.all([claimAll(store.workerId), claimAll(await newWorker(store.database))]);
  t.equal(one + two, 39);
  t.same(await counts(), [40]);
});

t.test('beside an open snapshot, a claim and a settle do not read the old versions of the row', async (t) => {
  const { store, other } = await setup(t, 1);
  await other.query('begin isolation level repeatable read; select from sluice.queues');
  await store.database.query(
    'do $$ begin for i in 1 .. 1000 loop update sluice.rate_windows set ring = array_fill(0, array[150]); end loop; end $$',
  );
  const entriesRead = async () => {
    await flushStatistics(store.database);
    const [row] = await store.database.query<{ entries: number }>(
      `select idx_tup_read::int as entries from pg_stat_user_indexes where indexrelname = 'rate_windows_name'`,
    );
    return row!.entries;
  };
  const before = await entriesRead();
  await store.settle((await store.claim(1)).jobs, neverLeft);
  const entries = (await entriesRead()) - before;
  t.ok(entries > 0 && entries < 30, `${entries} entries`);
});
