/** When the reports say that a lane keeps missing its permits, and when they do not. */
import t, { type Test } from 'tap';
import { readUpstreamObstacles } from '../../../../../src/engine/io/reports/read-obstacles.ts';
import { neverLeft } from '../../../../support/claims.ts';
import { strictly } from '../../../../support/patterns.ts';
import { useSteppedClaims } from '../../../../support/stepped-claims.ts';

const missed = { ...neverLeft, missedPermit: true } as const;

async function setup(t: Test, { fresh = false } = {}) {
  const store = await useSteppedClaims(t, { fresh });
  await store.putLimit('quota', { limit: 20, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 3 });
  const claimOne = async () => (await store.claim(1)).jobs;
  return {
    ...store,
    claimOne,
    async tryFor(seconds: number, outcome: object = missed) {
      for (let passed = 0; passed < seconds; passed += 4) {
        await store.wait(4);
        await store.settle(await claimOne(), outcome);
      }
    },
    async report() {
      const { obstacles } = await readUpstreamObstacles(store.database, ['api']);
      return obstacles.find(({ is }) => is === 'missed_permits');
    },
  };
}

t.test('a standstill begins after 30 s of misses, and ends with the next call', async (t) => {
  const store = await setup(t);
  await store.tryFor(40, neverLeft);
  await store.tryFor(32);
  t.notOk(await store.report(), 'recalls do not count');
  await store.tryFor(4);
  t.match(await store.report(), strictly({ name: 'api', queue: 'default', misses: 9 }));
  const { jobs } = await store.claim(3);
  t.ok(await store.report(), 'also while all jobs are claimed');
  await store.settle(jobs.slice(0, 1));
  t.notOk(await store.report());
  t.same(await store.database.query('select from sluice.missed_permits'), []);
});

t.test('a pause ends it, and the count begins again afterwards', async (t) => {
  const store = await setup(t);
  await store.tryFor(36);
  await store.putUpstream('api', { paused: true });
  t.notOk(await store.report());
  await store.wait(60);
  await store.putUpstream('api', { paused: false });
  await store.tryFor(12);
  t.notOk(await store.report());
  await store.tryFor(24);
  t.ok(await store.report());
});

t.test('a lane with a long call in flight has none', async (t) => {
  const store = await setup(t);
  await store.tryFor(20);
  await store.claimOne();
  await store.tryFor(20);
  t.notOk(await store.report());
});

t.test('lanes that miss in turns have one, although each waits long for its next try', async (t) => {
  const store = await setup(t);
  for (const queue of ['b', 'c']) {
    await store.putQueue(queue, {});
    for (const partitionKey of ['x', 'y']) await store.addJobs({ count: 3, queue, partitionKey });
  }
  await store.tryFor(100);
  t.ok(await store.report());
});
