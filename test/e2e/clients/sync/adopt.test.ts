/** `sluice sync --adopt`, and a new state after a lost one. */
import { rmSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { eventually } from '../../../support/eventually.ts';
import { useShops } from './shop-nights.ts';

const { client, setup } = await useShops();

t.test('adopted records get an update, and an entry that the file lacks gets no call', async (t) => {
  const { shop, write, night } = await setup(t);
  const [mug, foreign] = ['mug', 'foreign'].map((sku) => shop.add({ sku, price: 1 }));
  const resultOfRun = `sku,price,state,status,message,api_id\nmug,1,succeeded,200,,${mug}\nforeign,1,succeeded,200,,${foreign}\n`;
  await night({ mug: 8, pot: 30 }, 0, ['PUT mug', 'POST pot'], {}, { flags: ['--adopt', write(resultOfRun)] });
  t.strictSame(shop.list(), ['foreign 1', 'mug 8', 'pot 30']);
});

t.test('an entry for a healthy record is ignored if it has the same id or none', async (t) => {
  const { shop, adopting, night } = await setup(t, { mug: 8, pot: 30 });
  const flags = adopting({ mug: shop.idOf('mug'), pot: '' });
  await night({ mug: 8, pot: 30 }, 0, [], {}, { flags });
  t.strictSame(shop.list(), ['mug 8', 'pot 30']);
});

t.test('an id or an empty id ends a held create, and its job', async (t) => {
  const { shop, adopting, night, synced, deadLetters, jobs } = await setup(t, { cup: 4 });
  shop.nextFaults.set('mug', 'loses_response').set('pot', 'loses_call');
  const prices = { cup: 4, mug: 8, pot: 30 };
  await night(prices, 5, ['POST mug', 'POST pot'], { mug: 'held', pot: 'held' });
  await synced(prices, ['PUT mug', 'POST pot'], { flags: adopting({ mug: shop.idOf('mug'), pot: '' }) });
  t.strictSame([await deadLetters(), await jobs({ state: 'held' })], [[], []]);
});

t.test('an adopted record whose row has left the file gets its delete', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { cup: 4 });
  shop.nextFaults.set('mug', 'loses_response');
  await night({ cup: 4, mug: 8 }, 5, ['POST mug'], { mug: 'held' });
  await night({ cup: 4 }, 5, [], { mug: 'held' });
  await synced({ cup: 4 }, ['DELETE mug'], { flags: adopting({ mug: shop.idOf('mug') }) });
});

t.test('an id for two keys is refused', async (t) => {
  const { shop, adopting, refused } = await setup(t, { cup: 4 });
  const prices = { cup: 4, mug: 8, pot: 30 };
  await refused(prices, /pot.*7.*mug/, { flags: adopting({ mug: '7', pot: '7' }) });
  await refused(prices, /mug.*cup/, { flags: adopting({ mug: shop.idOf('cup') }) });
});

t.test('an empty id for a key that the state lacks is refused', async (t) => {
  const { adopting, refused } = await setup(t);
  await refused({ mug: 8 }, /mug.*api_id is empty/, { flags: adopting({ mug: '' }) });
});

t.test('a rounded id, two ids for a key, and a table without ids are refused', async (t) => {
  const { adopting, write, refused } = await setup(t);
  await refused({ mug: 8 }, /mug.*rounded/, { flags: adopting({ mug: '7.12346E+12' }) });
  await refused({ mug: 8 }, /mug.*also has the id/, { flags: ['--adopt', write('sku,api_id\nmug,1\nmug,2\n')] });
  await refused({ mug: 8 }, 'api_id', { flags: ['--adopt', write('sku,id\nmug,1\n')] });
});

t.test('an entry whose call is in flight is refused', async (t) => {
  const { shop, adopting, run, refused, synced } = await setup(t);
  const release = shop.delay('mug');
  await run({ mug: 8 }, { flags: ['--new', '--max-wait', '0s'] });
  await eventually('the call', () => shop.calls.length > 0);
  await refused({ mug: 8 }, /mug.*in flight/, { flags: adopting({ mug: '7' }) });
  release();
  await synced({ mug: 8 }, ['POST mug']);
});

t.test('a new state is refused until the printed commands have ended the jobs of a lost one', async (t) => {
  const { shop, upstream, state, adopting, night, refused, synced } = await setup(t, { cup: 4 });
  await night({ cup: 4, mug: -1 }, 1, ['POST mug'], { mug: 'refused' });
  rmSync(state);
  const flags = adopting({ cup: shop.idOf('cup') });
  const { stderr } = await refused({ cup: 4, mug: 8 }, /sluice jobs cancel.*sluice jobs dismiss/s, { flags });
  const [, correlation_id, metadata] = /dismiss --correlation-id (\S+) --metadata '(.*)'/.exec(stderr);
  const filter = { correlation_id, metadata: JSON.parse(metadata) };
  await client.cancelJobs(filter);
  await client.dismissJobs(filter);
  await synced({ cup: 4, mug: 8 }, ['PUT cup', 'POST mug'], { flags });

  await client.admin.upstreams.pause(upstream);
  await night({ cup: 4, mug: 8, pot: 30 }, 5, [], { pot: 'blocked' });
  rmSync(state);
  await refused({ pot: 30 }, 'sluice jobs cancel', { flags: ['--new'] });
});

t.test('an open job for another key does not stop a new state', async (t) => {
  const { state, night, synced } = await setup(t);
  await night({ mug: -1 }, 1, ['POST mug'], { mug: 'refused' }, { flags: ['--new'] });
  await synced({ pot: 30 }, ['POST pot'], { flags: ['--new', '--state', `${state}-2`] });
});

t.test("a new state is refused until the printed commands have ended a person's replacement", async (t) => {
  const { shop, upstream, state, night, refused, synced, jobOf, callsEnd } = await setup(t);
  await night({ mug: -1 }, 1, ['POST mug'], { mug: 'refused' }, { flags: ['--new'] });
  shop.nextFaults.set('mug', 'loses_call');
  const replaces = (await jobOf('mug')).idempotency_key;
  const body = { sku: 'mug', price: 1 };
  await client.submit(upstream, [{ idempotency_key: 'by-hand', path: '/products', body, replaces }]);
  await callsEnd();
  rmSync(state);
  const { stderr } = await refused({ mug: 8 }, /jobs cancel --ordering-key/, { flags: ['--new'] });
  const [, ordering_key] = /dismiss --ordering-key (\S+)/.exec(stderr) ?? [];
  await client.cancelJobs({ ordering_key });
  await client.dismissJobs({ ordering_key });
  // The replacement may have taken effect.
  await refused({ mug: 8 }, '--recreate', { flags: ['--new'] });
  await synced({ mug: 8 }, ['POST mug', 'POST mug'], { flags: ['--new', '--recreate'] });
});

t.test('a reused id goes to its true key if the table has a row for its former key too', async (t) => {
  const { shop, adopting, night, refused, synced } = await setup(t, { mug: 8 });
  const id = shop.idOf('mug');
  shop.remove('mug');
  shop.nextIds.push(id);
  shop.nextFaults.set('pot', 'loses_response');
  const prices = { mug: 8, pot: 30 };
  await night(prices, 5, ['POST pot'], { pot: 'held' });
  await refused(prices, /belongs to "mug".*add a row for that key/, { flags: adopting({ pot: id }) });
  await synced(prices, ['POST mug', 'PUT pot'], { flags: adopting({ mug: '', pot: id }) });
});

t.test('a table that stays in the command doubles no record, and counts again when it is saved again', async (t) => {
  const { shop, adopting, night, synced } = await setup(t, { cup: 4 });
  shop.faults.set('mug', 'loses_call');
  await night({ cup: 4, mug: 8 }, 5, ['POST mug'], { mug: 'held' });
  const nightly = { flags: adopting({ mug: '' }) };
  await night({ cup: 4, mug: 8 }, 5, ['POST mug'], { mug: 'held' }, nightly);
  shop.faults.clear();
  const { stderr } = await night({ cup: 4, mug: 8 }, 5, [], { mug: 'held' }, nightly);
  t.match(stderr, /save it again/);
  writeFileSync(nightly.flags[1], 'sku,api_id\nmug,\n');
  await synced({ cup: 4, mug: 8 }, ['POST mug'], nightly);
  await night({ cup: 4, mug: -1 }, 1, ['PUT mug'], { mug: 'refused' }, nightly);
  await synced({ cup: 4, mug: 9 }, ['PUT mug'], nightly);
});

t.test('a table that stays in the command adopts a later key, and lets a gone record be created', async (t) => {
  const { shop, adopting, night, synced } = await setup(t);
  const [mug, pot] = ['mug', 'pot'].map((sku) => shop.add({ sku, price: 1 }));
  const nightly = { flags: adopting({ mug, pot }) };
  await night({ mug: 8 }, 0, ['PUT mug'], {}, nightly);
  shop.remove('mug');
  await night({ mug: 9, pot: 30 }, 1, ['PUT mug', 'PUT pot'], { mug: 'missing' }, nightly);
  await synced({ mug: 9, pot: 31 }, ['PUT pot', 'PUT mug', 'POST mug'], nightly);
});

t.test('a table whose keys or ids a spreadsheet has changed is refused', async (t) => {
  const { write, refused } = await setup(t);
  const messages = {
    '4.00638E+12,7': /4\.00638E\+12.*row 3|row 3.*4\.00638E\+12/s,
    'pot,#N/A': '#N/A',
    'pot,17.0': /pot.*17\.0/,
    'pot,"1,234"': /pot.*1,234/,
  };
  for (const [row, message] of Object.entries(messages)) {
    const flags = ['--adopt', write(`sku,api_id\nmug,1\n${row}\n`)];
    await refused({ mug: 8, pot: 30, 4006381333931: 4 }, message, { flags });
  }
});

t.test('a new state is refused if its table has no key of the file', async (t) => {
  const { adopting, refused } = await setup(t);
  for (const ids of [{}, { MUG: '7' }])
    await refused({ mug: 8 }, /no key of the file.*--new/s, { flags: adopting(ids) });
});
