/** A rate limit with the scope `process`: each worker keeps its own, and no rate window is touched. */
import t from 'tap';
import { readUpstreamObstacles } from '../../../../src/engine/io/reports/read-obstacles.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { useClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { flushStatistics } from '../../../support/flush-statistics.ts';
import { strictly } from '../../../support/patterns.ts';
import { useUpstream } from '../../../support/upstream.ts';
import { startWorker } from '../../../support/worker.ts';

t.test('two workers make twice the calls of the limit, without a rate window, and follow its changes', async (t) => {
  const upstream = await useUpstream(t);
  const store = await useClaims(t, { fresh: true });
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  const limit = { limit: 5, per: 1, scope: 'process', upstreams: ['api'] };
  await store.putLimit('each', { ...limit, limit: 0 });
  await store.addJobs({ count: 30 });
  const options = { connectionString: store.connectionString, concurrency: 32, leaseSeconds: 3 };
  const workers = [await startWorker(t, options), await startWorker(t, options)];
  const shown = await eventually('the buckets to be shown', async () => {
    const rows = await store.database.query<{ buckets: { name: string }[] }>('select buckets from sluice.workers');
    const known = rows.filter(({ buckets }) => buckets?.length === 1);
    return known.length === workers.length && known;
  });
  t.match(shown[0]!.buckets, strictly([{ name: 'each', limit: 0, tokens: 0 }]));
  t.equal(upstream.log.requests.length, 0);

  const raisedMs = systemClock.monotonicMs();
  await store.putLimit('each', limit);
  const looks = async () => {
    await flushStatistics(store.database);
    const [row] = await store.database.query<{ looks: number }>(
      `select (seq_scan + coalesce(idx_scan, 0) + n_tup_ins)::int as looks from pg_stat_user_tables where relname = 'rate_windows'`,
    );
    return row!.looks;
  };
  const before = await looks();
  for (const worker of workers) worker.wake();
  await eventually('all calls', () => upstream.log.requests.length >= 30);
  t.equal(await looks(), before);
  // Counted from the change of the limit: a busy machine can push calls together, but cannot make one early.
  const early = upstream.log.requests.filter(
    ({ number, arrivedMs }) => number > 2 * (5 + (5 * (arrivedMs - raisedMs)) / 1000),
  );
  t.same(early, [], 'at most 2 x (burst + what has flowed in)');
});

t.test('a worker reports an empty bucket before its next renewal is due', async (t) => {
  const upstream = await useUpstream(t);
  const store = await useClaims(t);
  await store.database.query('delete from sluice.workers');
  await store.putUpstream('api', { base_url: upstream.url, allow_private_addresses: true });
  await store.putLimit('each', { limit: 2, per: 3600, scope: 'process', upstreams: ['api'] });
  await store.addJobs({ count: 3 });
  await startWorker(t, { connectionString: store.connectionString, concurrency: 32, leaseSeconds: 600 });
  const obstacle = await eventually('the limit to be named', async () =>
    (await readUpstreamObstacles(store.database, ['api'])).obstacles.find(({ is }) => is === 'process_limit'),
  );
  t.equal(obstacle.name, 'each');
});
