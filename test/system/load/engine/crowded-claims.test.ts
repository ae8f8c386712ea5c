import t from 'tap';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { type Claims, useClaims } from '../../../support/claims.ts';

const once = ({ database, workerId }: Claims, slots: number, memory = {}) =>
  claimJobs(database, { workerId, slots, memory });

for (const scope of ['fleet', 'process']) {
  t.test(`200 flows wait for a ${scope} limit: claims rest, and other jobs start`, async (t) => {
    const c = await useClaims(t);
    await c.putUpstream('api');
    await c.putUpstream('other');
    await c.putLimit('l', { upstreams: ['api'], algorithm: 'token_bucket', limit: 1, per: 3600, scope });
    for (let q = 0; q < 8; q++) {
      await c.putQueue(`q${q}`, {});
      for (let n = 0; n < 25; n++) await c.addJobs({ count: 2, queue: `q${q}`, tenant: `t${n}` });
    }
    let claim = await once(c, 16);
    for (let n = 0; n < 8 && claim.more; n++) claim = await once(c, 16, claim.memory);
    t.equal(claim.more, false);
    t.not(claim.nextInMs, 0);
    await c.addJobs({ count: 1, upstream: 'other' });
    let jobs = 0;
    for (let n = 0; n < 4; n++) {
      claim = await once(c, 16, claim.memory);
      jobs += claim.jobs.length;
    }
    t.equal(jobs, 1);
  });
}

t.test('40 tenants have one job each: the claim says that jobs are left', async (t) => {
  const c = await useClaims(t);
  await c.putUpstream('api');
  for (let n = 0; n < 40; n++) await c.addJobs({ count: 1, tenant: `t${n}` });
  t.equal((await c.claimAll(64)).length, 40);
});

t.test('33 groups wait for a bucket of the worker: the job of another group is claimed soon', async (t) => {
  const c = await useClaims(t);
  await c.putUpstream('api');
  await c.putUpstream('other');
  await c.putLimit('l', { upstreams: ['api'], algorithm: 'token_bucket', limit: 1, per: 3600, scope: 'process' });
  for (let q = 0; q < 33; q++) {
    await c.putQueue(`q${q}`, {});
    await c.addJobs({ count: 2, queue: `q${q}` });
  }
  const { memory } = await once(c, 16);
  await c.addJobs({ count: 1, upstream: 'other' });
  const claim = await once(c, 16, memory);
  t.ok(claim.jobs.length === 1 || claim.more || claim.nextInMs! <= 100, `next claim in ${claim.nextInMs} ms`);
});

t.test('a group has 2,000 open lanes without a job: the first claim takes the job of another group', async (t) => {
  const c = await useClaims(t);
  await c.putUpstream('api');
  await c.putUpstream('other');
  await c.addJobs({ count: 1, runAt: `now() + interval '1 day'` });
  await c.database.query(`insert into sluice.lanes (group_id, tenant, partition_key)
                          select id, 'default', n from sluice.lane_groups, generate_series(1, 2000) n`);
  await c.addJobs({ count: 1, upstream: 'other' });
  let claims = 1;
  while ((await once(c, 16)).jobs.length === 0 && claims < 30) claims++;
  t.equal(claims, 1);
});

t.test('two queues have a weight of nearly 0: claims take the jobs of all queues', async (t) => {
  const c = await useClaims(t);
  await c.putUpstream('api');
  for (const queue of ['tiny', 'default']) await c.putQueue(queue, { weight: 1e-310 });
  await c.addJobs({ count: 2, queue: 'tiny' });
  await c.addJobs({ count: 2 });
  t.equal((await c.claimAll(16)).length, 4);
});
