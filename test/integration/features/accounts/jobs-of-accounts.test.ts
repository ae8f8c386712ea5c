/** What a change of an account, or of its upstream, does to jobs that exist. */
import t, { type Test } from 'tap';
import { accountsOf, headerCredentials } from '../../../support/accounts.ts';
import { createTestApp } from '../../../support/app.ts';
import { useClaims } from '../../../support/claims.ts';
import { backsOff } from '../../../support/ordered-jobs.ts';
import { stopLaneOf } from '../../../support/stops.ts';

const retried = backsOff as const;

/** The accounts `own`, which has its own address, and `plain`, and the key `none`. Each has a job. */
async function setup(t: Test) {
  const claims = await useClaims(t);
  await claims.putUpstream('api', { accounts: 'optional' });
  const accounts = accountsOf(await createTestApp(t, claims.database));
  await accounts.put('own', { base_url: 'https://own.example.test' });
  await accounts.put('plain');
  for (const partitionKey of ['own', 'plain', 'none'])
    await claims.addJobs({ count: 1, upstream: 'api', partitionKey });
  return { claims, accounts };
}

type Stage = Awaited<ReturnType<typeof setup>>;
const other = { base_url: 'https://other.example.test' };
const changes: Array<[string, (stage: Stage) => Promise<unknown>, string[]]> = [
  ['an account gets another address', ({ accounts }) => accounts.put('own', other), ['own']],
  ['an account loses its address', ({ accounts }) => accounts.put('own'), ['own']],
  ['a new account has another address', ({ accounts }) => accounts.put('none', other), ['none']],
  [
    'an account names the address that it had',
    ({ accounts }) => accounts.put('plain', { base_url: 'https://API.example.test/' }),
    [],
  ],
  ['the upstream gets another address', ({ claims }) => claims.putUpstream('api', other), ['none', 'plain']],
  [
    'the upstream gets another idempotency header',
    ({ claims }) => claims.putUpstream('api', { idempotency_header: 'x-key' }),
    ['none', 'own', 'plain'],
  ],
];

for (const [what, change, expected] of changes) {
  for (const when of ['after', 'during']) {
    t.test(`if ${what} ${when} a call, the jobs that moved are held: ${expected.join(', ') || 'none'}`, async (t) => {
      const stage = await setup(t);
      const { claims } = stage;
      const calls = await claims.claimAll(10);
      await claims.addJobs({ count: 1, upstream: 'api', partitionKey: 'own' });
      if (when === 'after') await claims.settle(calls, retried);
      await change(stage);
      if (when === 'during') await claims.settle(calls, retried);
      const held = await claims.database.query<{ key: string }>(
        `select j.partition_key as key from sluice.parked_jobs p join sluice.jobs j on j.id = p.job_id
          where p.reason = 'upstream_changed' order by 1`,
      );
      t.same(
        held.map(({ key }) => key),
        expected,
      );
    });
  }
}

t.test('a PUT of an account continues its stopped lane, and no other', async (t) => {
  const { claims, accounts } = await setup(t);
  const jobs = await claims.database.query<{ id: string }>('select id from sluice.jobs order by seq');
  for (const { id } of jobs) await stopLaneOf(claims.database, { jobId: id });
  t.same(await claims.claimAll(10), []);
  await accounts.put('plain', { credentials: headerCredentials('Bearer new') });
  t.same(
    (await claims.claimAll(10)).map(({ jobId }) => jobId),
    [jobs[1]!.id],
  );
});

t.test('a PUT that raises a size opens the lane that the old size has closed', async (t) => {
  const { claims, accounts } = await setup(t);
  await claims.putLimit('each', { limit: 1, per: 60, by_partition: true, upstreams: ['api'] });
  await accounts.put('plain', { limits: { each: { limit: 0 } } });
  t.equal((await claims.claimAll(10)).length, 2);
  await accounts.put('plain');
  t.equal((await claims.claimAll(10)).length, 1);
});
