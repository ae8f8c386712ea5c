/** The GET jobs with which `sluice sync` checks a 404. They leave nothing for a person. */
import { rmSync } from 'node:fs';
import t, { type Test } from 'tap';
import { eventually } from '../../../support/eventually.ts';
import { expectError } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { type isSubmission, isWrite, killed, useShops, usualFlags } from './shop-nights.ts';

const { client, database, setup } = await useShops();
const prices = { mug: 9, pot: 30 };

/** The mug has got its first 404, so the next run reads. */
async function beforeReads(t: Test, flags = usualFlags) {
  const site = await setup(t, { mug: 8, pot: 30 }, { flags });
  site.shop.remove('mug');
  await site.night(prices, 1, ['PUT mug'], { mug: 'missing' });
  const reads = async () => (await site.jobs()).filter((job) => job.method === 'GET');
  async function checkNoReadIsLeft() {
    const all = await reads();
    const left = all.filter((job) => job.state !== 'succeeded' && (job.dismissed_at === null || job.ended_at === null));
    t.strictSame({ hasRead: all.length > 0, left: left.map((job) => job.state) }, { hasRead: true, left: [] });
  }
  return { ...site, reads, checkNoReadIsLeft };
}

t.test('a read has the account, the queue and the constant headers, an expiry, and no ordering key', async (t) => {
  await client.admin.queues.put('nightly', {});
  const lane = ['--queue', 'nightly', '--partition-key', 'north'];
  const headers = ['--header', 'X-Version: 7', '--header', 'X-Product: {sku}'];
  const { shop, synced, reads, jobOf } = await beforeReads(t, [...usualFlags, ...lane, ...headers]);
  await synced(prices, ['PUT mug', 'POST mug']);
  const read = { queue: 'nightly', partition_key: 'north', ordering_key: null, expires_at: /^\d{4}-/ };
  t.match(await reads(), strictly([read, read]));
  t.not((await reads())[0].correlation_id, (await jobOf('pot')).correlation_id);
  t.strictSame(
    shop.seen.filter(({ method }) => method === 'GET').map(({ headers }) => headers['x-version']),
    ['7', '7'],
  );
});

for (const [status, attempts] of [
  [404, 1],
  [500, 3],
]) {
  t.test(`a read that gets a ${status} ends after ${attempts} of three attempts, and is dismissed`, async (t) => {
    const { shop, night, synced, checkNoReadIsLeft, deadLetters } = await beforeReads(t);
    shop.readFaults.set('*', status);
    await night(prices, 5, ['PUT mug'], { mug: 'unproven' });
    t.equal(shop.reads.filter((sku) => sku === 'pot').length, attempts);
    await checkNoReadIsLeft();
    shop.readFaults.clear();
    await synced(prices, ['PUT mug', 'POST mug']);
    await checkNoReadIsLeft();
    t.strictSame(await deadLetters(), []);
  });
}

t.test('a read that gets a 401 leaves no job, but its stop stays', async (t) => {
  const { shop, upstream, run, night, callsEnd, checkNoReadIsLeft } = await beforeReads(t);
  expectError(t, /the upstream refuses all calls/);
  shop.readFaults.set('*', 401);
  const { stderr } = await night(prices, 5, ['PUT mug'], { mug: 'unproven' });
  t.match(stderr, /mug.*401/);
  await checkNoReadIsLeft();
  t.equal((await database.query(`select from sluice.stops where state <> 'resumed'`)).length, 1, 'the stop stays');
  // A new job may try a stopped lane once.
  shop.faults.set('*', 401);
  t.match(await run(prices), strictly({ code: 5, report: { troubles: [{ key: 'mug', trouble: 'blocked' }] } }));
  await checkNoReadIsLeft();
  shop.faults.clear();
  shop.readFaults.clear();
  await client.admin.upstreams.resume(upstream);
  await callsEnd();
  t.strictSame([(await run(prices)).code, shop.list()], [0, ['mug 9', 'pot 30']]);
  await checkNoReadIsLeft();
});

const isRead: typeof isSubmission = (input, init) => isWrite(input, init) && /"GET"/.test(String(init?.body));

/** Pauses the upstream just before each read is submitted. */
function pausing(upstream: string, next: typeof fetch = fetch): typeof fetch {
  return async (input, init) => {
    if (isRead(input, init)) await client.admin.upstreams.pause(upstream);
    return next(input, init);
  };
}

t.test('a pause ends the wait for a read, which is never sent', async (t) => {
  const { shop, upstream, run, checkNoReadIsLeft } = await beforeReads(t);
  const { code } = await run(prices, { fetch: pausing(upstream) });
  t.strictSame([code, shop.calls, shop.reads], [5, ['PUT mug'], []]);
  await checkNoReadIsLeft();
});

t.test('--max-wait ends the wait for a read, and the next run dismisses it', async (t) => {
  const { shop, run, synced, callsEnd, checkNoReadIsLeft } = await beforeReads(t);
  let release = () => {};
  shop.readFaults.set('*', new Promise<void>((resolve) => (release = resolve)));
  t.teardown(() => release());
  // A run whose time is over before its read does not count.
  await eventually('a run that reads', async () => {
    const { code } = await run(prices, { flags: ['--max-wait', '1s'] });
    return code === 0 || shop.reads.length > 0;
  });
  t.strictSame(shop.list(), ['pot 30']);
  shop.readFaults.clear();
  release();
  await callsEnd();
  shop.calls.length = 0;
  await synced(prices, ['PUT mug', 'POST mug']);
  await checkNoReadIsLeft();
});

t.test('the next run cancels the waiting read of a killed run, also if it needs no read', async (t) => {
  const { upstream, run, checkNoReadIsLeft } = await beforeReads(t, ['--path', '/products']);
  const kill = killed('after', isRead);
  t.equal((await run(prices, { ...kill, fetch: pausing(upstream, kill.fetch) })).code, 130);
  t.equal((await run({ pot: 30 })).code, 0);
  await checkNoReadIsLeft();
});

t.test('a kill after any write of a run that reads doubles nothing, and leaves no read', async (t) => {
  let step = 0;
  for (let code = 130; code === 130; step++) {
    const { shop, run, callsEnd, checkNoReadIsLeft, deadLetters } = await beforeReads(t);
    let writes = 0;
    ({ code } = await run(
      prices,
      killed('after', (input, init) => isWrite(input, init) && writes++ === step),
    ));
    await callsEnd();
    const next = await run(prices);
    t.strictSame([next.code, shop.list(), await deadLetters()], [0, ['mug 9', 'pot 30'], []], `write ${step}`);
    await checkNoReadIsLeft();
  }
  t.ok(step > 4, 'runs were killed at the update, both reads and the create');
});

t.test('the read that a killed run has left does not stop a new state', async (t) => {
  const { upstream, state, run, reads, checkNoReadIsLeft } = await beforeReads(t);
  const kill = killed('after', isRead);
  t.equal((await run(prices, { ...kill, fetch: pausing(upstream, kill.fetch) })).code, 130);
  t.match(await reads(), strictly([{ ended_at: null }]));
  rmSync(state);
  const { code, report } = await run({ cup: 4 }, { flags: ['--new'] });
  t.match([code, report], strictly([5, { troubles: [{ key: 'cup', trouble: 'blocked' }] }]));
  await checkNoReadIsLeft();
});
