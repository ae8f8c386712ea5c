/** The claim decides what a lease is for. A receipt and the sweep of dead workers read that step. */
import t from 'tap';
import { reap } from '../../../../../src/engine/worker/maintenance.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { passTime } from '../../../../support/counted-clock.ts';
import { lost, usePackedJobs } from '../../../../support/packed-jobs.ts';

const search = {
  on_unknown: 'hold',
  lookups: [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}' }],
};

/** A job whose first call was lost, and which is due again. */
async function setup(t, upstream, fields = {}) {
  const store = await usePackedJobs(t, upstream);
  await store.add({ idempotency_key: 'a', path: '/orders', body: { ref: 'a' }, ...fields });
  await store.work(lost);
  await passTime(store, 5000);
  return {
    ...store,
    lease: async () => (await store.claim())[0].job.step,
    async calls() {
      const [{ count }] = await store.database.query('select count(*)::int from sluice.attempts');
      return count;
    },
    receipt: () => store.app.app.inject({ method: 'PUT', url: '/v1/receipts/a', payload: {} }),
    async crash() {
      await store.database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
      await reap({ database: store.database, clock: systemClock });
    },
  };
}

for (const end of ['receipt', 'crash']) {
  t.test(`a ${end} records a running call, although the upstream has got a search since`, async (t) => {
    const store = await setup(t, {});
    const step = await store.lease();
    await store.define(search);
    await store[end]();
    t.same([step, await store.calls()], ['call', 2]);
  });

  t.test(`a ${end} records no call for a running search, although the upstream has lost it since`, async (t) => {
    const store = await setup(t, search);
    const step = await store.lease();
    await store.define({ lookups: [] });
    await store[end]();
    t.same([step, await store.calls()], ['lookup', 1]);
  });
}

t.test('a receipt records the running call of a new value, whose old key needs no search', async (t) => {
  const store = await setup(t, { lookups: search.lookups, key_ttl_s: 1 }, { ordering_key: 'a', supersede: true });
  await store.database.query('update sluice.parked_jobs set outcome_unknown = false');
  await store.lease();
  await store.receipt();
  t.equal(await store.calls(), 2);
});
