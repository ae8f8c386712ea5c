/** The overview names the tenant that floods the service, and one tenant's troubles hide no other's. */

import t, { type Test } from 'tap';
import type { z } from 'zod';
import { fn } from '../../../../src/db/functions.ts';
import type { overviewSchema } from '../../../../src/features/overview/schemas.ts';
import { createTestApp } from '../../../support/app.ts';
import { type Claims, heldUnknown, useClaims } from '../../../support/claims.ts';
import { endReadyJobs } from '../../../support/end-ready-jobs.ts';
import { refused } from '../../../support/ordered-jobs.ts';

const later = `now() + interval '1 hour'`;

async function setup(t: Test) {
  const claims = await useClaims(t);
  // Ids ascend with acceptance, as those of the intake do.
  let ids = 0;
  const makeId = () => `00000000-0000-7000-8000-${String(++ids).padStart(12, '0')}`;
  const store: Claims = { ...claims, addJobs: (jobs) => claims.addJobs({ ...jobs, makeId }) };
  for (const name of ['api', 'payments']) await store.putUpstream(name);
  const { app } = await createTestApp(t, store.database);
  const read = async (): Promise<z.output<typeof overviewSchema>> => {
    await store.database.query('delete from sluice.snapshots');
    return (await app.inject('/admin/overview')).json();
  };
  const problems = async () =>
    (await read()).problems.map(({ kind, tenant, upstream, jobs }) => `${kind} ${tenant} ${upstream} ${jobs}`);
  return { store, app, read, problems };
}

t.test('the ten tenants with the most waiting jobs are named, but not in the metrics', async (t) => {
  const { store, app, read } = await setup(t);
  t.strictSame((await read()).tenants, []);
  await store.addJobs({ count: 50, tenant: 'only-held' });
  await endReadyJobs(store.database, 'held');
  for (let nth = 1; nth <= 40; nth += 1) await store.addJobs({ count: nth, tenant: `team-${nth}` });
  await store.addJobs({ count: 2_000, tenant: 'team-7' });
  await store.addJobs({ count: 1_000, tenant: 'team-7', upstream: 'payments' });
  await store.addJobs({ count: 100, tenant: 'team-2', runAt: later });
  t.strictSame((await read()).tenants, [
    { name: 'team-7', ready: 3_007, scheduled: 0 },
    { name: 'team-2', ready: 2, scheduled: 100 },
    ...[40, 39, 38, 37, 36, 35, 34, 33].map((ready) => ({ name: `team-${ready}`, ready, scheduled: 0 })),
  ]);
  const metrics = (await app.inject('/metrics')).body;
  t.match(metrics, /sluice_waiting_jobs/);
  t.notMatch(metrics, /team-/);
});

t.test('the metrics need a key of the tenant default, or the scope admin', async (t) => {
  const { database } = await useClaims(t);
  const { app } = await createTestApp(t, database, { adminKey: 'root' });
  const bearer = (key: string) => ({ authorization: `Bearer ${key}` });
  for (const [tenant, scopes, acting, status] of [
    ['default', ['read'], {}, 200],
    ['default', ['submit'], {}, 403],
    ['shop', ['read'], {}, 403],
    ['shop', ['read'], { 'sluice-tenant': 'default' }, 403],
    ['shop', ['read', 'admin'], {}, 200],
    ['default', ['read', 'admin'], { 'sluice-tenant': 'shop' }, 200],
  ] as const) {
    const payload = { name: 'reader', tenant, scopes };
    const { key } = (
      await app.inject({ method: 'POST', url: '/admin/api-keys', headers: bearer('root'), payload })
    ).json();
    const response = await app.inject({ url: '/metrics', headers: { ...bearer(key), ...acting } });
    t.equal(response.statusCode, status, JSON.stringify([tenant, scopes, acting]));
  }
});

t.test('many failed jobs hide no other tenant and no other upstream', async (t) => {
  const { store, problems } = await setup(t);
  await store.addJobs({ count: 3, tenant: 'shop', upstream: 'payments' });
  await store.addJobs({ count: 2, tenant: 'flood', upstream: 'payments' });
  await store.addJobs({ count: 1, tenant: 'shop' });
  await store.settle(await store.claimAll(6), refused);
  await store.addJobs({ count: 1_100, tenant: 'flood' });
  await endReadyJobs(store.database, 'failed');
  t.strictSame(await problems(), [
    'failed flood api 994',
    'failed shop payments 3',
    'failed flood payments 2',
    'failed shop api 1',
  ]);
});

t.test('the many causes of one tenant do not push another off the first page', async (t) => {
  const { store, problems } = await setup(t);
  for (const status of [400, 404, 409, 410, 422]) {
    await store.addJobs({ count: 2, tenant: 'flood' });
    await store.settle(await store.claimAll(2), { ...refused, status });
  }
  await store.addJobs({ count: 1, tenant: 'shop' });
  await store.settle(await store.claimAll(1), refused);
  t.strictSame((await problems()).slice(0, 2), ['failed flood api 2', 'failed shop api 1']);
});

t.test('the many upstreams of one tenant do not push another off the first page', async (t) => {
  const { store, problems } = await setup(t);
  await store.addJobs({ count: 3, tenant: 'flood' });
  await store.addJobs({ count: 2, tenant: 'flood', upstream: 'payments' });
  await store.addJobs({ count: 1, tenant: 'shop' });
  await store.settle(await store.claimAll(6), refused);
  t.strictSame(await problems(), ['failed flood api 3', 'failed shop api 1', 'failed flood payments 2']);
});

t.test('successes that are judged as failures hide no other tenant', async (t) => {
  const { store, problems } = await setup(t);
  await store.addJobs({ count: 1, tenant: 'shop' });
  await store.settle(await store.claimAll(1));
  await store.addJobs({ count: 1_100, tenant: 'flood' });
  await store.settle(await store.claimAll(200));
  await store.database.query(`
    select ${fn}.end_jobs_again(array_agg(${fn}.new_done_job(
             job_id => job_id, state => 'failed', reason => 'rejected_by_upstream', evidence => 'response',
             cause => ${fn}.cause(job_id, 'rejected_by_upstream', status, null))))
      from sluice.done_jobs`);
  t.strictSame(await problems(), ['failed flood api 999', 'failed shop api 1']);
});

t.test('failures count for an hour, also if an older release has stored them', async (t) => {
  const { store, problems } = await setup(t);
  await store.addJobs({ count: 80, tenant: 'shop' });
  await endReadyJobs(store.database, 'failed');
  // One in each of the last 80 minutes.
  await store.database.query(`
    update sluice.done_jobs d set ended_at = now() - (x.nth - 0.9) * interval '1 minute',
           tenant_upstream = case when x.nth % 2 = 0 then d.tenant_upstream end
      from (select job_id, row_number() over () as nth from sluice.done_jobs) x where x.job_id = d.job_id`);
  t.strictSame(await problems(), ['failed shop api 60']);
});

t.test('many held jobs hide no other tenant, and do not change its count', async (t) => {
  const { store, app, problems } = await setup(t);
  await store.putQueue('line', { ordering: 'fifo' });
  await store.addJobs({ count: 3, tenant: 'shop', upstream: 'payments' });
  await store.addJobs({ count: 1, tenant: 'shop', upstream: 'payments', queue: 'line' });
  await store.settle(await store.claimAll(4), heldUnknown);
  await store.addJobs({ count: 10_100, tenant: 'flood' });
  await store.addJobs({ count: 6_000, tenant: 'second' });
  await endReadyJobs(store.database, 'held');
  await store.addJobs({ count: 1, tenant: 'shop', upstream: 'payments', queue: 'line' });
  t.strictSame(await problems(), [
    'order_blocked shop payments 1',
    'held flood api 10100',
    'held second api 6000',
    'held shop payments 4',
  ]);
  const body = { filter: { state: 'held' } };
  await app.inject({ method: 'POST', url: '/admin/dead-letter/dismiss', headers: { 'sluice-tenant': 'shop' }, body });
  t.strictSame(
    await problems(),
    ['order_blocked shop payments 1', 'held flood api 10100', 'held second api 6000'],
    'a dismissed job still blocks its FIFO lane',
  );
});
