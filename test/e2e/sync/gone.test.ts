/** When `sluice sync` believes a 404 or a 410. */
import t from 'tap';
import { callsFor, numbered, useShops } from './shop-nights.ts';

const { setup } = await useShops();

t.test('a record that a person has deleted is created again by the second run', async (t) => {
  const { shop, night, synced, deadLetters } = await setup(t, { mug: 8, pot: 30 });
  shop.remove('mug');
  await night({ mug: 9, pot: 31 }, 1, ['PUT mug', 'PUT pot'], { mug: 'missing' });
  shop.seen.length = 0;
  await synced({ mug: 9, pot: 32 }, ['PUT pot', 'PUT mug', 'POST mug']);
  t.strictSame(
    shop.seen.map(({ method, body }) => `${method} ${JSON.parse(body).sku}`),
    ['PUT pot', 'PUT mug', 'POST mug'],
    'the second 404 follows the proof',
  );
  await synced({ mug: 10, pot: 32 }, ['PUT mug']);
  t.strictSame(await deadLetters(), []);
});

t.test('a run without an update updates one unchanged record, and then counts a delete as done', async (t) => {
  const { shop, night, synced, deadLetters } = await setup(t, { mug: 8, pot: 30, cup: 4 });
  shop.remove('cup');
  shop.faults.set('cup', 410);
  await night({ mug: 8, pot: 30 }, 1, ['DELETE cup'], { cup: 'missing' });
  const { report } = await synced({ mug: 8, pot: 30 }, ['PUT mug', 'DELETE cup']);
  t.equal(report.counts.deleted, 1);
  await synced({ mug: 8, pot: 30 }, []);
  t.strictSame(await deadLetters(), []);
});

t.test("a gateway's 404 confirms nothing, also if a rule calls it a success", async (t) => {
  const upstream = { rules: [{ status: 404, then: 'success' }] };
  const { shop, night, synced } = await setup(t, { mug: 8, pot: 30, cup: 4 }, { upstream });
  shop.faults.set('*', 404);
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug', 'DELETE cup'], { mug: 'missing', cup: 'missing' });
  shop.faults.clear();
  await synced({ mug: 9, pot: 30 }, ['PUT pot', 'PUT mug', 'DELETE cup']);
});

t.test('while no update works, records with a 404 wait for a person, and each run tries them', async (t) => {
  const { shop, night, synced } = await setup(t, { mug: 8, pot: 30 });
  shop.faults.set('*', 404);
  const prices = { mug: 9, pot: 30 };
  await night(prices, 1, ['PUT mug'], { mug: 'missing' });
  await night(prices, 5, ['PUT pot', 'PUT mug'], { mug: 'unproven', pot: 'missing' });
  await night(prices, 5, ['PUT pot', 'PUT mug'], { mug: 'unproven', pot: 'unproven' });
  shop.faults.clear();
  await synced(prices, ['PUT pot', 'PUT mug']);
});

t.test('a create and a suspect update do not show that updates work', async (t) => {
  const { shop, night } = await setup(t, { mug: 8, pot: 30 });
  shop.faults.set('mug', 404);
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug'], { mug: 'missing' });
  shop.faults.set('pot', 'captcha');
  const troubles = { mug: 'unproven', pot: 'suspect' };
  await night({ mug: 9, pot: 30, cup: 4 }, 5, ['PUT pot', 'POST cup', 'PUT mug'], troubles);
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
  const updates = [...callsFor('PUT', numbered(3)), 'PUT mug'];
  const prices = { ...numbered(3, 2), mug: 9 };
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
