/** What an upstream says about its own quota closes it in time, and never opens more than the rate limits do. */
import t from 'tap';
import { noQuota, type QuotaLeft } from '../../src/engine/outcome/rate-headers.ts';
import { throttledFor, useClaims } from '../support/claims.ts';
import { runInItsTime, SimulatedApi } from '../support/simulated-api.ts';

const second = 1_000_000;

function left(calls: number, seconds: number, size: number | null = 50): QuotaLeft {
  return { calls, size, resetMs: seconds * 1000, header: `r=${calls};t=${seconds}` };
}

t.test('after an answer that nothing is left, no call starts until the reset', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'ietf' });
  await store.addJobs({ count: 20 });
  const start = (await store.clockUs()) + 2 * second;
  await store.setClock(start);
  const [first, later] = (await store.claim(2)).jobs;
  await store.settle([first!], { quota: left(0, 3) });
  await store.settle([later!], { quota: left(7, 3) });
  t.equal((await store.claim(10)).jobs.length, 0, 'an answer that was under way does not open it');
  const rows = await store.database.query('select reason, header, job_id from sluice.targets');
  t.same(rows, [{ reason: 'quota_used', header: 'r=0;t=3', job_id: first!.jobId }]);
  await store.setClock(start + 2.99 * second);
  t.equal((await store.claim(10)).jobs.length, 0);
  await store.setClock(start + 3.01 * second);
  t.equal((await store.claim(10)).jobs.length, 10, 'then as many as there are slots');
});

t.test('long calls that the upstream has counted already do not keep others from starting', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'delta' });
  await store.addJobs({ count: 40 });
  const start = (await store.clockUs()) + 10 * second;
  await store.setClock(start);
  t.equal((await store.claim(20)).jobs.length, 20);
  await store.setClock(start + 10 * second);
  const { jobs } = await store.claim(1);
  await store.settle(jobs, { quota: left(5, 30) });
  t.equal((await store.claim(12)).jobs.length, 5);
  await store.putUpstream('api', { rate_headers: 'off' });
  await store.setClock(start + 11 * second);
  t.equal((await store.claim(12)).jobs.length, 12, 'without the headers there is no such bound');
});

t.test('before the first answer one call asks, and more follow only if it takes long', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'ietf' });
  // The wait for the first answer counts from when the first jobs are added.
  const start = (await store.clockUs()) + 60 * second;
  await store.setClock(start);
  await store.addJobs({ count: 60 });
  const [first] = await store.claimAll(50);
  t.ok(first);
  t.equal((await store.claimAll(50)).length, 0);
  await store.setClock(start + 3.5 * second);
  t.equal((await store.claimAll(50)).length, 7);
  await store.settle([first!], { quota: left(30, 60) });
  t.equal((await store.claimAll(50)).length, 23);
});

t.test('an upstream that enforces half of the declared quota refuses nothing', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'ietf' });
  await store.putLimit('declared', { limit: 100, per: 10, upstreams: ['api'] });
  await store.addJobs({ count: 400 });
  await store.database.query('update sluice.workers set concurrency = 100');
  const api = new SimulatedApi([{ kind: 'fixed', limit: 50, perMs: 10_000 }]);
  await runInItsTime(store, api, {
    seconds: 40,
    slots: 100,
    rateHeaders: 'ietf',
    latencyMs: (job) => 50 + (Number(job.idempotencyKey.slice(1)) % 7) * 90,
    answer: (call, endMs) => ({
      headers: { ratelimit: `"x";r=${api.left(0, call, endMs)};t=${(api.endsMs(0, call) - endMs) / 1000}` },
    }),
  });
  t.equal(api.refused.length, 0);
  t.ok(api.accepted.length >= 0.85 * 4 * 50, `${api.accepted.length} of 200 calls`);
});

t.test('the largest quota, and a wait with NUL, do not keep a job running', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'delta' });
  await store.addJobs({ count: 2 });
  await store.settle((await store.claim(1)).jobs, { quota: left(2_147_483_647, 60, null) });
  await store.settle((await store.claim(1)).jobs, {
    ...throttledFor(null),
    throttle: { delayMs: null, header: '1\0' },
  });
  t.same(await store.database.query('select job_id from sluice.running_jobs'), []);
  t.same(await store.database.query('select header from sluice.targets'), [{ header: '1\ufffd' }]);
});

t.test('a success without a quota ends the wait for the first answer, but lifts no reported quota', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'auto' });
  await store.setClock((await store.clockUs()) + 60 * second);
  await store.addJobs({ count: 60 });
  const first = await store.claimAll(50);
  t.equal(first.length, 1);
  await store.settle(first, { quota: noQuota });
  const [a, b, ...running] = (await store.claim(10)).jobs;
  t.equal(running.length, 8);
  await store.settle([a!], { quota: left(12, 60) });
  await store.settle([b!], { quota: noQuota });
  t.equal((await store.claimAll(50)).length, 4, 'the calls that were running count');
});

t.test('"auto" waits half a second at most for the first answer', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'auto' });
  const start = (await store.clockUs()) + 60 * second;
  await store.setClock(start);
  await store.addJobs({ count: 30 });
  t.equal((await store.claimAll(50)).length, 1);
  await store.setClock(start + 0.5 * second);
  t.equal((await store.claimAll(50)).length, 29);
});
