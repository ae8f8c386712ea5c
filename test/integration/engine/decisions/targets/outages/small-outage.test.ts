/** With `retry.for_s`, new jobs pass an outage of a few records. The other gates of their lane still work. */
import t from 'tap';
import { fn } from '../../../../../../src/db/functions.ts';
import { claimJobs } from '../../../../../../src/engine/io/claim/claim-jobs.ts';
import { passTime } from '../../../../../support/counted-clock.ts';
import { element, elements, response, usePackedJobs } from '../../../../../support/packed-jobs.ts';

async function setup(t, upstream = {}) {
  const store = await usePackedJobs(t, { retry: { for_s: 86_400, max_attempts: 2 }, ...upstream });
  await store.putLimit('quota', { limit: 100, per: 3600, upstreams: ['api'] });
  await store.add(...elements('ab', { method: 'PUT' }));
  for (let round = 0; round < 6; round++) {
    await passTime(store, 10_000);
    await store.work(response(502));
  }
  return store;
}

t.test('without idempotency keys, a batch risks only three jobs', async (t) => {
  const { add, work, states } = await setup(t, { idempotency_header: null });
  await add(...elements('cde12345'));
  await work(response(502));
  t.equal((await states()).held, 'cde');
});

t.test('a new job that waits for room is no stall', async (t) => {
  const store = await setup(t);
  await store.add(element('c', { cost: 99 }));
  t.same(await store.names(), []);
  t.same(await store.database.query(`select ${fn}.sweep_stalls(0, 0, 100) -> 'stalls' as stalls`), [{ stalls: 0 }]);
});

t.test('a new job that a stop excludes leaves the try to an older one', async (t) => {
  const store = await setup(t);
  const record = { method: 'PUT', ordering_key: 'order', supersede: true };
  await store.add(element('c', record));
  t.same(await store.names(response(401)), ['c']);
  await store.add(element('d', record));
  await passTime(store, 100_000);
  const { jobs } = await claimJobs(store.database, { workerId: store.workerId, slots: 5 });
  t.match(jobs.map((job) => job.idempotencyKey).join(), /^[ab]$/);
});
