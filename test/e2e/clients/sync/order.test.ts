/** The order between the calls of `sluice sync` for different records, and the deletes that it takes back. */
import t, { type Test } from 'tap';
import { eventually } from '../../../support/eventually.ts';
import { isSubmission, listOf, numbered, useShops } from './shop-nights.ts';

const { client, setup } = await useShops();
const noWait = { flags: ['--max-wait', '0s'] };
const patient = { retry: { for_s: 86_400, base_ms: 100, cap_ms: 100 } };

t.test(
  'deletes that were never called are replaced if their rows are back, and the records keep their ids',
  async (t) => {
    const { shop, upstream, run, synced, callsEnd, deadLetters } = await setup(t, numbered(16));
    const ids = [...shop.products.keys()];
    await client.admin.upstreams.pause(upstream);
    t.equal((await run(numbered(8))).code, 5);
    await run(numbered(16));
    await client.admin.upstreams.resume(upstream);
    await callsEnd();
    shop.calls.length = 0;
    await synced(numbered(16), []);
    t.strictSame([[...shop.products.keys()], await deadLetters()], [ids, []]);
  },
);

t.test('a delete in flight is not replaced, and its returning row is created after it', async (t) => {
  const { shop, run, synced } = await setup(t, { mug: 8, pot: 30 });
  const release = shop.delay('pot');
  await run({ mug: 8 }, noWait);
  await eventually('the delete', () => shop.calls.length > 0);
  t.equal((await run({ mug: 8, pot: 30 }, noWait)).code, 1);
  release();
  await synced({ mug: 8, pot: 30 }, ['DELETE pot', 'POST pot']);
});

t.test('a create is submitted after the deletes and updates of its run have ended', async (t) => {
  const { shop, synced } = await setup(t, { mug: 8, pot: 30 });
  const atCreate: string[][] = [];
  await synced({ mug: 9, cup: 4 }, ['PUT mug', 'DELETE pot', 'POST cup'], {
    fetch(input, init) {
      if (isSubmission(input, init) && String(init.body).includes('"cup"')) atCreate.push(shop.list());
      return fetch(input, init);
    },
  });
  t.strictSame(atCreate, [['mug 9']]);
});

t.test('a create does not wait for a delete that has failed once', async (t) => {
  const { shop, run } = await setup(t, { mug: 8, pot: 30 }, { upstream: patient });
  shop.faults.set('pot', 500);
  const running = run({ mug: 8, cup: 4 });
  await eventually('the create', () => shop.list().includes('cup 4')).finally(() => shop.faults.clear());
  t.strictSame([(await running).code, shop.list()], [0, ['cup 4', 'mug 8']]);
});

t.test('at --max-wait, a create is submitted although a delete is in flight', async (t) => {
  const { shop, run, synced, jobOf } = await setup(t, { mug: 8, pot: 30 });
  const release = shop.delay('pot');
  t.equal((await run({ mug: 8, cup: 4 }, { flags: ['--max-wait', '1s'] })).code, 1);
  t.equal((await jobOf('cup')).method, 'POST');
  release();
  await synced({ mug: 8, cup: 4 }, ['DELETE pot', 'POST cup']);
});

const respelled = { cup: 4, 'MUG-S': 8 };

/** The API upserts and ignores case. Its deletes fail until the test clears the fault. */
async function withSlowDelete(t: Test) {
  const flags = ['--record-path', '/upserts/{sku}', '--delete', '--spelling', 'new'];
  const site = await setup(t, undefined, { flags, upstream: patient });
  site.shop.ignoresCase = true;
  await site.synced({ cup: 4, 'mug-s': 8 }, ['PUT cup', 'PUT mug-s'], { flags: ['--new'] });
  site.shop.faults.set('DELETE', 500);
  const upsertEnds = () => eventually('the upsert', async () => (await site.jobOf('MUG-S'))?.state === 'succeeded');
  return { ...site, upsertEnds };
}

t.test('a row gets an update after the delete of its key in another case', async (t) => {
  const { shop, run, upsertEnds } = await withSlowDelete(t);
  const running = run(respelled);
  await upsertEnds().finally(() => shop.faults.clear());
  t.strictSame([(await running).code, shop.list()], [0, listOf(respelled)]);
});

t.test('it also gets that update if a later run sees the delete end', async (t) => {
  const { shop, run, synced, upsertEnds, callsEnd } = await withSlowDelete(t);
  await run(respelled, noWait);
  await upsertEnds();
  t.equal((await run(respelled, noWait)).code, 1);
  shop.faults.clear();
  await callsEnd();
  shop.calls.length = 0;
  await synced(respelled, ['PUT MUG-S']);
  await synced(respelled, []);
});
