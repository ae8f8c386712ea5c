/** Which tables a claim touches, by PostgreSQL's statistics. */
import t from 'tap';
import { useClaims } from '../../../../support/claims.ts';
import { flushStatistics } from '../../../../support/flush-statistics.ts';

t.test('without a rate limit a claim does no window work', async (t) => {
  const store = await useClaims(t, { fresh: true, max: 1 });
  await store.putUpstream('api');
  await store.putUpstream('limited');
  await store.putLimit('other', { limit: 5, per: 1, upstreams: ['limited'] });
  await store.addJobs({ count: 50 });
  const scans = async () => {
    await flushStatistics(store.database);
    const [row] = await store.database.query<{ touched: number }>(
      `select (coalesce(sum(seq_scan), 0) + coalesce(sum(idx_scan), 0) + coalesce(sum(n_tup_ins), 0) + coalesce(sum(n_tup_upd), 0))::int as touched
         from pg_stat_user_tables where relname in ('rate_windows', 'rate_limits')`,
    );
    return row!.touched;
  };
  const before = await scans();
  t.equal((await store.claim(20)).jobs.length, 20);
  t.equal(await scans(), before);
  await store.addJobs({ count: 1, upstream: 'limited' });
  await store.claim(50);
  t.ok((await scans()) > before, 'control: with a limit it is touched');
});
