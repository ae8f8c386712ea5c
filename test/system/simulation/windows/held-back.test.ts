/** FIFO and paced lanes: their share of a window, their order after a stop, and what a claim reads for them. */
import pg from 'pg';
import t from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { stoppedLane } from '../../../support/claims.ts';
import { readsOver } from '../../../support/rows-read.ts';
import { countOf, type SteppedClaims, useSteppedClaims } from '../../../support/stepped-claims.ts';

/** Each call takes one step. */
async function runSteps(store: SteppedClaims, seconds: number, step: number): Promise<ClaimedJob[]> {
  const calls: ClaimedJob[] = [];
  for (let steps = Math.round(seconds / step); steps > 0; steps -= 1) {
    const jobs = await store.claimAll(32);
    await store.wait(step);
    if (jobs.length > 0) await store.settle(jobs);
    calls.push(...jobs);
  }
  return calls;
}

for (const by_partition of [false, true]) {
  t.test(`a FIFO queue gets half of a window beside a bulk queue; by_partition ${by_partition}`, async (t) => {
    const store = await useSteppedClaims(t);
    await store.putQueue('ordered', { ordering: 'fifo' });
    await store.putLimit('shared', { limit: 40, per: 2, by_partition, upstreams: ['api'] });
    for (const queue of ['default', 'ordered']) await store.addJobs({ count: 300, queue });
    await runSteps(store, 2, 0.05);
    const calls = await runSteps(store, 8, 0.05);
    const ordered = countOf(calls, { queue: 'ordered' });
    t.ok(calls.length >= 140, `${calls.length} of 160 calls`);
    t.ok(ordered >= 0.42 * calls.length && ordered <= 0.65 * calls.length, `${ordered} of them in order`);
  });
}

t.test('a paced upstream gets half of a window beside an upstream without a pace', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('paced', { pace: 'even' });
  await store.putLimit('shared', { limit: 40, per: 2, upstreams: ['api', 'paced'] });
  for (const upstream of ['api', 'paced']) await store.addJobs({ count: 300, upstream });
  const calls = await runSteps(store, 8, 0.025);
  const paced = countOf(calls, { upstream: 'paced' });
  t.ok(calls.length >= 140, `${calls.length} of 160 calls`);
  t.ok(paced >= 0.42 * calls.length && paced <= 0.58 * calls.length, `${paced} of them paced`);
});

t.test('a paced upstream keeps its room while a settle has locked it', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('paced', { pace: 'even' });
  await store.putLimit('shared', { limit: 40, per: 2, upstreams: ['api', 'paced'] });
  for (const upstream of ['paced', 'api']) {
    await store.addJobs({ count: 100, upstream });
    await store.wait(0.001);
  }
  const first = await store.claimAll(32);
  const settle = new pg.Client({ connectionString: store.connectionString });
  await settle.connect();
  await settle.query(`begin; select ${fn}.lock_upstream('paced')`);
  await store.wait(0.3);
  const meanwhile = await store.claimAll(32);
  await settle.end();
  const bulk = countOf([...first, ...meanwhile], { upstream: 'api' });
  t.ok(bulk >= 15 && bulk <= 25, `${bulk} of 40 calls for the other upstream`);
});

t.test('a FIFO lane with slow calls keeps only the room that it can use', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putQueue('ordered', { ordering: 'fifo' });
  await store.putLimit('shared', { limit: 40, per: 2, upstreams: ['api'] });
  for (const queue of ['default', 'ordered']) await store.addJobs({ count: 300, queue });
  const calls = await runSteps(store, 9, 0.3);
  t.ok(countOf(calls, { queue: 'ordered' }) >= 26, `${countOf(calls, { queue: 'ordered' })} of 30 calls in order`);
  t.ok(calls.length >= 150, `${calls.length} of 180 calls`);
});

t.test('a paced FIFO lane whose first job waits for its next attempt keeps no room', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { pace: 'even' });
  await store.putQueue('ordered', { ordering: 'fifo' });
  await store.putLimit('shared', { limit: 20, per: 2, by_partition: true, upstreams: ['api'] });
  await store.addJobs({ count: 20, queue: 'ordered' });
  const next = { kind: 'scheduled', reason: null, delayMs: 3_600_000 } as const;
  await store.settle(await store.claimAll(1), { next, outcome: 'error', status: 408 });
  await store.addJobs({ count: 100 });
  const { length } = await runSteps(store, 8, 0.025);
  t.ok(length >= 72, `${length} of 80 calls`);
});

t.test('in a stopped FIFO lane, no later job starts while the job that tries waits for its next attempt', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putQueue('ordered', { ordering: 'fifo' });
  await store.addJobs({ count: 4, queue: 'ordered' });
  await store.settle(await store.claimAll(10), stoppedLane);
  const trying = await store.claimAll(10);
  const next = { kind: 'scheduled', reason: null, delayMs: 1000 } as const;
  await store.settle(trying, { next, outcome: 'unknown', status: null, answeredWithoutThrottle: false });
  await store.wait(0.5);
  t.strictSame(await store.claimAll(10), []);
  const keys = (await store.run(2)).map((job) => job.idempotencyKey);
  t.strictSame(keys, ['k1', 'k2', 'k3', 'k4']);
});

t.test('the claim of a FIFO job does not read the backlog of its lane', async (t) => {
  const store = await useSteppedClaims(t, { fresh: true });
  await store.putQueue('ordered', { ordering: 'fifo' });
  await store.addJobs({ count: 1500, queue: 'ordered' });
  await store.addJobs({ count: 1, queue: 'ordered', runAt: `now() + interval '1 day'` });
  t.strictSame(await readsOver(store, 200, async () => store.settle(await store.claimAll(10))), {});
});
