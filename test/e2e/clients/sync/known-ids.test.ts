/** What `sluice sync` does with ids that it knows from `--adopt` or from another state. */
import { rmSync } from 'node:fs';
import t from 'tap';
import { callsFor, numbered, useShops } from './shop-nights.ts';

const { setup } = await useShops();

t.test('a new state creates no key that another state has created, unless --recreate is given', async (t) => {
  const prices = { mug: 8, pot: 30 };
  const { shop, state, adopting, refused, synced } = await setup(t, prices);
  rmSync(state);
  await refused(prices, /--recreate/, { flags: ['--new'] });
  await refused(prices, /--recreate/, { flags: ['--new', '--yes'] });
  await refused(prices, /pot.*--recreate/s, { flags: adopting({ mug: shop.idOf('mug') }) });
  shop.remove('mug', 'pot');
  await synced(prices, ['POST mug', 'POST pot'], { flags: ['--new', '--recreate'] });
});

t.test('a new state creates a key that another state has deleted, but not one that it has created again', async (t) => {
  const { state, night, refused, synced } = await setup(t, { mug: 8, pot: 30, cup: 4, jug: 12 });
  await synced({ mug: 8, jug: 12 }, ['DELETE pot', 'DELETE cup']);
  await synced({ mug: 8, jug: 12, cup: 4 }, ['POST cup']);
  rmSync(state);
  await refused({ cup: 4 }, /--recreate/, { flags: ['--new'] });
  await night({ pot: 30 }, 0, ['POST pot'], {}, { flags: ['--new'] });
});

t.test('ids that contradict confirmed ones are refused, and a new state takes them', async (t) => {
  const { shop, state, adopting, refused, synced } = await setup(t, { mug: 8, pot: 30 });
  const ids = { mug: shop.idOf('pot'), pot: shop.idOf('mug') };
  shop.add({ sku: 'mug', price: 8 }, ids.mug);
  shop.add({ sku: 'pot', price: 30 }, ids.pot);
  await refused({ mug: 9, pot: 30 }, /mug/, { flags: adopting(ids) });
  await refused({ mug: 9, pot: 30 }, /mug.*77/, { flags: adopting({ mug: '77' }) });
  await synced({ mug: 9, pot: 30 }, ['PUT mug', 'PUT pot'], { flags: [...adopting(ids), '--state', `${state}-2`] });
});

t.test('a table that counts a second time may have an outdated id', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { pot: 30 });
  const nightly = { flags: adopting({ mug: shop.add({ sku: 'mug', price: 1 }) }) };
  await synced({ mug: 8, pot: 30 }, ['PUT mug'], nightly);
  shop.remove('mug');
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug'], { mug: 'missing' }, nightly);
  await synced({ mug: 9, pot: 30 }, ['PUT mug', 'POST mug'], nightly);
  await synced({ mug: 10, pot: 30 }, ['PUT mug'], nightly);
});

for (const status of [409, 422]) {
  t.test(`an empty id after an update that got a ${status} needs --yes`, async (t) => {
    const { shop, adopting, night, refused, synced } = await setup(t, { mug: 8 });
    shop.nextFaults.set('mug', status);
    await night({ mug: 9 }, 1, ['PUT mug'], { mug: 'refused' });
    const flags = adopting({ mug: '' });
    await refused({ mug: 9 }, /mug.*--yes/s, { flags });
    shop.remove('mug');
    await synced({ mug: 9 }, ['POST mug'], { flags: [...flags, '--yes'] });
  });
}

t.test('an adopted key that the file lacks is neither deleted nor counted, and is updated when it comes', async (t) => {
  const { shop, adopting, night, synced } = await setup(t);
  const [mug, pot] = ['mug', 'pot'].map((sku) => shop.add({ sku, price: 1 }));
  await night({ mug: 8 }, 0, ['PUT mug'], {}, { flags: adopting({ mug, pot }) });
  const { report } = await night({ mug: 8 }, 0, []);
  t.strictSame(report.counts, { created: 0, updated: 0, deleted: 0, unchanged: 1, absent: 0, unconfirmed: 0 });
  await synced({ mug: 8, pot: 30 }, ['PUT pot']);
  await synced({ mug: 8 }, ['DELETE pot']);
});

t.test('of the guards, only the one for spellings includes such a key', async (t) => {
  const { shop, adopting, night, refused } = await setup(t);
  const keys = [...Object.keys(numbered(8)), 'ann@example.com'];
  const flags = adopting(Object.fromEntries(keys.map((sku) => [sku, shop.add({ sku, price: 1 })])));
  await night(numbered(4), 0, callsFor('PUT', numbered(4)), {}, { flags });
  await refused(numbered(1), '3 of 4');
  await refused({ ...numbered(4), 'Ann@example.com': 1 }, /Ann@.*ann@/);
});

t.test('a later entry replaces the id of such a key', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { mug: 8 });
  await night({ mug: 8 }, 0, [], {}, { flags: adopting({ pot: '77' }) });
  await night({ mug: 8 }, 0, [], {}, { flags: adopting({ pot: shop.add({ sku: 'pot', price: 1 }) }) });
  await synced({ mug: 8, pot: 30 }, ['PUT pot']);
});

t.test('such an entry is skipped if its id is empty, damaged or repeated', async (t) => {
  const { adopting, night, synced } = await setup(t, { mug: 8 });
  const flags = adopting({ pot: '', cup: '7.12346E+12', jug: '77', pan: '77' });
  await night({ mug: 8 }, 0, [], {}, { flags });
  const later = { pot: 30, cup: 4, jug: 12, pan: 20 };
  await synced({ mug: 8, ...later }, callsFor('POST', later));
});
