/** A busy window that is far from full gives long permits (sql/claim/5-gates/locked-windows.sql). */
import t from 'tap';
import { newWorker, useApiClaims } from '../../../../support/claims.ts';

/** Each job takes a fifth of the limit, and the clock stands still. */
async function setup(t, limit = {}) {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('all', { limit: 10_000, per: 1, upstreams: ['api'], ...limit });
  await store.addJobs({ count: 20, cost: 2_000 });
  const startUs = (await store.clockUs()) + 1_000_000;
  await store.setClock(startUs);
  const permits = async (claims) => {
    const all = [];
    for (let claim = 0; claim < claims; claim++) all.push(...(await store.claim(1)).jobs.map((job) => job.permitMs));
    return all;
  };
  return { store, startUs, permits };
}

t.test('permits are long until the window is half full, and short after it was full', async (t) => {
  const { store, startUs, permits } = await setup(t);
  t.same(await permits(6), [40, 350, 350, 40, 40]);
  await store.setClock(startUs + 5_000_000);
  t.same(await permits(3), [40, 40, 40]);
});

t.test('the window remembers a long permit that outlasts a later one, so that a pause can wait for it', async (t) => {
  const { store, permits } = await setup(t);
  await permits(4);
  t.same(await store.database.query('select permit_ms from sluice.rate_windows'), [{ permit_ms: 350 }]);
});

t.test('a token bucket gives none, because its bound grows with the permit', async (t) => {
  const { permits } = await setup(t, { algorithm: 'token_bucket', burst: 10_000 });
  t.same(await permits(3), [40, 40, 40]);
});

t.test('a call under the bucket of a process has the permit that its window shows', async (t) => {
  const store = await useApiClaims(t);
  await store.putLimit('each', { limit: 10, per: 1, scope: 'process', upstreams: ['api'] });
  await store.addJobs({ count: 11 });
  const { jobs } = await store.claim(32);
  t.same(
    jobs.map(({ permitMs }) => permitMs),
    Array(10).fill(40),
  );
});

t.test('a slow bucket of a process gives long permits, so that handshakes cannot spend all its tokens', async (t) => {
  const permits = [];
  const store = await useApiClaims(t);
  await store.addJobs({ count: 2 });
  for (const per of [3, 3600]) {
    await store.putLimit('each', { limit: 1, per, scope: 'process', upstreams: ['api'] });
    permits.push((await store.claim(1, await newWorker(store.database))).jobs[0]?.permitMs);
  }
  t.same(permits, [750, 5000]);
});
