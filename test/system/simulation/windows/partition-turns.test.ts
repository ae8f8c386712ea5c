/** Turns in the window of one partition, over many periods. */
import t from 'tap';
import { useClaims } from '../../../support/claims.ts';

const second = 1_000_000;

t.test('whoever shares the window of a partition has turns in it: tenants, and queues', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api');
  await store.putQueue('first', {});
  await store.putQueue('second', {});
  await store.putLimit('account', { limit: 4, per: 1, by_partition: true, upstreams: ['api'] });
  // Each could use its window up alone.
  for (const tenant of ['one', 'two', 'three']) await store.addJobs({ count: 130, partitionKey: 'tenants', tenant });
  for (const queue of ['first', 'second']) await store.addJobs({ count: 130, partitionKey: 'queues', queue });
  const taken = { one: 0, two: 0, three: 0, first: 0, second: 0 };
  let now = await store.clockUs();
  const windows = 30;
  for (let window = 0; window < windows; window += 1) {
    await store.setClock(now);
    for (const { tenant, queue, partitionKey } of await store.claimAll(64)) {
      taken[(partitionKey === 'tenants' ? tenant : queue) as keyof typeof taken] += 1;
    }
    now += 1.2 * second;
  }
  t.equal(taken.one + taken.two + taken.three, 4 * windows);
  t.equal(taken.first + taken.second, 4 * windows);
  // Who had a window is behind the others in the next; among these it is chance.
  t.ok(Math.min(...Object.values(taken)) >= 8, JSON.stringify(taken));
});

t.test('and with one slot, and more lanes than a claim looks at, none is left out', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api');
  await store.putQueue('second', {});
  await store.putLimit('account', { limit: 1, per: 1, by_partition: true, upstreams: ['api'] });
  const many = Array.from({ length: 10 }, (_, i) => `many${i}`);
  for (const tenant of many) await store.addJobs({ count: 60, partitionKey: 'many', tenant });
  // Three lanes of one group and one of another.
  const few = ['few0', 'few1', 'few2', 'few3'];
  for (const tenant of few) {
    await store.addJobs({ count: 60, partitionKey: 'few', tenant, queue: tenant === 'few3' ? 'second' : 'default' });
  }
  const taken = new Map<string, number>();
  let now = await store.clockUs();
  const windows = 150;
  for (let window = 0; window < windows; window += 1) {
    await store.setClock(now);
    for (const { tenant } of await store.claimAll(1)) taken.set(tenant, (taken.get(tenant) ?? 0) + 1);
    now += 1.2 * second;
  }
  t.equal(
    [...taken.values()].reduce((sum, jobs) => sum + jobs, 0),
    2 * windows,
    'the windows were used up',
  );
  // By chance alone one of many is left out in one of 700,000 runs.
  for (const tenant of [...many, ...few]) t.ok(taken.has(tenant), `${tenant}: ${taken.get(tenant)}`);
});
