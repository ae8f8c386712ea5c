/** When `sluice sync` believes a 404 or a 410. */
import t from 'tap';
import { callsFor, numbered, useShops } from './shop-nights.ts';

const { setup } = await useShops();

t.test('a record that a person has deleted is created again by the second run, after two reads', async (t) => {
  const { shop, night, synced, deadLetters } = await setup(t, { mug: 8, pot: 30 });
  const [mug, pot] = ['mug', 'pot'].map(shop.idOf);
  shop.remove('mug');
  await night({ mug: 9, pot: 31 }, 1, ['PUT mug', 'PUT pot'], { mug: 'missing' });
  t.strictSame(shop.reads, []);
  shop.seen.length = 0;
  await synced({ mug: 9, pot: 31 }, ['PUT mug', 'POST mug']);
  t.strictSame(
    shop.seen.map(({ method, url }) => `${method} ${url}`),
    [`PUT /products/${mug}`, `GET /products/${pot}`, `GET /products/${mug}`, 'POST /products'],
  );
  await synced({ mug: 10, pot: 31 }, ['PUT mug']);
  t.strictSame(await deadLetters(), []);
});

t.test('the delete of a gone record counts as done, without a write to another record', async (t) => {
  const { shop, night, synced, deadLetters } = await setup(t, { mug: 8, pot: 30, cup: 4 });
  shop.remove('cup');
  shop.faults.set('cup', 410);
  shop.readFaults.set('cup', 410);
  await night({ mug: 8, pot: 30 }, 1, ['DELETE cup'], { cup: 'missing' });
  const { report } = await synced({ mug: 8, pot: 30 }, ['DELETE cup']);
  t.equal(report.counts.deleted, 1);
  await synced({ mug: 8, pot: 30 }, []);
  t.strictSame(await deadLetters(), []);
});

t.test("a 404 that a row causes doubles no record, and a person's edit of another one stays", async (t) => {
  const { shop, night } = await setup(t, { mug: 8, pot: 30 });
  shop.add({ sku: 'pot', price: 25 }, shop.idOf('pot'));
  shop.faults.set('mug', 404);
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug'], { mug: 'missing' });
  await night({ mug: 9, pot: 30 }, 5, ['PUT mug'], { mug: 'not_gone' });
  await night({ mug: 9, pot: 30 }, 5, ['PUT mug'], { mug: 'not_gone' });
  shop.faults.clear();
  await night({ mug: 10, pot: 30 }, 0, ['PUT mug']);
  t.strictSame(shop.list(), ['mug 10', 'pot 25']);
});

t.test('at an API without a route for DELETE, no delete counts as done', async (t) => {
  const { shop, night } = await setup(t, { mug: 8, pot: 30 });
  shop.faults.set('DELETE', 404);
  await night({ mug: 8 }, 1, ['DELETE pot'], { pot: 'missing' });
  const { report } = await night({ mug: 9 }, 5, ['DELETE pot', 'PUT mug'], { pot: 'not_gone' });
  t.equal(report.counts.deleted, 0);
  const flags = ['--delete-method', 'PATCH', '--delete-body', '{"archived":true}'];
  await night({ mug: 9 }, 0, ['PATCH pot'], {}, { flags });
});

t.test("a gateway's 404 confirms nothing, also if a rule calls it a success", async (t) => {
  const upstream = { rules: [{ status: 404, then: 'success' }] };
  const { shop, night, synced } = await setup(t, { mug: 8, pot: 30, cup: 4 }, { upstream });
  shop.faults.set('*', 404);
  shop.readFaults.set('*', 404);
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug', 'DELETE cup'], { mug: 'missing', cup: 'missing' });
  await night({ mug: 9, pot: 30 }, 5, ['PUT mug', 'DELETE cup'], { mug: 'unproven', cup: 'unproven' });
  shop.faults.clear();
  await synced({ mug: 9, pot: 30 }, ['PUT mug', 'DELETE cup']);
});

t.test('while no GET of another record works, a record waits for a person, and each run tries it', async (t) => {
  const { shop, night, synced } = await setup(t, { mug: 8, pot: 30 });
  shop.remove('mug');
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug'], { mug: 'missing' });
  let price = 30;
  for (const fault of [404, 405, 'captcha', 'challenge'] as const) {
    shop.readFaults.set('pot', fault);
    await night({ mug: 9, pot: ++price }, 5, ['PUT mug', 'PUT pot'], { mug: 'unproven' });
  }
  shop.readFaults.clear();
  await synced({ mug: 9, pot: price }, ['PUT mug', 'POST mug']);
});

t.test('a record whose own GET gets neither it nor a 404 is not gone', async (t) => {
  const { shop, run, night } = await setup(t, { mug: 8, pot: 30 });
  shop.faults.set('mug', 404);
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug'], { mug: 'missing' });
  for (const fault of [400, 500, 'captcha'] as const) {
    shop.readFaults.set('mug', fault);
    const { code } = await run({ mug: 9, pot: 30 });
    t.strictSame([code, shop.calls.splice(0)], [5, ['PUT mug']], `after ${fault}`);
  }
});

t.test('up to three other records are read', async (t) => {
  const { shop, night } = await setup(t, { ...numbered(5), mug: 8 });
  const prices = { ...numbered(5), mug: 9 };
  shop.remove('mug');
  await night(prices, 1, ['PUT mug'], { mug: 'missing' });
  shop.readFaults.set('*', 404);
  await night(prices, 5, ['PUT mug'], { mug: 'unproven' });
  t.equal(new Set(shop.reads.filter((sku) => sku !== 'mug')).size, 3);

  const few = await setup(t, { ...numbered(3), mug: 8 });
  few.shop.remove('mug', 'p0', 'p1');
  await few.night({ ...numbered(3), mug: 9 }, 1, ['PUT mug'], { mug: 'missing' });
  await few.night({ ...numbered(3), mug: 9 }, 0, ['PUT mug', 'POST mug']);
});

t.test('another response between two 404s starts the count again', async (t) => {
  const { shop, night } = await setup(t, { mug: 8, pot: 30 });
  shop.faults.set('mug', 404);
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug'], { mug: 'missing' });
  shop.nextFaults.set('mug', 422);
  await night({ mug: 9, pot: 31 }, 1, ['PUT mug', 'PUT pot'], { mug: 'refused' });
  await night({ mug: 9, pot: 32 }, 1, ['PUT mug', 'PUT pot'], { mug: 'missing' });
});

t.test('if more are gone than a run may delete, they wait for a higher --max-missing', async (t) => {
  const { shop, night, synced } = await setup(t, { ...numbered(3), mug: 8 });
  shop.remove('p0', 'p1', 'p2');
  const updates = callsFor('PUT', numbered(3));
  const prices = { ...numbered(3, 2), mug: 8 };
  await night(prices, 1, updates, { p0: 'missing', p1: 'missing', p2: 'missing' });
  const { stderr } = await night(prices, 5, updates, { p0: 'many_gone', p1: 'many_gone', p2: 'many_gone' });
  t.match(stderr, /--max-missing/);
  await synced(prices, [...updates, ...callsFor('POST', numbered(3))], { flags: ['--max-missing', '3'] });
});

t.test('an only record that is gone is created again after --adopt with an empty id', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { mug: 8 });
  shop.remove('mug');
  await night({ mug: 9 }, 1, ['PUT mug'], { mug: 'missing' });
  await night({ mug: 9 }, 5, ['PUT mug'], { mug: 'unproven' });
  await synced({ mug: 9 }, ['POST mug'], { flags: adopting({ mug: '' }) });
});

t.test('a mistyped id of --adopt is not gone, and the right id ends its trouble', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { pot: 30 });
  const mug = shop.add({ sku: 'mug', price: 1 });
  const prices = { mug: 8, pot: 30 };
  await night(prices, 1, ['PUT mug'], { mug: 'missing' }, { flags: adopting({ mug: '77' }) });
  t.match((await night(prices, 5, ['PUT mug'], { mug: 'unknown_id' })).stderr, /mug.*--adopt/);
  await night(prices, 5, ['PUT mug'], { mug: 'unknown_id' });
  await synced(prices, ['PUT mug'], { flags: adopting({ mug }) });
});
