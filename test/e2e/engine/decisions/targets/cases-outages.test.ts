/** An API that is down costs at most one job, repeats no job that forbids it, and is forgotten with its address. */
import t, { type Test } from 'tap';
import { systemClock as clock } from '../../../../../src/system/clock.ts';
import { eventually } from '../../../../support/eventually.ts';
import { recordingServer } from '../../../../support/vault-api.ts';
import { Gate } from '../../../../support/worker.ts';
import { addShop, keyOf, numberOf, useStage, withWorkers } from './cases-stage.ts';

const fewAttempts = { retry: { max_attempts: 2, base_ms: 10, cap_ms: 20 } };

/** Answers with this status from its first call on, until `downMs` have passed. */
function downFor(t: Test, downMs: number, status: number) {
  let upAtMs: number | undefined;
  return recordingServer(t, () => {
    upAtMs ??= clock.monotonicMs() + downMs;
    return clock.monotonicMs() < upAtMs ? { status } : {};
  });
}

t.test('an outage fails at most one job of a FIFO lane, and the others keep their order', async (t) => {
  const failedCalls = 5;
  let arrived = 0;
  const host = await recordingServer(t, () => ({ status: ++arrived <= failedCalls ? 503 : 200 }));
  const stage = await useStage(t, host.url, fewAttempts);
  await stage.putQueue('ordered', { ordering: 'fifo' });
  const id = await stage.addJobs('job', 12, { queue: 'ordered' });
  await stage.work();
  const { jobs } = await stage.completed(id);
  t.ok(jobs.succeeded! >= 11, `${jobs.failed} jobs failed`);
  const succeeded = host.calls.slice(failedCalls).map(numberOf);
  t.same(
    succeeded,
    succeeded.toSorted((a, b) => a - b),
  );
});

t.test('an outage fails at most one job if new jobs are rare', async (t) => {
  let status = 503;
  const host = await recordingServer(t, () => ({ status }));
  const stage = await useStage(t, host.url, fewAttempts);
  await stage.work();
  // Each job arrives after the one before has failed. Two that fail at the same moment may just be bad jobs.
  await stage.completed(await stage.addJobs('a', 1));
  const ids: string[] = [];
  for (const name of ['b', 'c', 'd']) {
    const enough = host.calls.length + fewAttempts.retry.max_attempts;
    ids.push(await stage.addJobs(name, 1));
    await eventually('as many calls as a job has attempts', () => host.calls.length >= enough);
  }
  status = 200;
  for (const id of ids) t.equal((await stage.completed(id)).jobs.succeeded, 1);
});

t.test('an outage repeats no job with max_attempts 1', async (t) => {
  const host = await downFor(t, 1_000, 504);
  const stage = await useStage(t, host.url);
  const id = await stage.addJobs('job', 100, { max_attempts: 1 });
  await stage.work({ concurrency: 32 });
  await stage.completed(id);
  t.equal(new Set(host.calls.map(keyOf)).size, 100);
  t.equal(host.calls.length, 100);
});

t.test('a new address ends the outage of the old one', async (t) => {
  const gate = new Gate();
  let holds = false;
  const old = await recordingServer(t, async () => {
    if (holds) await gate.pass();
    return { status: 503 };
  });
  const stage = await useStage(t, old.url, { timeout_ms: 120_000 });
  const before = await stage.addJobs('before', 12);
  await stage.work({ concurrency: 16 });
  await eventually('an outage', async () => (await stage.upstream()).cooldowns.some((c) => c.reason === 'outage'));
  holds = true;
  await eventually('a probe of the old address', () => gate.waiting > 0);

  await stage.moveTo((await recordingServer(t)).url);
  t.same((await stage.upstream()).cooldowns, []);
  const after = await stage.completed(await stage.addJobs('after', 20));
  t.equal(after.jobs.succeeded, 20, 'the new jobs do not wait for that probe');
  gate.open();
  await stage.until('the end of the probe', before, ({ jobs }) => !jobs.running);
  t.same((await stage.upstream()).cooldowns, [], 'its late failure does not close the new address');
});

t.test('a new address ends the pace of the old one', async (t) => {
  let acceptedMs = Number.NEGATIVE_INFINITY;
  const old = await recordingServer(t, () => {
    if (clock.monotonicMs() - acceptedMs < 100) return { status: 429 };
    acceptedMs = clock.monotonicMs();
    return {};
  });
  const stage = await useStage(t, old.url);
  await stage.addJobs('job', 100);
  await withWorkers(stage, [{}], () => eventually('a pace', async () => (await stage.upstream()).paces.length > 0));
  await stage.moveTo(old.url);
  t.equal((await stage.upstream()).paces.length, 1, 'a PUT with the same address keeps it');
  await stage.moveTo((await recordingServer(t)).url);
  t.same((await stage.upstream()).paces, []);
});

t.test("a new address of an account ends the quota that the account's old host reported", async (t) => {
  const stage = await useStage(t, (await recordingServer(t)).url, { rate_headers: 'auto' });
  const headers = { 'ratelimit-limit': '100', 'ratelimit-remaining': '0', 'ratelimit-reset': '3600' };
  await addShop(t, stage, 'shop', () => ({ headers }));
  await stage.work();
  await stage.completed(await stage.addJobs('first', 1, { partition_key: 'shop' }));
  await eventually('a cooldown', async () => (await stage.upstream()).cooldowns.length > 0);
  const waiting = await stage.addJobs('waiting', 5, { partition_key: 'shop' });

  const moved = await addShop(t, stage, 'shop');
  t.equal((await stage.completed(waiting)).jobs.succeeded, 5);
  t.equal(moved.calls.length, 5);
});

t.test('three replicas do not deadlock while an API goes up and down', async (t) => {
  let arrived = 0;
  let downAfter = 40;
  const host = await recordingServer(t, async () => {
    arrived += 1;
    const isDown = arrived > downAfter;
    await clock.sleep(arrived % 3);
    return { status: isDown ? 503 : 200 };
  });
  const outage = { failures: 2 };
  const stage = await useStage(t, host.url, {
    outage,
    retry: { max_attempts: 20, base_ms: 1, cap_ms: 1 },
    pace: 'off',
  });
  await stage.putLimit('each', { limit: null, by_partition: true, upstreams: ['api'] });
  const [{ name }] = (await stage.database.query('select current_database() as name')) as [{ name: string }];
  await stage.database.query(`alter database ${name} set deadlock_timeout = '20ms'`);
  for (const key of ['a', 'b', 'c', 'd']) await stage.addJobs(key, 1_000, { partition_key: key });

  await withWorkers(stage, Array(3).fill({ concurrency: 16 }), async (wake) => {
    for (let outages = 0; outages < 30; outages += 1) {
      await eventually('an outage', async () => {
        wake();
        return arrived > downAfter + 3 && (await stage.upstream()).cooldowns.length > 0;
      });
      // Enough successes for the calls of all replicas to return.
      downAfter = arrived + 40;
      await stage.send('POST', '/admin/upstreams/api/resume');
    }
  });
  const counted = 'select deadlocks::int from pg_stat_database where datname = current_database()';
  t.same(await stage.database.query(counted), [{ deadlocks: 0 }]);
});
