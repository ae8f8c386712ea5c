/** One tenant's calls fail, as with an expired login. That looks like an outage, but another tenant's calls work. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../../src/db/functions.ts';
import { heldUnknown, unavailable } from '../../../../../support/claims.ts';
import { useSteppedClaims } from '../../../../../support/stepped-claims.ts';

const redirected = { ...unavailable, ...heldUnknown, status: 302, ifRefused: null };

async function setup(t: Test) {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { idempotency_header: null });
  await store.putQueue('other', {});
  return {
    ...store,
    async submit(tenant: string) {
      await store.addJobs({ count: 1, tenant });
      await store.database.query(`select ${fn}.open_lanes(array(select id from sluice.lanes where tenant = $1))`, [
        tenant,
      ]);
    },
    /** Claims until a call starts. Returns its tenant, and the seconds that have passed. */
    async probe(step = 0.05) {
      for (let seconds = 0; seconds < 200; seconds += step) {
        const { jobs } = await store.claim(1);
        if (jobs.length > 0) {
          await store.wait(0.05);
          await store.settle(jobs, redirected);
          return { tenant: jobs[0]!.tenant, seconds };
        }
        await store.wait(step);
      }
      throw new Error('no call starts');
    },
  };
}

for (const queue of ['default', 'other']) {
  for (const step of [0.05, 0.5]) {
    t.test(`a lane without a failure probes first, in the queue ${queue}, with claims ${step} s apart`, async (t) => {
      const store = await setup(t);
      await store.addJobs({ count: 30, tenant: 'bad' });
      await store.addJobs({ count: 30, tenant: 'good', queue });
      const first = await store.claim(40);
      await store.settle(first.jobs.filter(({ tenant }) => tenant === 'good'));
      await store.wait(1);
      await store.settle(
        first.jobs.filter(({ tenant }) => tenant === 'bad'),
        redirected,
      );
      await store.submit('bad');
      t.equal((await store.probe(step)).tenant, 'good');
    });
  }
}

t.test('a lane without a failure delays the probe only briefly if it cannot send it', async (t) => {
  const store = await setup(t);
  await store.putQueue('other', { paused: true });
  await store.addJobs({ count: 30, tenant: 'bad' });
  await store.addJobs({ count: 1, tenant: 'good', queue: 'other' });
  await store.settle((await store.claim(3)).jobs, redirected);
  const { tenant, seconds } = await store.probe();
  t.equal(tenant, 'bad');
  t.ok(seconds < 1.5, `${seconds} s`);
});

t.test('the new jobs of a failing lane leave one early probe to another lane', async (t) => {
  const store = await setup(t);
  await store.addJobs({ count: 3, tenant: 'bad' });
  await store.settle((await store.claim(3)).jobs, redirected);
  for (let early = 0; early < 3; early += 1) {
    await store.submit('bad');
    await store.probe();
    await store.wait(1);
  }
  for (let more = 0; more < 3; more += 1) await store.submit('bad');
  await store.wait(1);
  await store.submit('good');
  const { tenant, seconds } = await store.probe(0.5);
  t.equal(tenant, 'good');
  t.ok(seconds <= 1, `${seconds} s`);
  await store.wait(1);
  await store.submit('third');
  t.ok((await store.probe(5)).seconds > 60, 'that probe has failed too, so the next one waits');
});
