/** Which calls a worker is told to connect for, and that they stay its own. The claims that follow are the judge. */
import t, { type Test } from 'tap';
import { findUpstreamsWithJobs, reserveNextCalls } from '../../../../../src/engine/io/claim/next-calls.ts';
import { resumeUpstreamNow } from '../../../../../src/engine/io/jobs/stopped-lanes.ts';
import { duringClaim, neverLeft, newWorker, useClaims } from '../../../../support/claims.ts';
import { useSteppedClaims } from '../../../../support/stepped-claims.ts';

const missed = { ...neverLeft, missedPermit: true } as const;
const hostOf = (key: string | null) => `https://${key}.example.test`;

async function setup(t: Test, limit: object, upstream: object = {}) {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', upstream);
  await store.putLimit('quota', { per: 1, upstreams: ['api'], ...limit });
  const next = async (aheadMs: number, { workerId = store.workerId, maxCalls = 100 } = {}) => {
    const memory = store.memories.get(workerId) ?? {};
    return (
      (await reserveNextCalls(store.database, { workerId, memory, upstream: 'api', aheadMs, maxCalls })).calls ?? []
    );
  };
  return {
    ...store,
    next,
    other: await newWorker(store.database),
    count: async (...aheadMs: number[]) =>
      (await Promise.all(aheadMs.map((ms) => next(ms)))).map(({ length }) => length),
    async fill() {
      const jobs = await store.claimAll(100);
      await store.claim(100);
      return jobs;
    },
    async addAccounts(keys: string, jobs: object = {}) {
      for (const partitionKey of keys) {
        await store.database.query(
          `insert into sluice.accounts (upstream, partition_key, tenant, base_url) values ('api', $1, 'default', $2)`,
          [partitionKey, hostOf(partitionKey)],
        );
        await store.addJobs({ count: 20, partitionKey, ...jobs });
      }
    },
  };
}

t.test('the next calls are those that a shared window will admit', async (t) => {
  const store = await setup(t, { limit: 12 });
  await store.addJobs({ count: 2, cost: 2, partitionKey: 'a' });
  await store.settle(await store.fill());
  t.same(await store.count(5_000), [0], 'no job waits');
  await store.wait(0.5);
  await store.addJobs({ count: 20, cost: 2, partitionKey: 'a' });
  await store.addJobs({ count: 20, cost: 2, partitionKey: 'b' });
  await store.fill();
  t.same(await store.count(300, 800, 1_300, 2_300), [0, 2, 6, 12], 'as room returns');
  t.equal((await store.next(1_300, { maxCalls: 3 })).length, 3);
  t.equal((await store.next(1_300, { workerId: store.other })).length, 6, 'all replicas may serve a burst at one host');
  await store.putUpstream('api', { paused: true });
  await store.fill();
  t.same(await store.count(1_300), [0], 'paused');
});

t.test('the windows of accounts add up, to no more calls than jobs wait', async (t) => {
  const store = await setup(t, { limit: 4, algorithm: 'token_bucket', by_partition: true });
  await store.addJobs({ count: 20, partitionKey: 'a' });
  await store.addJobs({ count: 5, partitionKey: 'b' });
  await store.fill();
  t.same(await store.count(100, 300, 800), [0, 2, 4]);
});

t.test('the starts of a pace count once, also beyond the burst of a bucket', async (t) => {
  const store = await setup(t, { limit: 5, algorithm: 'token_bucket', burst: 1 }, { pace: 'even' });
  await store.addJobs({ count: 2, partitionKey: 'a' });
  await store.addJobs({ count: 20, partitionKey: 'b' });
  await store.fill();
  t.same(await store.count(100, 300, 700), [0, 1, 3]);
});

t.test('no call is named that must wait for a running one', async (t) => {
  for (const [limit, queue] of [
    [{ max_in_flight: 1 }, {}],
    [{}, { ordering: 'fifo' }],
  ] as const) {
    const store = await setup(t, { limit: 1, ...limit }, { pace: 'even' });
    await store.putQueue('default', queue);
    await store.addJobs({ count: 3 });
    const jobs = await store.fill();
    t.same(await store.count(5_000), [0]);
    await store.settle(jobs);
    t.same(await store.count(5_000), [1]);
  }
});

for (const pace of ['even', 'auto']) {
  t.test(`under the pace ${pace}, the claims serve the hosts that were named, among tenants and queues`, async (t) => {
    const store = await setup(t, { limit: 2 }, { pace });
    await store.putQueue('second', { weight: 3 });
    await store.addAccounts('abc');
    await store.addAccounts('de', { queue: 'second' });
    await store.addAccounts('fgh', { tenant: 'other' });
    await store.run(1, 0.05);
    for (let round = 0; round < 12; round++) {
      const named = (await store.next(1_300)).map(({ baseUrl }) => baseUrl).slice(0, 2);
      const served = (await store.run(1.3, 0.05)).map(({ partitionKey }) => hostOf(partitionKey)).slice(0, 2);
      t.equal(served.length, 2);
      t.same(named.sort(), served.sort());
    }
  });
}

t.test('under a pace, the next calls belong to the first worker that asks', async (t) => {
  const store = await setup(t, { limit: 1 }, { pace: 'even' });
  const ofOther = async () => (await store.claim(8, store.other)).jobs.length;
  await store.addJobs({ count: 9 });
  await store.settle(await store.fill());
  await store.wait(0.8);
  t.same(await store.count(400), [1]);
  t.same(await store.next(400, { workerId: store.other }), []);
  await store.wait(0.4);
  t.equal(await ofOther(), 0);
  t.equal((await store.fill()).length, 1);

  await store.wait(1.2);
  t.same(await store.count(400), [1]);
  await store.next(400, { maxCalls: 0 });
  t.equal(await ofOther(), 1, 'a worker without slots leaves them to the others');

  await store.wait(1.2);
  t.same([await store.count(400), await ofOther()], [[1], 0]);
  await store.wait(0.5);
  t.equal(await ofOther(), 1, 'and so does a worker that has died');
});

t.test('a worker reserves nothing while a claim books a start', async (t) => {
  const store = await useClaims(t);
  await store.putUpstream('api', { pace: 'even' });
  await store.putLimit('quota', { limit: 1, per: 60, upstreams: ['api'] });
  await store.addJobs({ count: 9 });
  await store.claimAll(8);
  const ask = { workerId: store.workerId, memory: {}, upstream: 'api', aheadMs: 100_000, maxCalls: 1 };
  await duringClaim(store, async () => t.equal((await reserveNextCalls(store.database, ask)).calls, null));
  t.equal((await reserveNextCalls(store.database, ask)).calls?.length, 1);
});

t.test('a resume keeps the gap after the last start of a stated pace', async (t) => {
  const store = await setup(t, { limit: 30, per: 60 }, { pace: 'even' });
  await store.addJobs({ count: 9 });
  await store.fill();
  await resumeUpstreamNow(store.database, 'api', null);
  t.same([(await store.fill()).length, await store.count(3_000)], [0, [1]]);
});

t.test('a limit of each process keeps all workers claiming', async (t) => {
  const store = await setup(t, { limit: 1 }, { pace: 'even' });
  await store.putLimit('each', { limit: 1, per: 60, scope: 'process', upstreams: ['api'] });
  await store.addJobs({ count: 9 });
  await store.settle(await store.fill());
  await store.wait(1.2);
  await store.next(400);
  t.equal((await store.claim(8, store.other)).jobs.length, 1);
});

t.test('a queue with such a limit ignores the reservation for another queue', async (t) => {
  const store = await setup(t, { limit: 1, by_partition: true, queues: ['default'], upstreams: [] });
  await store.putQueue('second', {});
  await store.putLimit('each', { limit: 1, per: 1, scope: 'process', queues: ['second'] });
  await store.addAccounts('a');
  await store.addJobs({ count: 20, queue: 'second' });
  await store.settle(await store.fill());
  await store.wait(0.8);
  t.same(await store.count(400), [1]);
  t.equal((await store.claim(8, store.other)).jobs.length, 1);
});

t.test('a reserved upstream keeps its share of a limit, although another worker always claims first', async (t) => {
  const store = await setup(t, { limit: 4 });
  await store.putUpstream('two');
  await store.putLimit('quota', { limit: 4, per: 1, upstreams: ['api', 'two'] });
  await store.addAccounts('abc');
  await store.addJobs({ count: 100, upstream: 'two' });
  const calls = { api: 0, two: 0 };
  for (let step = 0; step < 50; step++) {
    await store.next(400);
    for (const worker of [store.other, store.workerId]) {
      const { jobs } = await store.claim(8, worker);
      for (const { upstream } of jobs) calls[upstream as 'api' | 'two'] += 1;
      await store.settle(jobs, {}, worker);
    }
    await store.wait(0.1);
  }
  t.ok(calls.api >= 0.7 * calls.two && calls.two >= 0.7 * calls.api && calls.api > 5, JSON.stringify(calls));
});

t.test('a missed permit costs no turn among tenants or queues', async (t) => {
  for (const owner of ['tenant', 'queue']) {
    const store = await setup(t, { limit: 1 });
    for (const key of 'abcd') {
      await store.putQueue(key, {});
      await store.addAccounts(key, { [owner]: key });
    }
    const turns: (string | null)[] = [];
    for (const outcome of [{}, missed, ...Array(7).fill({})]) {
      const jobs = await store.fill();
      turns.push(...jobs.map(({ partitionKey }) => partitionKey));
      await store.settle(jobs, outcome);
      await store.wait(1.1);
    }
    t.equal(turns[2], turns[1], turns.join(''));
    t.equal(turns.toSpliced(1, 1).sort().join(''), 'aabbccdd', 'and the next round is fair');
  }
});

t.test('a second miss after a break gives the other lanes of its tenant no free turns', async (t) => {
  const store = await setup(t, { limit: 1 });
  await store.addAccounts('abcdef', { tenant: 'x' });
  await store.addAccounts('z', { tenant: 'y' });
  let turns = '';
  for (const outcome of [{}, {}, missed, missed, {}, {}, {}, {}]) {
    const jobs = await store.fill();
    turns += jobs[0]!.partitionKey;
    await store.settle(jobs, outcome);
    await store.wait(10);
  }
  t.equal(turns, 'azbbzczd');
});

t.test('a missed permit does not cost a lane its turn, but a second one does', async (t) => {
  const store = await setup(t, { limit: 1 });
  await store.addAccounts('abc');
  const turns: (string | null)[] = [];
  for (const outcome of [{}, missed, {}, missed, missed, {}]) {
    const jobs = await store.fill();
    turns.push(...jobs.map(({ partitionKey }) => partitionKey));
    await store.settle(jobs, outcome);
    await store.wait(2);
  }
  t.match(turns.join(''), /^abbcc[ab]$/);
});

t.test('an upstream is quiet while it has no ready job, whatever its lanes say', async (t) => {
  const store = await setup(t, { limit: 2, by_partition: true });
  await store.putUpstream('other');
  await store.addJobs({ count: 1, upstream: 'other' });
  const ask = { workerId: store.workerId, memory: {}, upstream: 'api', aheadMs: 100, maxCalls: 100 };
  const look = async () => [
    (await reserveNextCalls(store.database, ask)).isQuiet,
    await findUpstreamsWithJobs(store.database, ['api']),
  ];
  t.same(await look(), [true, []], 'only another upstream has a job');
  await store.addJobs({ count: 2 });
  t.same(await look(), [false, ['api']], 'in an open lane');
  await store.claim(100);
  t.same(await look(), [true, []], 'all its jobs run');
  await store.addJobs({ count: 1 });
  await store.fill();
  t.same(await look(), [false, ['api']], 'a job waits for the window');
});

t.test('a group with a hundred open lanes counts as having jobs, so that the read stays short', async (t) => {
  const store = await setup(t, { limit: 2, by_partition: true });
  await store.addJobs({ count: 1 });
  await store.settle(await store.fill());
  const withEmptyLanes = async (from: number, to: number) => {
    await store.database.query(
      `insert into sluice.lanes (group_id, tenant, partition_key)
       select g.id, 'default', 'key-' || nth from sluice.lane_groups g, generate_series($1::int, $2) nth`,
      [from, to],
    );
    return findUpstreamsWithJobs(store.database, ['api']);
  };
  t.same(await withEmptyLanes(1, 98), []);
  t.same(await withEmptyLanes(99, 150), ['api']);
});
