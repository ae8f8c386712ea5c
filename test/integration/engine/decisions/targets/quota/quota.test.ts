/** What an upstream says about its own quota closes it in time, and never opens more than the rate limits do. */
import t from 'tap';
import { fn } from '../../../../../../src/db/functions.ts';
import {
  costsByUnit,
  type QuotaLeft,
  readQuota,
} from '../../../../../../src/engine/decisions/outcome/quotas/rate-headers.ts';
import { readPlannedObstacles } from '../../../../../../src/engine/io/reports/read-obstacles.ts';
import type { ClaimedJob } from '../../../../../../src/engine/model/jobs/job.ts';
import { newWorker, throttledFor, useClaims } from '../../../../../support/claims.ts';
import { runInItsTime, SimulatedApi } from '../../../../../support/simulated-api.ts';
import { useSteppedClaims } from '../../../../../support/stepped-claims.ts';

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
  await store.settle((await store.claim(1)).jobs, { quota: left(40, 3) });
  const [first, later] = (await store.claim(2)).jobs;
  await store.setClock(start + 0.005 * second);
  await store.settle([first!], { quota: left(0, 3) });
  await store.settle([later!], { quota: left(7, 3) });
  t.equal((await store.claim(10)).jobs.length, 0, 'an answer that was under way does not open it');
  const rows = await store.database.query('select reason, header, job_id from sluice.targets');
  t.same(rows, [{ reason: 'quota_used', header: 'r=0;t=3', job_id: first!.jobId }]);
  await store.setClock(start + 2.99 * second);
  t.equal((await store.claim(10)).jobs.length, 0);
  await store.setClock(start + 3.01 * second);
  const asking = await store.claimAll(10);
  t.equal(asking.length, 1, 'then one call asks how much has returned');
  await store.settle(asking, { quota: left(49, 3) });
  t.equal((await store.claim(10)).jobs.length, 10, 'then as many as there are slots');
});

t.test('long calls that the upstream has counted already do not keep others from starting', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api', { rate_headers: 'delta' });
  await store.addJobs({ count: 40 });
  const start = (await store.clockUs()) + 10 * second;
  await store.setClock(start);
  await store.settle((await store.claim(1)).jobs);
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
  await store.settle(first, { quota: null });
  const [a, b, ...running] = (await store.claim(10)).jobs;
  t.equal(running.length, 8);
  await store.settle([a!], { quota: left(12, 60) });
  await store.settle([b!], { quota: null });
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

t.test('claims beyond the slots of the fleet stay within a quota, also in its first window', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { rate_headers: 'auto' });
  await store.addJobs({ count: 150 });
  await store.wait(60);
  const first = await store.claimAll(32);
  t.equal(first.length, 1, 'one call asks, however long the jobs have waited');
  await store.settle(first, { quota: left(99, 3, 100) });
  const other = await store.claim(20, await newWorker(store.database));
  t.equal(other.jobs.length + (await store.claimAll(32)).length, 99);
});

for (const latencyMs of [20, 2_000]) {
  t.test(`a bucket whose reset gives back only two calls is used, with calls of ${latencyMs} ms`, async (t) => {
    const store = await useClaims(t, { max: 1 });
    await store.putUpstream('api', { rate_headers: 'ietf' });
    await store.addJobs({ count: 60 });
    const api = new SimulatedApi([{ kind: 'bucket', limit: 2, perMs: 1_000, burst: 30 }]);
    await runInItsTime(store, api, {
      seconds: 8,
      slots: 32,
      rateHeaders: 'ietf',
      latencyMs: () => latencyMs,
      answer: (call, endMs) => ({
        headers: {
          'ratelimit-policy': '"x";q=30;w=15',
          ratelimit: `"x";r=${Math.floor(api.left(0, call, endMs))};t=1`,
        },
      }),
    });
    t.equal(api.refused.length, 0);
    t.ok(api.accepted.length >= 0.8 * 46, `${api.accepted.length} of 46 calls`);
  });
}

t.test('the tokens that are left are compared with the costs of the next jobs', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { rate_headers: 'openai' });
  const report = (job: ClaimedJob, tokens: number) => {
    const headers = {
      'x-ratelimit-remaining-requests': '50',
      'x-ratelimit-reset-requests': '100ms',
      'x-ratelimit-remaining-tokens': String(tokens),
      'x-ratelimit-reset-tokens': '40s',
    };
    return store.settle([job], { quota: readQuota('openai', headers, { nowMs: 0, capMs: 1e9, ...costsByUnit(job) }) });
  };
  const waits = async () => {
    const { obstacles } = await readPlannedObstacles(store.database, 'default', [
      { queue: 'default', upstream: 'api', partitionKey: '' },
    ]);
    return obstacles.flatMap((each) => (each.is === 'cooldown' ? each.reason : []));
  };
  await store.addJobs({ count: 1, costs: { tokens: 6_000 } });
  await store.addJobs({ count: 5, costs: { tokens: 10 } });
  await store.addJobs({ count: 2, costs: { tokens: 6_000 } });
  await report((await store.claimAll(32))[0]!, 4_000);
  t.same(await waits(), []);
  const small = await store.claimAll(32);
  t.equal(small.length, 5, 'the small jobs run');
  for (const [nth, job] of small.entries()) await report(job, 3_990 - 10 * nth);
  await store.wait(39);
  t.equal((await store.claimAll(32)).length, 0, 'a large job waits for the reset of the tokens');
  t.same(await waits(), ['quota_used']);
  await store.wait(1.01);
  t.equal((await store.claimAll(32)).length, 1);
});

t.test('after a reset, a success without a quota ends the asking, and a server error does not', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { rate_headers: 'auto' });
  await store.addJobs({ count: 9 });
  await store.settle(await store.claimAll(9), { quota: left(0, 3) });
  await store.wait(3.01);
  await store.settle(await store.claimAll(9), { status: 502 });
  await store.settle(await store.claimAll(9));
  t.same(await store.database.query('select kind from sluice.targets'), []);
  t.equal((await store.claimAll(9)).length, 6);
});

for (const { returns, callMs, expected } of [
  { returns: 20, callMs: 400, expected: 20 },
  { returns: 6, callMs: 400, expected: 1 },
]) {
  t.test(`after a reset gave back ${returns} of 20 calls of ${callMs} ms, ${expected} start at the next`, async (t) => {
    const store = await useSteppedClaims(t);
    await store.putUpstream('api', { rate_headers: 'ietf' });
    await store.addJobs({ count: 30 });
    for (const calls of [0, returns - 1, 0]) {
      const { jobs } = await store.claim(1);
      await store.wait(callMs / 1000);
      await store.settle(jobs, { quota: left(calls, 3, 20), endedAfterMs: callMs });
      await store.wait(calls === 0 ? 3.01 : 0.01);
    }
    t.equal((await store.claimAll(30)).length, expected);
  });
}

t.test('a reset that has passed during a slow call lets one call ask', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { rate_headers: 'epoch' });
  await store.addJobs({ count: 9 });
  const jobs = await store.claimAll(9);
  await store.wait(3);
  const headers = { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': '1800000001' };
  const quota = readQuota('epoch', headers, { nowMs: 1_800_000_003_000, callMs: 3_000, capMs: 1e9, cost: 1 });
  await store.settle(jobs, { quota });
  t.equal((await store.claimAll(9)).length, 1);
});

t.test('a wait for tokens is listed among the cooldowns of its upstream', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { rate_headers: 'openai' });
  await store.addJobs({ count: 2, costs: { tokens: 6_000 } });
  const headers = { 'x-ratelimit-remaining-tokens': '4000', 'x-ratelimit-reset-tokens': '40s' };
  await store.settle(await store.claimAll(9), {
    quota: readQuota('openai', headers, { nowMs: 0, capMs: 1e9, cost: 6_000 }),
  });
  t.same(await store.database.query(`select reason, header from ${fn}.cooldowns()`), [
    { reason: 'quota_used', header: 'x-ratelimit-remaining-tokens: 4000, x-ratelimit-reset-tokens: 40s' },
  ]);
});

for (const { when, limit, expected } of [
  { when: 'beyond the reset', limit: { limit: 1, per: 3_600 }, expected: 5 },
  { when: 'for ever', limit: { limit: 0, per: 1 }, expected: 5 },
  { when: 'for a moment', limit: { limit: 1, per: 10 }, expected: 0 },
]) {
  t.test(`while its rate limit holds a large job ${when}, ${expected} small jobs of another queue run`, async (t) => {
    const store = await useSteppedClaims(t);
    await store.putUpstream('api', { rate_headers: 'openai' });
    await store.putQueue('nightly', {});
    await store.addJobs({ count: 1 });
    await store.settle(await store.claimAll(9));
    await store.putLimit('own', { limit: 1, per: limit.per, queues: ['nightly'] });
    await store.addJobs({ count: 2, queue: 'nightly', costs: { tokens: 6_000 } });
    const headers = { 'x-ratelimit-remaining-tokens': '4000', 'x-ratelimit-reset-tokens': '40s' };
    await store.settle(await store.claimAll(9), {
      quota: readQuota('openai', headers, { nowMs: 0, capMs: 1e9, cost: 6_000 }),
    });
    if (limit.limit === 0) await store.putLimit('own', { ...limit, queues: ['nightly'] });
    await store.addJobs({ count: 5, costs: { tokens: 10 } });
    t.equal((await store.claimAll(9)).length, expected);
  });
}

t.test('headers that are all 0 state no quota, so calls do not run one at a time', async (t) => {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { rate_headers: 'auto' });
  await store.addJobs({ count: 9 });
  const headers = { 'x-ratelimit-limit': '0', 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': '0' };
  const quota = readQuota('auto', headers, { nowMs: 0, callMs: 20, capMs: 1e9, cost: 1 });
  await store.settle(await store.claimAll(9), { quota });
  await store.wait(0.01);
  t.equal((await store.claimAll(9)).length, 8);
});
