/** What `sluice sync --list` does with each thing that the list can show of a key. */
import { rmSync } from 'node:fs';
import t from 'tap';
import { strictly } from '../../../../support/patterns.ts';
import { isNew, useListedShops } from '../listed-shop.ts';
import { callsFor } from '../shop-nights.ts';

const { client, setup, setupKnown } = await useListedShops();
const prices = { mug: 8, pot: 30, cup: 4 };
const without = (hidden: string) => (records) => records.filter(({ sku }) => sku !== hidden);

t.test('a new state adopts the listed records, and updates only those that differ', async (t) => {
  const { synced } = await setup(t, { mug: 8, pot: 1 });
  const { report } = await synced(prices, ['PUT pot', 'POST cup'], isNew);
  t.match(report, strictly({ counts: { created: 1, updated: 1, unchanged: 1 }, differences: [], list_error: null }));
  await synced(prices, []);
});

t.test('one run with --new replaces a lost state, and only an unlisted key needs --recreate', async (t) => {
  const { shop, state, run, synced } = await setup(t);
  await synced(prices, callsFor('POST', prices), isNew);
  rmSync(state);
  await synced(prices, [], isNew);
  rmSync(state);
  shop.remove('cup');
  t.match(await run(prices, isNew), strictly({ code: 2, stderr: /1 record .*cup.*--recreate/s }));
  await synced(prices, ['POST cup'], { flags: ['--new', '--recreate'] });
});

t.test('an adopted record gets an update if a member is unchecked', async (t) => {
  const { synced } = await setup(t, { mug: 8 });
  await synced({ mug: 8 }, ['PUT mug'], { flags: ['--new', '--unchecked', '/price'] });
});

t.test('a key in other letter case is adopted, and another spelling is refused', async (t) => {
  const { shop, run, night } = await setup(t, { MUG: 8, '007': 1 });
  t.match(await run({ mug: 8, 7: 1 }, isNew), strictly({ code: 2, stderr: /007.*--spelling new/s }));
  await night({ mug: 8, '007': 1 }, 0, [], {}, isNew);
  t.equal(shop.products.size, 2);
});

t.test('a record that someone has made by hand ends a refused create', async (t) => {
  const { shop, night, synced, deadLetters } = await setup(t);
  shop.nextFaults.set('mug', 409).set('pot', 422);
  await night({ mug: 8, pot: 30 }, 1, ['POST mug', 'POST pot'], { mug: 'refused', pot: 'refused' }, isNew);
  shop.add({ sku: 'mug', price: 8 });
  shop.add({ sku: 'pot', price: 1 });
  await synced({ mug: 8, pot: 30 }, ['PUT pot']);
  t.strictSame(await deadLetters(), []);
});

t.test('the reading after the calls settles creates that are held, suspect or without an id', async (t) => {
  const { shop, synced, deadLetters } = await setup(t);
  shop.nextFaults.set('mug', 'half_made').set('pot', 'warns').set('cup', 'omits_id');
  await synced(prices, [...callsFor('POST', prices), 'PUT mug'], isNew);
  t.strictSame(await deadLetters(), []);
  await synced(prices, []);
});

t.test('a create in doubt waits while the list lacks its record', async (t) => {
  const { shop, list, night, synced, jobOf } = await setupKnown(t, { cup: 4 });
  const catchUp = list.freeze();
  shop.nextFaults.set('mug', 'loses_response').set('pot', 'warns');
  await night(prices, 5, ['POST mug', 'POST pot'], { mug: 'held', pot: 'in_doubt' });
  await client.cancelJob((await jobOf('mug')).job_id);
  await night(prices, 5, [], { mug: 'in_doubt', pot: 'in_doubt' });
  catchUp();
  await synced(prices, []);
});

t.test('a known key with a new id gets its calls at that id', async (t) => {
  const { shop, synced } = await setupKnown(t, prices);
  shop.remove('mug');
  shop.add({ sku: 'mug', price: 8 });
  await synced(prices, []);
  await synced({ ...prices, mug: 9 }, ['PUT mug']);
});

t.test('a changed row is sent, although the list has its values', async (t) => {
  const { shop, synced } = await setupKnown(t, prices);
  shop.add({ sku: 'mug', price: 9 }, shop.idOf('mug'));
  shop.remove('pot');
  shop.add({ sku: 'pot', price: 31 });
  await synced({ ...prices, mug: 9, pot: 31 }, ['PUT mug', 'PUT pot']);
});

t.test('a key that is listed twice gets no call until one record is left', async (t) => {
  const { shop, night, synced } = await setupKnown(t, prices);
  shop.add({ sku: 'mug', price: 1 });
  const changed = { ...prices, mug: 9, pot: 31 };
  await night(changed, 5, ['PUT pot'], { mug: 'listed_twice' });
  shop.remove('mug');
  await synced(changed, ['PUT mug']);
});

for (const [entry, calls, left] of [
  ['1', ['PUT mug'], ['cup 4', 'mug 9', 'pot 30']],
  ['', ['POST mug'], ['cup 4', 'jug 8', 'mug 9', 'pot 30']],
] as const) {
  t.test(`a known id with another key gets no call, until --adopt gives the id "${entry}"`, async (t) => {
    const { shop, adopting, night } = await setupKnown(t, prices);
    shop.add({ sku: 'jug', price: 8 }, shop.idOf('mug'));
    const changed = { ...prices, mug: 9 };
    await night(changed, 5, [], { mug: 'id_reused' });
    await night({ pot: 30, cup: 4 }, 5, [], { mug: 'id_reused' });
    await night(changed, 0, [...calls], {}, { flags: adopting({ mug: entry }) });
    t.strictSame(shop.list(), left);
  });
}

t.test("a row whose record has another key's id waits, until that key is listed with a new id", async (t) => {
  const { shop, night, synced } = await setupKnown(t, prices);
  shop.add({ sku: 'jug', price: 8 }, shop.idOf('mug'));
  await night({ ...prices, jug: 5 }, 5, [], { mug: 'id_reused', jug: 'id_reused' });
  shop.add({ sku: 'mug', price: 8 });
  await synced({ ...prices, jug: 5 }, ['PUT jug']);
});

t.test("one run sees a colleague's edit, deletion, trashed record and new record", async (t) => {
  const { shop, list, night, synced } = await setupKnown(t, { ...prices, lid: 2 });
  shop.add({ sku: 'mug', price: 70 }, shop.idOf('mug'));
  shop.remove('pot');
  list.view = without('cup');
  shop.add({ sku: 'jug', price: 5 });
  const file = { ...prices, lid: 2, jug: 5 };
  await night(file, 5, ['PUT mug', 'POST pot'], { cup: 'unlisted' });
  await night({ ...file, cup: 5 }, 5, ['PUT cup'], { cup: 'unlisted' });
  await synced({ mug: 8, pot: 30, lid: 2, jug: 5 }, ['DELETE cup']);
});

t.test('an unlisted record whose row has left needs no delete if it is gone', async (t) => {
  const { shop, synced } = await setupKnown(t, prices);
  shop.remove('cup');
  t.equal((await synced({ mug: 8, pot: 30 }, [])).report.counts.deleted, 1);
});

t.test('an unlisted record is not gone if the GET of no other record succeeds', async (t) => {
  const { shop, list, night } = await setupKnown(t, prices);
  list.view = without('cup');
  shop.readFaults.set('*', 404);
  await night(prices, 5, [], { cup: 'unproven' });
});

t.test('more gone records than a run may delete wait for --max-missing', async (t) => {
  const { shop, night, synced } = await setupKnown(t, prices);
  shop.remove('pot', 'cup');
  await night(prices, 5, [], { pot: 'many_gone', cup: 'many_gone' });
  await synced(prices, ['POST pot', 'POST cup'], { flags: ['--max-missing', '2'] });
});

t.test('a record that neither the file nor the state has is counted, and never deleted', async (t) => {
  const { shop, run, night } = await setup(t, { mug: 8, jug: 5 });
  shop.add({ sku: '', price: 1 });
  const { report } = await night({ mug: 8 }, 0, [], {}, isNew);
  t.strictSame(report.only_at_api, [{ key: 'jug', id: '2' }]);
  t.match((await run({ mug: 8 }, { json: false })).stdout, /1 only at the API/);
  t.strictSame(shop.calls, []);
});
