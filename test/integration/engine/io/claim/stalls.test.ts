/** Jobs that could start do start: after a change, behind a job that cannot, and beside cheaper jobs. */
import t from 'tap';
import { cancelJobs } from '../../../../../src/engine/io/jobs/cancel-jobs.ts';
import { jobIds, throttledFor } from '../../../../support/claims.ts';
import { countOf, useSteppedClaims } from '../../../../support/stepped-claims.ts';

const upstreams = ['api'];

t.test('calls go on within one period after an idle limit has become a token bucket', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putLimit('limit', { limit: 6, per: 2, upstreams });
  await store.addJobs({ count: 12 });
  t.equal((await store.run(3)).length, 12);
  await store.wait(5);
  await store.putLimit('limit', { limit: 6, per: 2, algorithm: 'token_bucket', upstreams });
  await store.addJobs({ count: 3 });
  t.equal((await store.run(2)).length, 3);
});

t.test('a job under two fixed windows starts, although other jobs fill them out of phase', async (t) => {
  const store = await useSteppedClaims(t);
  for (const queue of ['a', 'b', 'both']) await store.putQueue(queue, {});
  for (const name of ['a', 'b']) {
    await store.putLimit(name, { limit: 4, per: 2, algorithm: 'fixed_window', queues: [name, 'both'] });
  }
  for (const queue of ['a', 'b']) {
    await store.addJobs({ count: 100, queue });
    t.equal(countOf(await store.run(queue === 'a' ? 1 : 0.5), { queue }), 4);
  }
  await store.addJobs({ count: 1, queue: 'both' });
  t.equal(countOf(await store.run(6), { queue: 'both' }), 1, 'within three periods');
});

t.test('a job of cost 3 starts under the bucket of an account that another tenant drains by ones', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putLimit('account', { limit: 10, per: 2, algorithm: 'token_bucket', by_partition: true, upstreams });
  await store.addJobs({ count: 200, tenant: 'cheap', partitionKey: 'account' });
  await store.run(1, 0.1);
  await store.addJobs({ count: 1, tenant: 'dear', partitionKey: 'account', cost: 3 });
  t.equal(countOf(await store.run(2, 0.1), { tenant: 'dear' }), 1, 'within one period');
});

for (const [where, lane] of Object.entries({ 'its lane': {}, 'another lane': { partitionKey: 'other' } })) {
  t.test(`the room that was saved for a cancelled job goes to the jobs of ${where}`, async (t) => {
    const store = await useSteppedClaims(t);
    await store.putLimit('tokens', { limit: 1_000, per: 3_600, upstreams });
    await store.addJobs({ count: 1, costs: { tokens: 500 } });
    await store.addJobs({ count: 1, costs: { tokens: 900 } });
    t.equal((await store.run(1)).length, 1);
    await store.addJobs({ count: 5, costs: { tokens: 10 }, ...lane });
    const before = await store.run(1);
    await cancelJobs(store.database, (await jobIds(store)).slice(1, 2));
    t.equal(before.length + (await store.run(1)).length, 5);
  });
}

for (const field of ['cost', 'costs']) {
  t.test(`a cheap job with a higher priority passes one whose ${field} must wait for the window`, async (t) => {
    const store = await useSteppedClaims(t);
    const costing = (cost: number) => (field === 'cost' ? { cost } : { costs: { tokens: cost } });
    await store.putLimit('tokens', { limit: 1_000, per: 3_600, upstreams });
    await store.addJobs({ count: 2, ...costing(600) });
    t.equal((await store.run(1)).length, 1);
    await store.addJobs({ count: 1, priority: 100, ...costing(10) });
    t.same(
      (await store.run(1)).map((job) => job.jobId),
      (await jobIds(store)).slice(2),
    );
  });
}

t.test('under a limit by partition, a throttled job without a key closes only the jobs without a key', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putLimit('account', { limit: 100, per: 1, by_partition: true, upstreams });
  await store.addJobs({ count: 3 });
  await store.settle((await store.claim(1)).jobs, throttledFor(60_000));
  for (const partitionKey of ['a', 'b']) await store.addJobs({ count: 3, partitionKey });
  t.same((await store.run(1)).map((job) => job.partitionKey).sort(), ['a', 'a', 'a', 'b', 'b', 'b']);
  await store.wait(59);
  t.equal(countOf(await store.run(1), { partitionKey: null }), 3, 'they follow after the cooldown');
});
