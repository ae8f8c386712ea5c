/** Lists that mislead: they lag, count their pages from 0, shift during a reading, or have other ids than the paths. */
import t from 'tap';
import { sendJson } from '../../../../support/recording-api.ts';
import { byLink, isNew, useListedShops } from '../listed-shop.ts';
import { numbered, usualFlags } from '../shop-nights.ts';

const { setup, setupKnown } = await useListedShops();
const prices = { mug: 8, pot: 30, cup: 4 };

t.test("a lagging list does not give a reused id back to the deleted record's key", async (t) => {
  const { shop, list, run, synced } = await setupKnown(t, prices);
  const file = { mug: 8, pot: 30, jug: 5 };
  const catchUp = list.freeze();
  shop.nextIds.push(shop.idOf('cup'));
  await run(file);
  await run(file);
  t.strictSame(
    shop.calls.splice(0).filter((call) => call.startsWith('DELETE')),
    ['DELETE cup'],
  );
  catchUp();
  await synced(file, []);
});

t.test('a list that lacks a whole page of its X-Total-Count names {page-1}', async (t) => {
  const flags = [...usualFlags, '--list', '/list?page={page}'];
  const { list, listFails } = await setup(t, numbered(5), { flags });
  list.view = (records) => records.slice(2);
  list.layout = (records) => [records, { 'x-total-count': 5 }];
  await listFails(numbered(5), 2, '{page-1}', isNew);
});

t.test('null is an empty page', async (t) => {
  const { list, synced } = await setup(t, prices, { flags: [...usualFlags, '--list', '/list?page={page}'] });
  list.layout = (records) => [{ items: records.length > 0 ? records : null }];
  await synced(prices, [], isNew);
});

t.test("a row that has left does not delete another person's record whose key differs in letter case", async (t) => {
  const { shop, night } = await setupKnown(t, prices);
  shop.remove('cup');
  shop.add({ sku: 'CUP', price: 1 });
  await night({ mug: 8, pot: 30 }, 0, []);
  t.ok(shop.list().includes('CUP 1'));
});

t.test('a record that only the first of two readings has shown does not count as equal', async (t) => {
  const { shop, list, night } = await setup(t, { ...prices, jug: 5 });
  list.before = (page) => list.readings === 1 && page === 2 && shop.remove('mug');
  await night({ ...prices, jug: 5 }, 5, [], { mug: 'unlisted' }, isNew);
});

t.test('the refused update of a hidden, archived record is repeated', async (t) => {
  const archiving = ['--delete-method', 'PATCH', '--delete-body', '{"archived":true}'];
  const updating = ['--update-body', '{"price":"{price}","archived":false}'];
  const flags = [...usualFlags, ...byLink, ...archiving, ...updating];
  const { list, night, synced } = await setupKnown(t, prices, { flags: [...usualFlags, ...byLink] });
  list.view = (records) => records.filter(({ archived }) => !archived);
  await night({ mug: 8, pot: 30 }, 0, ['PATCH cup', 'PUT mug', 'PUT pot'], {}, { flags });
  await night({ ...prices, cup: -1 }, 1, ['PUT cup'], { cup: 'refused' }, { flags });
  await synced(prices, ['PUT cup'], { flags });
});

t.test('after --max-wait, the list is read only once more', async (t) => {
  const { shop, list, run } = await setupKnown(t, prices);
  shop.delay('mug');
  const { code, report } = await run({ ...prices, mug: 9 }, { flags: ['--max-wait', '1s'] });
  t.strictSame([code, list.readings <= 2, report.troubles.length], [1, true, 1]);
});

t.test('no update is sent while the check of ids gets only 500s, and their outage does not hold the run', async (t) => {
  const { shop, listFails } = await setupKnown(t, prices);
  shop.readFaults.set('*', 500);
  await listFails({ ...prices, mug: 9 }, 1, '500');
});

t.test('wrong ids are found although both ends get a 404', async (t) => {
  const { shop, list, listFails } = await setup(t, numbered(6));
  const withWrongId = (record) => ({ ...record, id: record.id + 2 });
  shop.remove('p2');
  list.view = (records) => records.map(withWrongId);
  shop.routes.set('GET products', (response, { url }) => {
    const found = list.present().find(({ id }) => url.endsWith(`/${id}`));
    sendJson(response, found ? 200 : 404, found ? withWrongId(found) : {});
  });
  await listFails({ p1: 2 }, 2, '--id', isNew);
});

t.test('if the list is empty, a wrong id in the answer to the first create stops all other writes', async (t) => {
  const bodies = ['--body', '{"sku":"{sku}"}', '--update-body', '{"price":"{price}"}'];
  const { shop, run } = await setup(t, {}, { flags: [...usualFlags, ...byLink, ...bodies] });
  shop.answerOf = (number) => `{"id":${Number(number) + 1}}`;
  const { code, stderr } = await run(prices, isNew);
  t.strictSame([code, shop.calls], [5, ['POST mug']]);
  t.match(stderr, /--id/);
});
