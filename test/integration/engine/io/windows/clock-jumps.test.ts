/** What a jump of the database's clock can do to a rate limit. */
import t from 'tap';
import { useClaims } from '../../../../support/claims.ts';

const hourUs = 3_600_000_000;

t.test('a jump of the clock forward admits at most N more calls, and a jump back none', async (t) => {
  const store = await useClaims(t, { max: 1 });
  const algorithms = ['fixed_window', 'sliding_window', 'token_bucket'];
  for (const algorithm of algorithms) {
    await store.putUpstream(algorithm);
    await store.putLimit(algorithm, {
      limit: 3,
      per: 60,
      algorithm,
      burst: algorithm === 'token_bucket' ? 3 : 0,
      upstreams: [algorithm],
    });
    await store.addJobs({ count: 12, upstream: algorithm });
  }
  const startUs = (await store.clockUs()) + 1_000_000;
  const admittedAt = async (us: number) => {
    await store.setClock(us);
    const jobs = await store.claimAll(50);
    await store.settle(jobs);
    return algorithms.map((name) => jobs.filter(({ upstream }) => upstream === name).length);
  };
  t.same(await admittedAt(startUs), [3, 3, 3]);
  t.same(await admittedAt(startUs - hourUs), [0, 0, 0], 'back');
  t.same(await admittedAt(startUs + 1_000_000), [0, 0, 0], 'the count is still there');
  t.same(await admittedAt(startUs + hourUs / 6), [3, 3, 3], 'ten periods forward');
});
