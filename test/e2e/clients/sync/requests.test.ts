/** The options that give an update and a delete their own request, and `--resend`. */
import t from 'tap';
import { useShops, usualFlags } from './shop-nights.ts';

const { setup } = await useShops();
const withPassword = ['--body', '{"sku":"{sku}","price":"{price}","password":"{password}"}'];
const withoutPassword = ['--update-body', '{"sku":"{sku}","price":"{price}"}'];
const archiving = ['--delete-method', 'PATCH', '--delete-body', '{"archived":true}'];

t.test('a cell that only the create uses is sent once, and never to an adopted record', async (t) => {
  const flags = [...usualFlags, ...withPassword, ...withoutPassword];
  const { shop, adopting, write, night } = await setup(t, undefined, { flags });
  const own = { sku: 'ann', price: 1, password: 'her own' };
  const file = (price: number, password: string) =>
    write(`sku,price,password\nann,${price},${password}\nbob,${price},${password}\n`);
  await night(file(8, 'first'), 0, ['PUT ann', 'POST bob'], {}, { flags: adopting({ ann: shop.add(own) }) });
  await night(file(8, 'second'), 0, []);
  await night(file(9, 'third'), 0, ['PUT ann', 'PUT bob']);
  t.strictSame(
    [...shop.products.values()],
    [
      { sku: 'ann', price: '9', password: 'her own' },
      { sku: 'bob', price: '9', password: 'first' },
    ],
  );
});

t.test('an update follows each create if it uses a cell that the create lacks', async (t) => {
  const flags = [...usualFlags, '--body', '{"sku":"{sku}"}', '--update-body', '{"price":"{price}"}'];
  const { synced } = await setup(t, undefined, { flags });
  const { report } = await synced({ mug: 8 }, ['POST mug', 'PUT mug'], { flags: ['--new'] });
  t.strictSame([report.counts.created, report.counts.updated], [1, 0]);
  await synced({ mug: 8 }, []);
});

t.test('a changed --update-body causes updates, and a changed --body beside it none', async (t) => {
  const { synced } = await setup(t, { mug: 8 }, { flags: [...usualFlags, ...withoutPassword] });
  await synced({ mug: 8 }, [], { flags: ['--body', '{"sku":"{sku}","price":"{price}","new":true}'] });
  await synced({ mug: 8 }, ['PUT mug'], { flags: ['--update-body', '{"price":"{price:number}"}'] });
});

t.test('the id can be in the bodies alone, as a text or as a number with all its digits', async (t) => {
  const update = ['--update-method', 'POST', '--update-body', '{"id":"{api_id}","price":"{price}"}'];
  const remove = ['--delete-method', 'POST', '--delete-body', '{"id":"{api_id}","n":"{api_id:number}","of":"{sku}"}'];
  const { shop, night, synced } = await setup(t, undefined, {
    flags: [...usualFlags, '--record-path', '/rpc', ...update, ...remove],
  });
  shop.nextIds.push('9007199254740997');
  await synced({ mug: 8 }, ['POST mug'], { flags: ['--new'] });
  await synced({ mug: 9 }, ['POST mug']);
  await night({ pot: 30 }, 0, ['POST mug', 'POST pot']);
  t.strictSame(
    shop.seen.filter(({ url }) => url === '/rpc').map(({ body }) => body),
    ['{"id":"9007199254740997","price":"9"}', '{"id":"9007199254740997","n":9007199254740997,"of":"mug"}'],
  );
});

t.test('a DELETE goes to --delete-path without a body, and a returning row is created', async (t) => {
  const flags = [...usualFlags, '--delete-path', '/items/{api_id}?force=true&sku={sku}'];
  const { shop, synced } = await setup(t, { mug: 8, pot: 30 }, { flags });
  const id = shop.idOf('pot');
  await synced({ mug: 8 }, ['DELETE pot']);
  const { url, body } = shop.seen.at(-1);
  t.strictSame([url, body], [`/items/${id}?force=true&sku=pot`, '']);
  await synced({ mug: 8, pot: 30 }, ['POST pot']);
});

for (const method of ['PATCH', 'PUT', 'POST']) {
  t.test(`a delete by ${method} is repeated after a lost response, and a returning row gets an update`, async (t) => {
    const flags = [...usualFlags, ...archiving, '--delete-method', method];
    const { shop, night, synced } = await setup(t, { mug: 8, pot: 30 }, { flags });
    shop.nextFaults.set('pot', 'loses_response');
    t.equal((await night({ mug: 8 }, 0, [`${method} pot`, `${method} pot`])).report.counts.deleted, 1);
    t.strictSame(shop.products.get(shop.idOf('pot')), { sku: 'pot', price: '30', archived: true });
    const { report } = await night({ mug: 8 }, 0, []);
    t.strictSame(report.counts, { created: 0, updated: 0, deleted: 0, unchanged: 1, absent: 0, unconfirmed: 0 });
    await synced({ mug: 8, pot: 30 }, ['PUT pot']);
  });
}

t.test('an archived record that the API has removed is created again after its row returns', async (t) => {
  const { shop, night, synced } = await setup(t, { mug: 8, pot: 30 }, { flags: [...usualFlags, ...archiving] });
  await night({ mug: 8 }, 0, ['PATCH pot']);
  shop.remove('pot');
  await night({ mug: 8, pot: 30 }, 1, ['PUT pot'], { pot: 'missing' });
  await synced({ mug: 8, pot: 30 }, ['PUT pot', 'POST pot']);
});

t.test('an update or a delete that names no record, and a delete that names another cell, are refused', async (t) => {
  const { refused } = await setup(t, undefined, { flags: [...usualFlags, '--new'] });
  const wrong = (message: RegExp, ...flags: string[]) => refused({ mug: 8 }, message, { flags });
  const withoutRecord = ['--record-path', '/rpc', '--update-body', '{"price":"{price}"}'];
  await wrong(/api_id/, ...withoutRecord, '--delete-path', '/products/{api_id}');
  await wrong(/api_id/, '--delete-path', '/products');
  await wrong(/api_id/, '--delete-path', '/rpc', ...archiving);
  await wrong(/--delete-path.*api_id/s, '--delete-path', '/products/{api_id}/{price}');
  await wrong(/--delete-body.*api_id/s, '--delete-method', 'POST', '--delete-body', '{"price":"{price}"}');
  await wrong(/--delete-method.*PATCH/s, '--delete-method', 'GET');
  await wrong(/colour/, '--update-body', '{"colour":"{colour}"}');
});

t.test('--resend updates each known record of the file once', async (t) => {
  const { shop, night, synced } = await setup(t, { mug: 8, pot: 30, cup: 4 }, { flags: ['--path', '/products'] });
  shop.add({ sku: 'mug', price: 1 }, shop.idOf('mug'));
  await night({ mug: 8, pot: 31, jug: 12 }, 0, ['PUT mug', 'PUT pot', 'POST jug'], {}, { flags: ['--resend'] });
  await synced({ mug: 8, pot: 31, jug: 12, cup: 4 }, []);
});
