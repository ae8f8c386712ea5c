/** All views name the slots, or a limit with the scope `process`, when jobs wait for them. */
import t, { type Test } from 'tap';
import { renewLease } from '../../../../../src/engine/io/claim/leases.ts';
import { bucketLevels } from '../../../../../src/engine/worker/process-buckets.ts';
import { getBatch } from '../../../../../src/features/batches/get-batch.ts';
import { glanceAtQueues, glanceAtUpstreams, glanceAtWindows } from '../../../../../src/features/overview/glance.ts';
import { takeSnapshot } from '../../../../../src/features/overview/read-snapshot.ts';
import { createTestApp } from '../../../../support/app.ts';
import { newWorker, useClaims } from '../../../../support/claims.ts';
import { findProblems } from '../../../../support/overview-problems.ts';
import { strictly } from '../../../../support/patterns.ts';

async function setup(t: Test, limit: object) {
  const store = await useClaims(t);
  const { database } = store;
  const { app } = await createTestApp(t, database);
  const get = async (url: string) => (await app.inject({ url })).json();
  await store.putUpstream('api');
  await store.putLimit('quota', { ...limit, upstreams: ['api'] });
  const items = Array.from({ length: 70 }, (_, n) => ({ idempotency_key: `k${n}` }));
  const payload = { defaults: { upstream: 'api', path: '/' }, items };
  const { batch_id } = (await app.inject({ method: 'POST', url: '/v1/batches', payload })).json();
  /** What the views say when the jobs have waited for an hour. */
  const views = async () => {
    const [job] = await database.query<{ job_id: string }>(
      `update sluice.ready_jobs set eligible_at = now() - interval '1 hour' returning job_id`,
    );
    for (const table of ['lanes', 'lane_groups'])
      await database.query(`update sluice.${table} set opens_at = to_timestamp(0)`);
    const snapshot = await takeSnapshot(database);
    return {
      explain: (await get(`/v1/jobs/${job!.job_id}/explain`)).waiting_on,
      batch: (await getBatch({ database }, 'default', batch_id)).condition.cause,
      advice: findProblems(snapshot, snapshot.takenAt).map(({ advice }) => advice),
      upstream: glanceAtUpstreams(snapshot, snapshot.takenAt)[0]!.condition.cause,
      limit: glanceAtWindows(snapshot, snapshot.takenAt)[0]!.condition.cause,
      isThrottled: glanceAtQueues(snapshot)[0]!.oldest_throttled_age_seconds !== null,
    };
  };
  return { ...store, views };
}

const unexplained = {
  explain: [],
  batch: null,
  advice: ['Worker slots are free: read the log of the workers.'],
  upstream: null,
  limit: null,
  isThrottled: false,
};

t.test('beside an idle upstream, the slots are named with the number that the quota needs', async (t) => {
  const s = await setup(t, { limit: 1000, per: 60 });
  await s.putUpstream('idle');
  await s.settle((await s.claim(2)).jobs, { endedAfterMs: 20_000 });
  t.strictSame(await s.views(), unexplained);

  await s.claim(32);
  // 1,000 calls of 20 s in a minute are 334 at once, and an eighth of the slots stays free.
  const cause =
    '28 of 32 worker slots are in use, and the rest are kept for other work: if api handles more calls at once, its quota needs SLUICE_CONCURRENCY=384; otherwise, set max_in_flight in a rate limit.';
  const explain = [
    { kind: 'slot', detail: /if api handles more .*SLUICE_CONCURRENCY=384; otherwise, set max_in_flight/ },
  ];
  t.match(await s.views(), strictly({ explain, batch: cause, advice: [cause], upstream: cause }));

  const second = await newWorker(s.database);
  t.strictSame(await s.views(), unexplained, 'another worker has slots');
  await s.claim(32, second);
  t.match((await s.views()).batch, /=192 in each of 2 processes/);
  await s.putLimit('flight', { limit: null, per: 1, max_in_flight: 140, upstreams: ['api'] });
  t.match((await s.views()).batch, /=80 in each/, 'the tightest limit decides');
});

t.test('an account that leaves slots to other accounts waits for slots', async (t) => {
  const s = await setup(t, { limit: 1000, per: 60, by_partition: true });
  await s.addJobs({ count: 1, partitionKey: 'other' });
  await s.settle((await s.claim(4)).jobs, { endedAfterMs: 20_000 });
  await s.claim(32);
  t.match((await s.views()).batch, /^28 of 32 .*=384; otherwise/);
});

t.test('reserved slots are not free for other queues, and no number is given before a call has ended', async (t) => {
  const s = await setup(t, { limit: 1000, per: 60 });
  await s.putQueue('urgent', { reserved_slots: 10 });
  await s.claim(32);
  t.match((await s.views()).batch, /^22 of 32 .* or raise SLUICE_CONCURRENCY; otherwise/);
});

t.test(
  'a backlog under a limit for each process names the limit, and is no problem until tokens stay unused',
  async (t) => {
    const s = await setup(t, { limit: 5, per: 1, scope: 'process' });
    const { memory } = await s.claim(32);
    const reportAfter = (ms: number) =>
      renewLease(s.database, s.workerId, 3600, bucketLevels(memory, Date.parse(memory.buckets!.quota!.anchor_at) + ms));
    await reportAfter(500);
    const cause = 'Calls wait for the rate limit quota, which allows each process 5 per 1 s.';
    const { advice, ...views } = await s.views();
    t.match(
      views,
      strictly({ explain: [{ kind: 'window', name: 'quota' }], batch: cause, limit: cause, isThrottled: true }),
    );
    t.strictSame(advice, []);
    await reportAfter(5_000);
    t.strictSame(await s.views(), unexplained);
  },
);
