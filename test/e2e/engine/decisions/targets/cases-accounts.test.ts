/** The trouble of one account stays its own: a dead host, a throttle, an empty quota or slow answers. */
import { createServer } from 'node:net';
import t, { type Test } from 'tap';
import { systemClock as clock } from '../../../../../src/system/clock.ts';
import { eventually } from '../../../../support/eventually.ts';
import { listen } from '../../../../support/listen.ts';
import { recordingServer } from '../../../../support/vault-api.ts';
import { Gate } from '../../../../support/worker.ts';
import { addShop, useStage } from './cases-stage.ts';

async function setup(t: Test, limit: number | undefined, fields: object = {}) {
  const stage = await useStage(t, (await recordingServer(t)).url, { accounts: 'required', ...fields });
  if (limit !== undefined) await stage.putLimit('per-shop', { limit, per: 1, by_partition: true, upstreams: ['api'] });
  return stage;
}

t.test('twenty shops with dead hosts do not delay a healthy shop', async (t) => {
  const stage = await setup(t, 2, { retry: { base_ms: 100 } });
  const called = new Set<string>();
  const dead = Array.from({ length: 20 }, (_, nth) => `dead-${nth}`);
  for (const shop of dead) {
    const host = createServer((socket) => {
      called.add(shop);
      socket.resetAndDestroy();
    });
    await stage.putAccount(shop, { base_url: `http://127.0.0.1:${await listen(t, host)}` });
  }
  const healthy = await addShop(t, stage, 'healthy');
  await stage.add(dead);
  await stage.work({ concurrency: 32 });
  await eventually('each dead host was called', () => called.size === dead.length);
  const running = () => stage.get<{ items: unknown[] }>('/v1/jobs?state=running');
  await eventually('the failures are stored', async () => (await running()).body.items.length === 0);

  const { jobs } = await stage.completed(await stage.addJobs('order', 3, { partition_key: 'healthy' }));
  t.equal(jobs.succeeded, 3);
  t.equal(healthy.calls.length, 3);
});

for (const [trouble, reply] of Object.entries({
  'a 429': { status: 429, headers: { 'retry-after': '3600' } },
  'an empty quota': { headers: { 'ratelimit-limit': '100', 'ratelimit-remaining': '0', 'ratelimit-reset': '3600' } },
})) {
  t.test(`without any limit, ${trouble} at the host of one account closes only that account`, async (t) => {
    const stage = await setup(t, undefined, { rate_headers: 'auto' });
    const closed = await addShop(t, stage, 'closed', () => reply);
    await addShop(t, stage, 'open');
    await stage.work();
    await stage.addJobs('first', 1, { partition_key: 'closed' });
    await eventually('a cooldown', async () => (await stage.upstream()).cooldowns.length > 0);

    await stage.addJobs('waiting', 5, { partition_key: 'closed' });
    const { jobs } = await stage.completed(await stage.addJobs('other', 50, { partition_key: 'open' }));
    t.equal(jobs.succeeded, 50);
    t.equal(closed.calls.length, 1, 'the closed account gets no further call');
  });
}

async function slowAndFast(t: Test, { hasLimit = true } = {}) {
  const stage = await setup(t, hasLimit ? 20 : undefined, { timeout_ms: 120_000 });
  const gate = new Gate();
  await addShop(t, stage, 'slow', () => gate.pass().then(() => ({})));
  await addShop(t, stage, 'fast');
  const callFast = (name: string, count: number) =>
    stage.addJobs(name, count, { partition_key: 'fast' }).then(stage.completed);
  return { stage, gate, callFast };
}

t.test('an account that has shown itself slow leaves slots for the later jobs of a fast one', async (t) => {
  const { stage, gate, callFast } = await slowAndFast(t);
  await stage.work({ concurrency: 8 });
  await stage.addJobs('first', 1, { partition_key: 'slow' });
  await eventually('the first slow call', () => gate.waiting === 1);
  // The length of this call is the input of the test.
  await clock.sleep(1_200);
  await callFast('early', 3);
  const backlog = await stage.addJobs('backlog', 15, { partition_key: 'slow' });
  await eventually('more slow calls', () => gate.waiting > 1);

  t.equal((await callFast('later', 10)).jobs.succeeded, 10);
  gate.open();
  t.equal((await stage.completed(backlog)).jobs.succeeded, 15);
});

t.test('if a slow and a fast account begin together, the fast one ends while the slow calls last', async (t) => {
  const { stage, gate, callFast } = await slowAndFast(t);
  await stage.addJobs('backlog', 60, { partition_key: 'slow' });
  const [{ jobs }] = await Promise.all([callFast('fast', 70), stage.work({ concurrency: 32 })]);
  t.equal(jobs.succeeded, 70);
  t.ok(gate.waiting > 1, `${gate.waiting} slow calls are in flight`);
  gate.open();
});

t.test('many new accounts that turn out slow leave slots to accounts that are known to be fast', async (t) => {
  const { stage, gate, callFast } = await slowAndFast(t);
  const { url } = await recordingServer(t, () => gate.pass().then(() => ({})));
  const crowd = Array.from({ length: 20 }, (_, nth) => `new-${nth}`);
  for (const shop of crowd) await stage.putAccount(shop, { base_url: url });
  await stage.work({ concurrency: 8 });
  await stage.addJobs('first', 1, { partition_key: 'slow' });
  await eventually('the first slow call', () => gate.waiting === 1);
  // The length of this call is the input of the test.
  await clock.sleep(1_200);
  await callFast('early', 3);
  await stage.add(crowd);
  await eventually('calls of the new accounts', () => gate.waiting > 5);

  t.equal((await callFast('later', 10)).jobs.succeeded, 10);
  t.equal(gate.waiting, 7);
  gate.open();
});

t.test('a new account gets the slot that one slow account has left', async (t) => {
  const { stage, gate, callFast } = await slowAndFast(t, { hasLimit: false });
  await addShop(t, stage, 'new');
  await stage.addJobs('backlog', 15, { partition_key: 'slow' });
  await stage.work({ concurrency: 8 });
  await eventually('the slow calls', () => gate.waiting === 7);
  // The length of these calls is the input of the test.
  await clock.sleep(1_200);
  await callFast('early', 3);

  const first = await stage.addJobs('first', 5, { partition_key: 'new' });
  // Without recent fast calls, no lane would count as slow.
  for (let round = 0; round < 10; round++) await callFast(`round-${round}`, 1);
  t.ok((await stage.batch(first)).jobs.succeeded, 'it is served beside the fast account');
  gate.open();
  t.equal((await stage.completed(first)).jobs.succeeded, 5);
});
