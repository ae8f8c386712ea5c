/** What `sluice sync` does after a call that has confirmed nothing, and after a person has acted on its job. */
import t from 'tap';
import { eventually } from '../../../support/eventually.ts';
import { expectError } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { isSubmission, useShops } from './shop-nights.ts';

const { client, setup } = await useShops();
const isNew = { flags: ['--new'] };

t.test('each run tries a failed call again with the present row, and only its newest job stays visible', async (t) => {
  const { night, synced, deadLetters, jobs } = await setup(t, { mug: 8, cup: 4 });
  const refusals = { mug: 'refused', pot: 'refused' };
  await night({ mug: -1, pot: -1, cup: 5 }, 1, ['PUT mug', 'POST pot', 'PUT cup'], refusals);
  await night({ mug: -1, pot: -1, cup: 5 }, 1, ['PUT mug', 'POST pot'], refusals);
  t.equal((await deadLetters()).length, 2);
  await synced({ mug: 9, pot: 30, cup: 5 }, ['PUT mug', 'POST pot']);
  t.strictSame(await deadLetters(), []);
  const failed = await jobs({ state: 'failed' });
  t.equal(failed.length, 4);
  for (const { job_id } of failed) await t.rejects(client.retryJob(job_id), { status: 409 });
});

t.test('a failed create is dismissed when its row has left the file', async (t) => {
  const { night, synced, deadLetters } = await setup(t);
  await night({ mug: 8, pot: -1 }, 1, ['POST mug', 'POST pot'], { pot: 'refused' }, isNew);
  await synced({ mug: 8 }, []);
  t.strictSame(await deadLetters(), []);
});

t.test('after an update in doubt, a return to the confirmed row is sent', async (t) => {
  const { shop, night, synced, deadLetters } = await setup(t, { mug: 8 });
  shop.faults.set('mug', 'loses_response');
  await night({ mug: 9 }, 1, ['PUT mug', 'PUT mug'], { mug: 'failed' });
  shop.faults.clear();
  await synced({ mug: 8 }, ['PUT mug']);
  t.strictSame(await deadLetters(), []);
});

t.test('a row that returns after a failed delete updates its record', async (t) => {
  const { shop, night, synced } = await setup(t, { mug: 8, pot: 30 });
  shop.nextFaults.set('pot', 422);
  await night({ mug: 8 }, 1, ['DELETE pot'], { pot: 'refused' });
  await synced({ mug: 8, pot: 30 }, ['PUT pot']);
});

t.test('a suspect create is not repeated', async (t) => {
  const { shop, adopting, night, synced } = await setup(t);
  shop.nextFaults.set('mug', 'warns').set('pot', 'captcha');
  const doubts = { mug: 'in_doubt', pot: 'in_doubt' };
  await night({ mug: 8, pot: 30 }, 5, ['POST mug', 'POST pot'], doubts, isNew);
  await night({ mug: 9, pot: 31 }, 5, [], doubts);
  await synced({ mug: 9, pot: 31 }, ['PUT mug', 'POST pot'], { flags: adopting({ mug: shop.idOf('mug'), pot: '' }) });
});

t.test('a create whose answer lacks the id is not repeated, and a corrected --id finds it', async (t) => {
  const { shop, night, synced } = await setup(t);
  shop.answerOf = (id) => `{"product":{"id":${id}}}`;
  await night({ mug: 8 }, 5, ['POST mug'], { mug: 'no_id' }, isNew);
  await night({ mug: 9 }, 5, [], { mug: 'no_id' });
  await synced({ mug: 9 }, ['PUT mug'], { flags: ['--id', '/product/id'] });
});

t.test('a held create stops only its record, and a cancel or a dismissal does not end the doubt', async (t) => {
  const { shop, night, jobOf } = await setup(t);
  shop.nextFaults.set('mug', 'loses_response');
  await night({ mug: 8, cup: 4 }, 5, ['POST mug', 'POST cup'], { mug: 'held' }, isNew);
  await night({ mug: 9, cup: 5 }, 5, ['PUT cup'], { mug: 'held' });
  const { job_id } = await jobOf('mug');
  await client.cancelJob(job_id);
  await night({ mug: 9, cup: 5 }, 5, [], { mug: 'in_doubt' });
  await client.dismissJob(job_id);
  await night({ mug: 9, cup: 5 }, 5, [], { mug: 'in_doubt' });
  t.strictSame(shop.list(), ['cup 5', 'mug 8']);
});

t.test('a receipt gives a held create its id, and one without an id waits for --adopt', async (t) => {
  const { shop, adopting, night, synced, jobOf } = await setup(t, { cup: 4 });
  shop.nextFaults.set('mug', 'loses_response').set('pot', 'loses_response');
  await night({ cup: 4, mug: 8, pot: 30 }, 5, ['POST mug', 'POST pot'], { mug: 'held', pot: 'held' });
  await client.putReceipt((await jobOf('mug')).idempotency_key, {});
  await client.putReceipt((await jobOf('pot')).idempotency_key, { body: { id: shop.idOf('pot') } });
  const prices = { cup: 4, mug: 9, pot: 31 };
  const { stderr } = await night(prices, 5, ['PUT pot'], { mug: 'no_id' });
  t.match(stderr, /mug.*--adopt/);
  await synced(prices, ['PUT mug'], { flags: adopting({ mug: shop.idOf('mug') }) });
});

t.test("a person's retry of a held or a failed create counts", async (t) => {
  const { shop, night, synced, jobOf, callsEnd } = await setup(t);
  shop.nextFaults.set('mug', 'loses_call').set('pot', 422);
  await night({ mug: 8, pot: 30 }, 5, ['POST mug', 'POST pot'], { mug: 'held', pot: 'refused' }, isNew);
  for (const sku of ['mug', 'pot']) await client.retryJob((await jobOf(sku)).job_id);
  await callsEnd();
  await synced({ mug: 8, pot: 31 }, ['POST mug', 'POST pot', 'PUT pot']);
});

t.test("a person's retry just before the run's own try doubles nothing", async (t) => {
  const { shop, night, synced, jobOf, callsEnd } = await setup(t);
  shop.nextFaults.set('mug', 422);
  await night({ mug: 8 }, 1, ['POST mug'], { mug: 'refused' }, isNew);
  const pending = [await jobOf('mug')];
  await synced({ mug: 9 }, ['POST mug', 'PUT mug'], {
    async fetch(input, init) {
      if (isSubmission(input, init) && pending.length > 0) await client.retryJob(pending.pop().job_id).then(callsEnd);
      return fetch(input, init);
    },
  });
});

t.test('after a person has replaced a refused create, the run takes its id and sends the row', async (t) => {
  const { upstream, night, synced, jobOf, callsEnd } = await setup(t);
  await night({ mug: -1, pot: -1 }, 1, ['POST mug', 'POST pot'], { mug: 'refused', pot: 'refused' }, isNew);
  for (const sku of ['mug', 'pot']) {
    const replaces = (await jobOf(sku)).idempotency_key;
    await client.submit(upstream, [{ idempotency_key: sku, path: '/products', body: { sku, price: 1 }, replaces }]);
  }
  await callsEnd();
  await night({ mug: 8, pot: -1 }, 1, ['POST mug', 'POST pot', 'PUT mug', 'PUT pot'], { pot: 'refused' });
  await synced({ mug: 8, pot: 30 }, ['PUT pot']);
});

t.test('calls that a person has cancelled or dismissed are sent by the next run', async (t) => {
  const { upstream, night, synced, jobOf } = await setup(t, { mug: 8, pot: 30 });
  await client.admin.upstreams.pause(upstream);
  await night({ mug: 9, cup: 4 }, 5, [], { mug: 'blocked', pot: 'blocked', cup: 'blocked' });
  await client.cancelJobs({ upstream });
  await client.dismissJob((await jobOf('cup')).job_id);
  await client.admin.upstreams.resume(upstream);
  await synced({ mug: 9, cup: 4 }, ['PUT mug', 'DELETE pot', 'POST cup']);
});

t.test('a run sends its own changes first, and a record gets no call until its earlier one has ended', async (t) => {
  const { shop, run, synced, jobs } = await setup(t, { cup: 4 });
  const release = shop.delay('mug');
  await run({ cup: 4, mug: 8 }, { flags: ['--max-wait', '0s'] });
  const running = synced({ cup: 5, mug: 9 }, ['POST mug', 'PUT cup', 'PUT mug']);
  await eventually('the other change', () => shop.list().includes('cup 5'));
  t.equal((await jobs()).filter((job) => job.metadata.key === 'mug').length, 1);
  release();
  await running;
});

t.test('a lane that a 401 has stopped needs a person, and its calls go on after the resume', async (t) => {
  const { shop, upstream, run, callsEnd, synced } = await setup(t, { mug: 8 });
  expectError(t, /the upstream refuses all calls/);
  shop.faults.set('*', 401);
  t.match(await run({ mug: 9 }), strictly({ code: 5, report: { troubles: [{ key: 'mug', trouble: 'blocked' }] } }));
  shop.faults.clear();
  await client.admin.upstreams.resume(upstream);
  await callsEnd();
  shop.calls.length = 0;
  await synced({ mug: 9 }, []);
});

t.test('a row that is too large for the proxy before Sluice concerns only its record', async (t) => {
  const { write, night } = await setup(t);
  const file = write(
    JSON.stringify([
      { sku: 'mug', price: 8 },
      { sku: 'pot', note: 'x'.repeat(1e6) },
    ]),
    'json',
  );
  const proxy: typeof fetch = async (input, init) =>
    String(init?.body).length > 1e6 ? new Response('too large', { status: 413 }) : fetch(input, init);
  await night(file, 1, ['POST mug'], { pot: 'rejected' }, { ...isNew, fetch: proxy });
});

t.test('a key whose id the API has given to a new record gets no call until it is adopted', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { mug: 8, cup: 4 });
  shop.nextIds.push(shop.idOf('mug'));
  shop.remove('mug');
  await night({ mug: 8, cup: 4, pot: 30 }, 5, ['POST pot'], { mug: 'id_reused' });
  await night({ mug: 9, cup: 4, pot: 30 }, 5, [], { mug: 'id_reused' });
  await night({ cup: 4, pot: 30 }, 5, [], { mug: 'id_reused' });
  await synced({ mug: 9, cup: 4, pot: 30 }, ['POST mug'], { flags: adopting({ mug: '' }) });
});

t.test('a record that always gets a 500 delays no other, also not one that is gone', async (t) => {
  const upstream = { retry: { for_s: 86_400, base_ms: 100 } };
  const first = { bad: 1, worse: 1, mug: 8, pot: 30, cup: 4 };
  const { shop, run, jobOf, callsEnd } = await setup(t, first, { upstream });
  /** The run still waits when the others are done. */
  async function untilDone(prices: Record<string, number>, isDone: () => boolean | Promise<boolean>) {
    const kill = new AbortController();
    const running = run(prices, { signal: kill.signal });
    await eventually('the other records', isDone).finally(() => kill.abort());
    t.equal((await running).code, 130);
  }
  const has = (...products: string[]) => products.every((product) => shop.list().includes(product));
  shop.faults.set('bad', 500).set('worse', 500);
  shop.remove('mug');

  const prices = { bad: 2, worse: 1, mug: 9, pot: 31, cup: 4, jug: 12 };
  await untilDone(prices, async () => has('pot 31', 'jug 12') && (await jobOf('mug')).state === 'failed');
  // The only update of this run fails too, so an unchanged record must show that updates work.
  const next = { bad: 3, worse: 2, mug: 9, pot: 31, cup: 4, pan: 20 };
  await untilDone(next, () => has('mug 9', 'pan 20') && !has('jug 12'));
  shop.faults.clear();
  await callsEnd();
  t.equal((await run(next)).code, 0);
  t.strictSame(shop.list(), ['bad 3', 'cup 4', 'mug 9', 'pan 20', 'pot 31', 'worse 2']);
});

t.test('a delete whose key does not fit into its request concerns only its record', async (t) => {
  const { night, synced } = await setup(t, { mug: 8, 茶: 1, cup: 4 });
  const flags = ['--header', 'X-Sku: {sku}'];
  const { stderr } = await night({ mug: 8, cup: 4 }, 1, ['PUT mug', 'PUT cup'], { 茶: 'rejected' }, { flags });
  t.match(stderr, /茶.*x-sku/);
  await synced({ mug: 8, cup: 4 }, ['PUT mug', 'PUT cup', 'DELETE 茶']);
});
