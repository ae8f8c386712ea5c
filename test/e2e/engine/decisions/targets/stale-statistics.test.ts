/** Claims and settles read accounts and targets by key, also before PostgreSQL has statistics of them. Not a timed test. */
import t from 'tap';
import { throttledFor, useClaims } from '../../../../support/claims.ts';
import { readsOver } from '../../../../support/rows-read.ts';

const accounts = 3_000;
const called = 10;

for (const when of ['before', 'after'] as const) {
  t.test(`with plans from ${when} the accounts came, a throttle reads only its own`, async (t) => {
    const store = await useClaims(t, { fresh: true, max: 1, breaks: 'all' });
    const { database } = store;
    await store.putUpstream('api');
    await store.putLimit('each', { limit: 5, per: 1, by_partition: true, upstreams: ['api'] });
    await database.query('alter table sluice.accounts set (autovacuum_enabled = false)');
    const throttle = async (name: string) => {
      for (let nth = 1; nth <= called; nth += 1) await store.addJobs({ count: 1, partitionKey: `${name}-${nth}` });
      return readsOver(store, accounts / 2, async () => {
        const jobs = await store.claimAll(called);
        t.equal(jobs.length, called);
        await store.settle(jobs, throttledFor(3_600_000));
      });
    };
    if (when === 'before') {
      await database.query('vacuum (analyze) sluice.accounts');
      await throttle('early');
    }
    await database.query(
      `insert into sluice.accounts (upstream, partition_key, base_url)
       select 'api', 'shop-' || n, 'https://shop-' || n || '.example.com' from generate_series(1, $1::int) n`,
      [accounts],
    );
    t.strictSame(await throttle('shop'), {});
  });
}
