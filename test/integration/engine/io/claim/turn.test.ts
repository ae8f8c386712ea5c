/** The turn (sql/windows/virtual-time.sql): tenants share by cost, then the lanes of each tenant. */
import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { claimJobs } from '../../../../../src/engine/io/claim/claim-jobs.ts';
import {
  type Claims,
  duringClaim,
  throttledFor,
  useApiClaims,
  useClaims,
  waitsForALock,
} from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';
import { strictly } from '../../../../support/patterns.ts';

const second = 1_000_000;

/** Claims window after window until the tenant `small` has its job; gives how many windows that took. */
async function windowsUntilSmall(store: Claims, most: number, slots = 4): Promise<number> {
  let now = (await store.clockUs()) + second;
  for (let window = 1; window <= most; window += 1) {
    await store.setClock(now);
    const jobs = await store.claimAll(slots);
    if (jobs.some((job) => job.tenant === 'small')) return window;
    now += 1.1 * second;
  }
  return Number.POSITIVE_INFINITY;
}

t.test('a tenant with 300 partition keys does not keep another tenant waiting', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('all', { limit: 5, per: 1, upstreams: ['api'] });
  for (let i = 0; i < 300; i += 1) await store.addJobs({ count: 1, tenant: 'large', partitionKey: `p${i}` });
  await store.claimAll(4);
  await store.addJobs({ count: 1, tenant: 'small' });
  t.ok((await windowsUntilSmall(store, 10)) <= 2);
});

t.test('nor does one whose jobs each cost the whole limit', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('all', { limit: 20, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 100, tenant: 'large', cost: 20 });
  // Ahead of the real clock, by which new lanes open.
  await store.setClock((await store.clockUs()) + 60 * second);
  t.equal((await store.claimAll(4)).length, 1);
  await store.addJobs({ count: 1, tenant: 'small' });
  t.ok((await windowsUntilSmall(store, 10)) <= 3);
});

t.test('two tenants get the same cost, whatever their number of lanes and the cost of their jobs', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('all', { limit: 12, per: 1, upstreams: ['api'] });
  for (let i = 0; i < 6; i += 1) await store.addJobs({ count: 40, tenant: 'large', partitionKey: `p${i}`, cost: 3 });
  await store.addJobs({ count: 300, tenant: 'small' });
  const spent = { large: 0, small: 0 };
  let now = (await store.clockUs()) + second;
  for (let window = 0; window < 20; window += 1) {
    await store.setClock(now);
    for (const { tenant, cost } of await store.claimAll(2)) spent[tenant as keyof typeof spent] += cost;
    now += 1.1 * second;
  }
  t.ok(spent.large + spent.small >= 200, 'control: the quota was used');
  const share = spent.large / (spent.large + spent.small);
  t.ok(share > 0.35 && share < 0.65, `${spent.large} and ${spent.small}`);
});

t.test('a claim that reads only empty lanes asks for another one', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.addJobs({ count: 1 });
  await store.database.query(
    `insert into sluice.lanes (group_id, tenant, partition_key, virtual_time)
     select group_id, tenant, 'p' || n, -1 from sluice.lanes, generate_series(1, 1100) n`,
  );
  const claim = await claimJobs(store.database, { workerId: store.workerId, slots: 1 });
  t.match(claim, strictly({ jobs: { length: 0 }, more: true }));
  t.equal((await store.claim(1)).jobs.length, 1);
});

t.test('a claim that empties the only open lane says when a closed lane opens', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('each', { limit: 1, per: 600, by_partition: true, upstreams: ['api'] });
  await store.addJobs({ count: 2, partitionKey: 'closed' });
  await store.claimAll(4);
  await store.putQueue('other', {});
  for (const queues of [['default'], ['default', 'other']]) {
    await store.claimAll(4);
    for (const queue of queues) await store.addJobs({ count: 1, queue, partitionKey: `${queue}-${queues.length}` });
    const { jobs, nextInMs } = await store.claim(4);
    t.equal(jobs.length, queues.length);
    t.ok(nextInMs !== null && nextInMs < 610_000, `in ${nextInMs} ms`);
  }
});

t.test('a claim in progress does not undo a pause when it closes the group', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({ count: 1 });
  const reason = async () =>
    (await store.database.query<{ by: string }>('select closed_by as by from sluice.lane_groups'))[0]!.by;
  let pausing: Promise<void> | undefined;
  // The first and the last step of a claim that fills a window.
  await inTransaction(store.database, async (claim) => {
    await claim.query(`select ${fn}.try_lock_member(id, null) from sluice.lane_groups`);
    pausing = store.putUpstream('api', { paused: true });
    await eventually('the pause to be committed', async () => (await reason()) === 'upstream_paused');
    await claim.query(
      `select ${fn}.close_group(id, ${fn}.closed_gate(now(), 'window', 'all')) from sluice.lane_groups`,
    );
  });
  await pausing;
  t.same(await store.claimAll(1), []);
});

t.test('after their cooldowns, two partitions with one job each both send a probe', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('each', { limit: 100, per: 1, by_partition: true, upstreams: ['api'] });
  for (const partitionKey of ['a', 'b']) await store.addJobs({ count: 1, partitionKey });
  await store.settle(await store.claimAll(4), throttledFor(1_000));
  await store.setClock((await store.clockUs()) + 2 * second);
  const { jobs } = await claimJobs(store.database, { workerId: store.workerId, slots: 4 });
  t.equal(jobs.length, 2);
});

t.test("a tenant's cheap jobs do not keep taking the room that another tenant's expensive job needs", async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.putLimit('all', { limit: 20, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 500, tenant: 'large' });
  await store.setClock((await store.clockUs()) + 60 * second);
  await store.claimAll(32);
  await store.addJobs({ count: 1, tenant: 'small', cost: 15 });
  t.ok((await windowsUntilSmall(store, 10, 32)) <= 3);
});

t.test(
  'a job that waits for room in the limit of its upstream closes no upstream that shares another limit',
  async (t) => {
    const store = await useClaims(t);
    for (const name of ['api', 'other']) await store.putUpstream(name);
    await store.putLimit('own', { limit: 10, per: 3_600, upstreams: ['api'] });
    await store.putLimit('both', { limit: 1_000, per: 1, upstreams: ['api', 'other'] });
    await store.addJobs({ count: 1, upstream: 'other' });
    await store.claimAll(8);
    await store.addJobs({ count: 5, cost: 3 });
    t.equal((await store.claimAll(8)).length, 3);
    await store.claimAll(8);
    await store.addJobs({ count: 1, upstream: 'other' });
    t.match(await store.claimAll(8), strictly({ length: 1, 0: { upstream: 'other' } }));
  },
);

t.test('a claim in progress does not undo a raised limit when it closes a lane', async (t) => {
  const store = await useApiClaims(t);
  const each = { per: 3_600, by_partition: true, upstreams: ['api'] };
  await store.putLimit('each', { limit: 1, ...each });
  await store.addJobs({ count: 3, partitionKey: 'a' });
  let raising: Promise<void> | undefined;
  await duringClaim(store, async () => {
    raising = store.putLimit('each', { limit: 100, ...each });
    await waitsForALock(store);
  });
  await raising;
  t.equal((await store.claimAll(4)).length, 3);
});

t.test('tenants without a partition key share one max_in_flight of a limit by partition', async (t) => {
  const store = await useApiClaims(t);
  await store.putLimit('each', { limit: null, max_in_flight: 1, by_partition: true, upstreams: ['api'] });
  for (const tenant of ['a', 'b']) await store.addJobs({ count: 2, tenant });
  t.equal((await store.claimAll(4)).length, 1);
});
