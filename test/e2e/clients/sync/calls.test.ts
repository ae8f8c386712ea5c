/** Which call `sluice sync` makes for a row, and what the call carries. */
import t from 'tap';
import { strictly } from '../../../support/patterns.ts';
import { callsFor, numbered, useShops, usualFlags } from './shop-nights.ts';

const { client, setup } = await useShops();

t.test('each night sends only the changes, also a return to an earlier value', async (t) => {
  const { synced } = await setup(t, { mug: 8, pot: 30, cup: 4 });
  await synced({ cup: 4, pot: 30, mug: 8 }, []);
  const { report } = await synced({ mug: 9, pot: 30, jug: 12 }, ['PUT mug', 'POST jug', 'DELETE cup']);
  t.strictSame(report.counts, { created: 1, updated: 1, deleted: 1, unchanged: 1, absent: 0, unconfirmed: 0 });
  await synced({ mug: 8, pot: 30, jug: 12, cup: 4 }, ['PUT mug', 'POST cup']);
});

t.test('without --delete, a key that has left the file is only counted, and keeps its record', async (t) => {
  const { night, synced } = await setup(t, { mug: 8, pot: 30, cup: 4 }, { flags: ['--path', '/products'] });
  t.match((await night({ mug: 8 }, 0, [])).report.counts, strictly({ unchanged: 1, absent: 2, deleted: 0 }));
  await synced({ mug: 8, pot: 31, cup: 4 }, ['PUT pot']);
});

t.test('creates and updates have all columns, and the order of the columns is no change', async (t) => {
  const { shop, write, night } = await setup(t, { mug: 8 });
  await night(write('price,sku\n8,mug\n'), 0, []);
  await night({ mug: 9 }, 0, ['PUT mug']);
  t.strictSame(
    shop.seen.map(({ method, url, body }) => [method, url, JSON.parse(body)]),
    [
      ['POST', '/products', { sku: 'mug', price: '8' }],
      ['PUT', '/products/1', { sku: 'mug', price: '9' }],
    ],
  );
});

t.test('a changed template or header causes updates, and a column outside the template none', async (t) => {
  const { shop, write, night, synced } = await setup(t, { mug: 8 });
  const flags = ['--body', '{"sku":"{sku}","price":"{price:number}"}'];
  await synced({ mug: 8 }, ['PUT mug'], { flags });
  t.strictSame([...shop.products.values()], [{ sku: 'mug', price: 8 }]);
  await night(write('sku,price,note\nmug,8,blue\n'), 0, [], {}, { flags });
  await synced({ mug: 8 }, ['PUT mug'], { flags: [...flags, '--header', 'X-Product: {sku}'] });
  t.equal(shop.seen.at(-1).headers['x-product'], 'mug');
});

t.test('a file of JSON objects is a source too', async (t) => {
  const { shop, write, night } = await setup(t);
  await night(write('[{"sku":"mug","price":8}]', 'json'), 0, ['POST mug'], {}, { flags: ['--new'] });
  await night(write('[{"sku":"mug","price":9}]', 'json'), 0, ['PUT mug']);
  t.strictSame([...shop.products.values()], [{ sku: 'mug', price: 9 }]);
});

for (const method of ['PATCH', 'POST']) {
  t.test(`an update by ${method} goes to --record-path, and is repeated after a lost response`, async (t) => {
    const flags = [...usualFlags, '--update-method', method, '--record-path', '/items/{api_id}?sku={sku}'];
    const { shop, synced } = await setup(t, { mug: 8 }, { flags });
    shop.nextFaults.set('mug', 'loses_response');
    await synced({ mug: 9 }, [`${method} mug`, `${method} mug`]);
    t.equal(shop.seen.at(-1).url, '/items/1?sku=mug');
  });
}

t.test('a --record-path without {api_id} needs no id', async (t) => {
  const { shop, synced } = await setup(t, undefined, { flags: [...usualFlags, '--record-path', '/products/{sku}'] });
  shop.nextIds.push('mug');
  shop.nextFaults.set('mug', 'omits_id');
  await synced({ mug: 8 }, ['POST mug'], { flags: ['--new'] });
  await synced({ mug: 9 }, ['PUT mug']);
});

t.test('without --path, a new key is sent as an update', async (t) => {
  const { synced } = await setup(t, undefined, { flags: ['--record-path', '/upserts/{sku}', '--delete'] });
  await synced({ mug: 8, pot: 30 }, ['PUT mug', 'PUT pot'], { flags: ['--new'] });
  await synced({ mug: 9, cup: 4 }, ['PUT mug', 'PUT cup', 'DELETE pot']);
});

t.test('an id keeps all its digits, so the neighbouring record stays', async (t) => {
  const { shop, night } = await setup(t);
  shop.add({ sku: 'foreign', price: 1 }, '9007199254740996');
  shop.nextIds.push('9007199254740997');
  await night({ mug: 8 }, 0, ['POST mug'], {}, { flags: ['--new'] });
  await night({ pot: 30 }, 0, ['DELETE mug', 'POST pot']);
  t.strictSame(shop.list(), ['foreign 1', 'pot 30']);
});

t.test('an id cannot leave its segment of the path', async (t) => {
  const { shop, night, synced } = await setup(t);
  shop.nextIds.push('a/b?c#d');
  await synced({ mug: 8 }, ['POST mug'], { flags: ['--new'] });
  await synced({ mug: 9 }, ['PUT mug']);
  t.equal(shop.seen.at(-1).url, '/products/a%2Fb%3Fc%23d');
  shop.nextIds.push('..');
  await night({ mug: 9, pot: 30 }, 5, ['POST pot'], { pot: 'no_id' });
  await night({ mug: 9 }, 5, [], { pot: 'no_id' });
});

t.test('--id finds the id in a header', async (t) => {
  const { shop, synced } = await setup(t, undefined, { flags: [...usualFlags, '--id', 'header:location'] });
  shop.answerOf = () => '{}';
  await synced({ mug: 8 }, ['POST mug'], { flags: ['--new'] });
  await synced({ mug: 9 }, ['PUT mug']);
});

t.test('a repeated --id finds the id in the answers of both a create and a lookup', async (t) => {
  const lookup = { method: 'POST', path: '/products', key: '/sku', get: '/products?sku={key}', list: '/products' };
  const { shop, synced } = await setup(t, undefined, {
    upstream: { lookups: [{ ...lookup, record_key: '/sku' }], outage: { probe_path: '/products' } },
    flags: [...usualFlags, '--id', '/product/id', '--id', '/id'],
  });
  shop.answerOf = (id) => `{"product":{"id":${id}}}`;
  shop.nextFaults.set('mug', 'loses_response');
  await synced({ mug: 8, pot: 30 }, ['POST mug', 'POST pot', 'PUT mug'], { flags: ['--new'] });
  await synced({ mug: 9, pot: 31 }, ['PUT mug', 'PUT pot']);
});

t.test('the calls of a record share an ordering key', async (t) => {
  const { synced, jobs } = await setup(t, { mug: 8, pot: 30 });
  await synced({ mug: 9 }, ['PUT mug', 'DELETE pot']);
  const all = await jobs();
  const keysOf = (sku: string) => new Set(all.filter((job) => job.metadata.key === sku).map((job) => job.ordering_key));
  t.strictSame([keysOf('mug').size, keysOf('pot').size, new Set(all.map((job) => job.ordering_key)).size], [1, 1, 2]);
});

t.test('at an API with idempotency keys, a create is repeated safely, and each change has its own key', async (t) => {
  const { shop, synced } = await setup(t, undefined, { upstream: { idempotency_header: 'Idempotency-Key' } });
  shop.nextFaults.set('mug', 'loses_response');
  await synced({ mug: 8, pot: 30 }, ['POST mug', 'POST mug', 'POST pot'], { flags: ['--new'] });
  await synced({ mug: 9 }, ['PUT mug', 'DELETE pot']);
  await synced({ mug: 8, pot: 30 }, ['PUT mug', 'POST pot']);
  await synced({ mug: 9, pot: 30 }, ['PUT mug']);
});

t.test('creates that travel in packs each get their own id', async (t) => {
  const results = [{ list: '', then: 'success', rules: [{ body: { '/stored': false }, then: 'fail' }] }];
  const body = '{"products":[{"sku":"{sku}","price":"{price}"}]}';
  const { upstream, night, run, synced } = await setup(t, undefined, {
    upstream: { packs: [{ method: 'POST', path: '/bulk', items: '/products', max_items: 10, results }] },
    flags: ['--path', '/bulk', '--record-path', '/products/{api_id}', '--body', body],
  });
  await client.admin.upstreams.pause(upstream);
  await run({ jug: -1, ...numbered(4) }, { flags: ['--new'] });
  await client.admin.upstreams.resume(upstream);
  await night({ jug: -1, ...numbered(4) }, 1, ['POST 5 products', 'POST 1 products'], { jug: 'refused' });
  await synced({ jug: 12, ...numbered(4, 2) }, ['POST 1 products', ...callsFor('PUT', numbered(4))]);
});

t.test('--queue names the queue of the calls', async (t) => {
  await client.admin.queues.put('nightly', {});
  const { jobOf } = await setup(t, { mug: 8 }, { flags: [...usualFlags, '--queue', 'nightly'] });
  t.equal((await jobOf('mug')).queue, 'nightly');
});
