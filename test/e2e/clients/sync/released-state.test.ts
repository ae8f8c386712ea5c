/**
 * A state that a release has written still says which rows the API has. Never edit a recorded file.
 * Only one test can run with each file, because a second one would find the batches of the first.
 */
import { copyFileSync, readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { byLink, useListedShops } from './listed-shop.ts';
import { numbered, usualFlags } from './shop-nights.ts';

const { client, setup: setupListed } = await useListedShops();
const setup = (t: Test, flags = usualFlags) => setupListed(t, {}, { flags });
/** Its last night had these prices, and the API refused the update of the pan and the create of the jug. */
const recorded = { tässe: 4, mug: 8, pot: 30, pan: -1, jug: -1 };
const recording = (name: string) => new URL(`../../../support/releases/recorded/${name}.sync`, import.meta.url);
const versionOf = (state: string) => JSON.parse(readFileSync(state, 'utf8').split('\n')[0]).version;

t.test('with a state of 1.10.0, only the changes are sent, each to its recorded id', async (t) => {
  const { shop, state, night, readOnly, synced, adopting } = await setup(t);
  copyFileSync(recording('1.10.0'), state);
  shop.add({ sku: 'tässe', price: 4 }, '9007199254740993');
  shop.add({ sku: 'mug', price: 8 }, '1');
  shop.add({ sku: 'pot', price: 30 }, '2');
  shop.add({ sku: 'pan', price: 20 }, '50');
  shop.nextIds.push('3');

  // The shop has another port now, and this service has none of the recorded jobs.
  const { report } = await readOnly(recorded, { flags: ['--moved', '--dry-run'] });
  t.strictSame(report.plan, { create: 0, update: 1, delete: 0, unchanged: 3, absent: 0, waiting: 1 });
  const { pot: _, ...prices } = { ...recorded, tässe: 5, pan: 21, jug: 12 };
  await night(prices, 5, ['PUT tässe', 'PUT pan', 'DELETE pot'], { jug: 'forgotten' }, { flags: ['--moved'] });
  await synced(prices, ['POST jug'], { flags: adopting({ jug: '' }) });
});

t.test('a state of 1.10.0 with templates keeps its stale, forgotten and displaced records', async (t) => {
  const templates = ['--body', '{"sku":"{sku}","price":"{price:number}"}', '--header', 'X-Product: {sku}'];
  const { shop, state, night, synced, adopting } = await setup(t, [...usualFlags, ...templates]);
  copyFileSync(recording('1.10.0-troubles'), state);
  // The pot is stale, and the create of the jug is forgotten. The pan has got the id of the cup.
  for (const [sku, price] of Object.entries({ mug: 8, pot: 1, pan: 20, jug: 12 })) shop.add({ sku, price });

  const prices = { mug: 8, pot: 8, cup: 8, jug: 12, pan: 20 };
  await night(prices, 5, ['PUT pot'], { jug: 'forgotten', cup: 'id_reused' }, { flags: ['--moved'] });
  await synced(prices, ['PUT jug', 'POST cup'], { flags: adopting({ jug: '4', cup: '' }) });
  t.equal(versionOf(state), 3, 'it is written in the newest version');
});

t.test('a state of 1.11.0 keeps each kind of record, and the counts of its members', async (t) => {
  const updateBody = (since: string) => ['--update-body', `{"price":"{price:number}","since":"${since}"}`];
  const flags = [...usualFlags, ...updateBody('2026-03-04'), '--moved'];
  const { shop, state, run, night, refused, synced, adopting } = await setup(t, flags);
  copyFileSync(recording('1.11.0'), state);
  // In the order of their ids. The pot is stale, the tray archived, and the spoon adopted without a row.
  const known = ['mug', 'pot', 'pan', 'bowl', 'fork', 'lid', 'tray', 'vase', 'jug', 'a', 'b', 'c', 'spoon'];
  for (const sku of known) shop.add({ sku, price: 8 });
  const prices = Object.fromEntries([...known, 'cup', 'knife', 'plate'].map((sku) => [sku, 8]));
  await refused(prices, /since.*--yes/s, { flags: updateBody('3/4/2026') });

  // The last update of the lid was answered with another id, and the id of the knife is mistyped.
  shop.remove('lid');
  const waiting = { cup: 'id_reused', jug: 'forgotten', plate: 'forgotten', bowl: 'wrong_id', fork: 'wrong_id' };
  const updates = ['PUT pot', 'PUT tray', 'PUT spoon', 'PUT vase', 'PUT lid', 'PUT 77'];
  await night(prices, 5, updates, { ...waiting, lid: 'id_changed', knife: 'missing' });
  const { report } = await run(prices);
  t.equal(report.troubles.find(({ key }) => key === 'knife').trouble, 'unknown_id');

  shop.calls.length = 0;
  const ids = { bowl: '4', fork: '5', jug: '9', cup: '', plate: '', lid: '', knife: '' };
  const calls = ['PUT bowl', 'PUT fork', 'PUT jug', 'POST cup', 'POST plate', 'POST lid', 'POST knife'];
  await synced(prices, calls, { flags: adopting(ids) });
});

t.test('a state of 1.12.0 with an open trial sends no create until the list shows its record', async (t) => {
  const { shop, state, list, night, refused, synced } = await setup(t, [...usualFlags, '--moved']);
  copyFileSync(recording('1.12.0'), state);
  shop.add({ sku: 'p0', price: 1 });
  await refused(numbered(3), 'Run again with --list.');

  list.view = () => [];
  const { report } = await night(numbered(3), 5, [], {}, { flags: byLink });
  t.match(report.list_error, /created "p0" with the id "1" to test the list/);
  list.view = (records) => records;
  await synced(numbered(3), ['POST p1', 'POST p2'], { flags: byLink });
});

t.test('a state of 1.12.0 from a file in Windows-1252 sends nothing again once the encoding is named', async (t) => {
  const { state, write, night, refused } = await setup(t, [...usualFlags, '--moved']);
  copyFileSync(recording('1.12.0-western'), state);
  const western = (text: string) => write(Buffer.from(text, 'latin1'));
  const [file, flags] = [western('sku,price\nt\xe4sse \x80,4\nmug,8\n'), ['--encoding', 'windows-1252']];
  await refused(file, /line 2 is not UTF-8.*--encoding/);
  await night(file, 0, [], {}, { flags });
  // The option is only for the input.
  const adopt = ['--adopt', western('sku,api_id\nt\xe4sse \x80,9\n')];
  await refused(file, /line 2 is not UTF-8.*"CSV UTF-8"\.$/m, { flags: [...flags, ...adopt] });
});

t.test('an address has the digest that 1.10.0 has stored in states', async (t) => {
  await client.putUpstream('fixed', 'http://127.0.0.1:9/v1');
  const { address_digest } = await client.call('GET', '/v1/upstreams/fixed/aliases');
  t.equal(address_digest, 'cd4a9f297a66ee3b7bc507da6aeca6dc');
});
