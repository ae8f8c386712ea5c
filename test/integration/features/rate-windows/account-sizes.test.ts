/** The size that an account gives a limit applies in claims and in all that reports on its window. The simulation checks the bounds. */
import t, { type Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { createTestApp } from '../../../support/app.ts';
import { neverLeft, useClaims } from '../../../support/claims.ts';
import { containing, strictly } from '../../../support/patterns.ts';

async function setup(t: Test, limit: object) {
  const store = await useClaims(t);
  for (const name of ['api', 'other']) await store.putUpstream(name);
  await store.putLimit('each', { limit: 3, per: 3600, by_partition: true, upstreams: ['api', 'other'], ...limit });
  const { app } = await createTestApp(t, store.database);
  return {
    ...store,
    app,
    size: (key: string, size: object, upstream = 'api') =>
      store.database.query('insert into sluice.accounts (upstream, partition_key, limits) values ($1, $2, $3)', [
        upstream,
        key,
        { each: size },
      ]),
    /** How many of ten new jobs start. */
    async starts(partitionKey: string) {
      await store.addJobs({ count: 10, partitionKey });
      return (await store.claimAll(32)).length;
    },
    read: async (path: string) => (await app.inject(`/admin/rate-windows/each${path}`)).json(),
  };
}

t.test('an account has its own size, the smaller of two upstreams, and 0 pauses only it', async (t) => {
  const { size, starts, read, putLimit, app, database } = await setup(t, {});
  await size('large', { limit: 7 });
  await size('twice', { limit: 6 });
  await size('twice', { limit: 5 }, 'other');
  await size('off', { limit: 0 });
  t.same([await starts('large'), await starts('twice'), await starts('off'), await starts('plain')], [7, 5, 0, 3]);
  t.match(await read('?partition_key=large'), strictly({ capacity: 7, used: 7, state: 'exhausted' }));
  t.match(await read('?partition_key=off'), strictly({ capacity: 0, state: 'paused' }));
  const [job] = await database.query<{ id: string }>(
    `select id from sluice.jobs where partition_key = 'large' order by seq desc`,
  );
  t.match(
    (await app.inject(`/v1/jobs/${job!.id}/explain`)).json().waiting_on,
    strictly([{ detail: containing('(7 per 3600 s) has 0 left') }]),
  );

  await size('late', { limit: 7 });
  await putLimit('each', { limit: 0, per: 3600, by_partition: true, upstreams: ['api', 'other'] });
  t.equal(await starts('late'), 0, 'a limit of 0 pauses all accounts');
});

t.test('a limit without a size limits only accounts that have one, also after a failover', async (t) => {
  const { size, starts, database } = await setup(t, { limit: null, max_in_flight: 20 });
  await size('sized', { limit: 2 });
  t.same([await starts('sized'), await starts('plain')], [2, 10]);
  t.match(await database.query(`select * from ${fn}.window_levels(now())`), strictly([{ capacity: 2, remaining: 0 }]));
  await database.query(`select ${fn}.close_all_limits(${fn}.clock_us())`);
  t.same(await database.query('select name, reason from sluice.targets'), [{ name: 'each', reason: 'failover' }]);
});

t.test("a bucket has the limit's burst unless the account has one, also after a refund and a reset", async (t) => {
  const { size, starts, read, app, addJobs, claimAll, settle } = await setup(t, {
    algorithm: 'token_bucket',
    burst: 2,
  });
  await size('rate', { limit: 9 });
  await size('burst', { burst: 8 });
  t.equal(await starts('rate'), 2);
  await addJobs({ count: 2, partitionKey: 'burst' });
  await settle((await claimAll(32)).slice(1), neverLeft);
  t.ok((await read('?partition_key=burst')).remaining >= 6);
  await app.inject({ method: 'POST', url: '/admin/rate-windows/each/reset', payload: {} });
  t.match(await read('?partition_key=burst'), strictly({ capacity: 8, remaining: 8 }));
});

t.test('the audit reports the account that came nearest to its own size', async (t) => {
  const { size, read, addJobs, claimAll, settle } = await setup(t, {});
  await size('large', { limit: 100 });
  await size('small', { limit: 2 });
  await addJobs({ count: 9, partitionKey: 'large' });
  await addJobs({ count: 2, partitionKey: 'small' });
  await settle(await claimAll(32));
  t.match(await read('/audit'), strictly({ partition_key: 'small', max_starts: 2, bound: 2 }));
  t.match(await read('/audit?partition_key=large'), strictly({ max_starts: 9, bound: 100 }));
});

t.test('the ETA follows the size of the account', async (t) => {
  const { size, app } = await setup(t, {});
  await size('large', { limit: 10 });
  const hoursFor = async (partition_key: string) => {
    const items = Array.from({ length: 15 }, (_, nth) => ({ idempotency_key: `k${nth}` }));
    const payload = { defaults: { upstream: 'api', path: '/', partition_key }, items };
    const { eta, created_at } = (await app.inject({ method: 'POST', url: '/v1/batches?dry_run=true', payload })).json();
    return Math.round((Date.parse(eta.at) - Date.parse(created_at)) / 3_600_000);
  };
  t.same([await hoursFor('large'), await hoursFor('plain')], [1, 4]);
});
