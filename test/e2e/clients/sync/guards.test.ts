/** The guards of `sluice sync`. Each sends nothing, exits with 2, and names the way on. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { adminKey } from '../../../support/composed-service.ts';
import { strictly } from '../../../support/patterns.ts';
import { startShop } from './shop-api.ts';
import { callsFor, numbered, useShops, usualFlags } from './shop-nights.ts';

const { client, setup } = await useShops();

t.test('a file that is malformed, has no rows, or has an empty or repeated key is refused', async (t) => {
  const { write, refused } = await setup(t, { mug: 8 });
  await refused(write('sku,price\nmug,9\n"pot,30\n'), /quot/);
  await refused({ mug: 9 }, 'colour', { flags: ['--body', '{"colour":"{colour}"}'] });
  await refused(write(''), 'no lines');
  await refused({}, /no rows/);
  await refused(write('[]', 'json'), 'no lines');
  await refused(write('sku,price\nmug,9\n,30\n'), /row 3.*empty/);
  await refused(write('sku,price\nmug,9\nmug,10\n'), 'row 2 and row 3');
  const flags = ['--merge-equal'];
  t.notMatch((await refused(write('sku,price\nmug,9\nmug,9\n'), 'row 2 and row 3', { flags })).stderr, /merge/);
});

t.test('a objection to the file needs --yes', async (t) => {
  const { write, refused, night } = await setup(t, { mug: 8 });
  const file = write('sku,price\nmug,#N/A\n');
  await refused(file, /#N\/A.*--yes/s);
  t.match((await night(file, 0, ['PUT mug'], {}, { flags: ['--yes'] })).stderr, /#N\/A/);
});

t.test('an invisible character raises an objection only in a new key', async (t) => {
  const { write, refused, run } = await setup(t, { mug: 8 });
  const file = write('sku,price\nmug,8\n\u200bpot,9\n');
  await refused(file, /row 3: .*"\\u200bpot"/);
  t.same([(await run(file, { flags: ['--yes'] })).code, (await run(file)).code], [0, 0]);
});

t.test('an option that settles an objection needs no --yes', async (t) => {
  const { write, refused, night } = await setup(t, { mug: 8 });
  const file = write('sku,price,note\nmug,9,NULL\n');
  await refused(file, /--nulls empty.*--yes/s);
  await night(file, 0, ['PUT mug'], {}, { flags: ['--nulls', 'empty', '--merged-cells', 'repeat'] });
  const odd = write('sku,price,note\npot,ask,ask\nmug,10,1\n');
  await refused(odd, /row 2: .*second header.*--stray-rows send/);
  await night(odd, 0, ['POST pot', 'PUT mug'], {}, { flags: ['--stray-rows', 'send'] });
  await night(odd, 0, []);
  await refused(write('sku,price,note\nNo.,Euro,Text\npot,ask,ask\nmug,10,1\n'), /row 2: .*second header/);
  await refused(write('sku,price,note\npot,9,1\nmug,1'), /row 3: only a part of a row.*--stray-rows send/);
});

t.test('another spelling of a known key is refused, unless the file has both or --spelling is new', async (t) => {
  const { refused, synced } = await setup(t, { 101: 8, 'ann@example.com': 30 });
  await refused({ '101.0': 8, 'ann@example.com': 30 }, /101\.0.*101.*restore the spelling.*--spelling new/s);
  await refused({ 101: 8, 'Ann@example.com': 30 }, /Ann@.*ann@/, { flags: ['--yes'] });
  const both = { 101: 8, 'ann@example.com': 30, 'Ann@example.com': 31 };
  await synced(both, ['POST Ann@example.com']);
  const respelled = { '101.0': 8, 'ann@example.com': 30, 'Ann@example.com': 31 };
  await synced(respelled, ['POST 101.0', 'DELETE 101'], { flags: ['--spelling', 'new'] });
});

t.test('an export that has broken off deletes nothing, and a run may delete a tenth', async (t) => {
  const { shop, adopting, refused, readOnly, run } = await setup(t);
  const ids = Object.fromEntries(Object.keys(numbered(120)).map((sku) => [sku, shop.add({ sku, price: 1 })]));
  t.equal((await run(numbered(120), { flags: adopting(ids) })).code, 0);
  await refused(numbered(2), /118 of 120.*--max-missing 118/s);
  await refused(numbered(2), '118 of 120', { flags: ['--yes'] });
  await refused(numbered(107), '13 of 120');
  t.match(await readOnly(numbered(108), { flags: ['--dry-run'] }), strictly({ code: 0, stderr: /12 to delete/ }));
});

t.test('a run may delete ten records, but not more than half unless it is one', async (t) => {
  const { refused, readOnly } = await setup(t, numbered(22));
  await refused(numbered(11), '11 of 22');
  t.match(await readOnly(numbered(12), { flags: ['--dry-run'] }), strictly({ code: 0, stderr: /10 to delete/ }));

  const few = await setup(t, numbered(4));
  await few.refused(numbered(1), '3 of 4');
  await few.synced(numbered(2), ['DELETE p2', 'DELETE p3']);
  await few.refused({ mug: 8 }, '2 of 2');
  await few.synced(numbered(1), ['DELETE p1']);
  await few.synced({ mug: 8 }, ['DELETE p0', 'POST mug']);
});

t.test('--max-missing replaces both bounds', async (t) => {
  const { refused, synced } = await setup(t, numbered(4));
  await refused(numbered(3), '1 of 4', { flags: ['--max-missing', '0'] });
  await refused(numbered(1), '3 of 4', { flags: ['--max-missing', '2'] });
  await synced(numbered(1), ['DELETE p1', 'DELETE p2', 'DELETE p3'], { flags: ['--max-missing', '3'] });
});

t.test('a missing state needs --new or --adopt, and --new is refused once it exists', async (t) => {
  const { state, refused, synced } = await setup(t);
  await refused({ mug: 8 }, /--new.*--adopt/);
  await synced({ mug: 8 }, ['POST mug'], { flags: ['--new'] });
  await refused({ mug: 9 }, /exists.*--new/, { flags: ['--new'] });
  rmSync(state);
  await refused({ mug: 9 }, /restore/);
});

t.test('a state that is damaged, foreign or of a later release is refused and kept', async (t) => {
  const { state, refused, synced } = await setup(t, { mug: 8, pot: 30 });
  const whole = readFileSync(state, 'utf8');
  const withoutLastLine = whole.replace(/[^\n]*\n$/, '');
  for (const text of ['', whole.slice(0, -10), withoutLastLine, 'sku,price\nmug,8\n', '{"sent":{}}\n', 'null\n']) {
    writeFileSync(state, text);
    await refused({ mug: 8, pot: 30 }, /damaged.*--adopt/);
  }
  writeFileSync(state, whole.replace('"version":3', '"version":99'));
  await refused({ mug: 8, pot: 30 }, 'later version');
  writeFileSync(state, whole);
  await synced({ mug: 8, pot: 30 }, []);
});

t.test('a state that cannot be written stops the run before its first call', async (t) => {
  const { state, refused } = await setup(t);
  await refused({ mug: 8 }, 'no-folder', { flags: ['--new', '--state', `${state}-no-folder/products.sync`] });
});

t.test('after the upstream has got the address of another shop, that shop gets no call', async (t) => {
  const { declare, refused } = await setup(t, { mug: 8, pot: 30 });
  const other = await startShop(t);
  other.add({ sku: 'foreign', price: 1 }, '1');
  other.add({ sku: 'foreign', price: 2 }, '2');
  await declare({ base_url: other.url });
  await refused({ mug: 9 }, /base_url.*--moved/s);
  t.strictSame(other.calls, []);
});

t.test('a state belongs to its upstream, account, path and key column', async (t) => {
  const { upstream, declare, write, refused } = await setup(t, { mug: 8 });
  await declare({}, `${upstream}-alias`);
  await refused({ mug: 9 }, /--upstream.*--moved/s, { flags: ['--upstream', `${upstream}-alias`] });
  await refused({ mug: 9 }, /--partition-key.*--moved/s, { flags: ['--partition-key', 'north'] });
  await refused({ mug: 9 }, /--path.*--moved/s, { flags: ['--path', '/orders'] });
  await refused(write('sku,price,code\nmug,9,m\n'), /--key-column.*--moved/s, { flags: ['--key-column', 'code'] });
});

t.test('--moved, given once, says that the records at a new address are the same', async (t) => {
  const { shop, declare, refused, synced } = await setup(t, { mug: 8 });
  await declare({ base_url: `${shop.url}/items` });
  const flags = ['--record-path', '/{api_id}'];
  await synced({ mug: 8 }, [], { flags: [...flags, '--moved'] });
  await synced({ mug: 9 }, ['PUT mug'], { flags });
  await declare();
  await refused({ mug: 10 }, 'base_url');
});

t.test('--moved accepts another key column only with most of the same keys', async (t) => {
  const { write, night, refused } = await setup(t, undefined, { flags: ['--path', '/products'] });
  const file = write('sku,price,ean,code\nmug,8,e1,mug\npot,30,e2,pot\ncup,4,cup,cup\n');
  await night(file, 0, ['POST mug', 'POST pot', 'POST cup'], {}, { flags: ['--new'] });
  await refused(file, '--adopt', { flags: ['--key-column', 'ean', '--moved'] });
  await night(file, 0, [], {}, { flags: ['--key-column', 'code', '--moved'] });
});

t.test('the state of a tenant works with its keys, and with no others', async (t) => {
  const { key: apiKey } = await client.admin.apiKeys.create({ name: 'a', tenant: 'acme', scopes: ['submit', 'read'] });
  const { declare, night, refused, synced } = await setup(t);
  await declare({ tenants: ['default', 'acme'] });
  await night({ mug: 8, pot: -1 }, 1, ['POST mug', 'POST pot'], { pot: 'refused' }, { apiKey, flags: ['--new'] });
  await refused({ mug: 9, pot: 30 }, /tenant.*acme.*--moved/s);
  await synced({ mug: 9, pot: 30 }, ['PUT mug', 'POST pot'], { apiKey: adminKey, flags: ['--tenant', 'acme'] });
  await synced({ mug: 9 }, ['DELETE pot'], { apiKey });
});

t.test('for an account with its own base_url, only that address counts', async (t) => {
  const flags = [...usualFlags, '--partition-key', 'north'];
  const { shop, upstream, declare, refused, synced } = await setup(t, undefined, { flags });
  const other = await startShop(t);
  const putAccount = (base_url: string) =>
    client.call('PUT', `/admin/upstreams/${upstream}/accounts/north`, { body: { base_url } });
  await declare({ accounts: 'optional' });
  await putAccount(shop.url);
  await synced(numbered(2), callsFor('POST', numbered(2)), { flags: ['--new'] });
  await declare({ base_url: other.url });
  await synced(numbered(2, 2), callsFor('PUT', numbered(2)));
  await putAccount(other.url);
  await refused(numbered(1), /base_url.*--moved/s);
  t.strictSame(other.calls, []);
});

t.test('a FIFO queue, an unknown queue and a missing account are refused', async (t) => {
  await client.admin.queues.put('in-order', { ordering: 'fifo' });
  const { declare, refused } = await setup(t, undefined, { flags: [...usualFlags, '--new'] });
  await refused({ mug: 8 }, /ordering_key.*--queue/s, { flags: ['--queue', 'in-order'] });
  await refused({ mug: 8 }, /queue:.*--queue/s, { flags: ['--queue', 'unknown'] });
  await declare({ accounts: 'required' });
  await refused({ mug: 8 }, /partition_key.*--partition-key/s);
});

t.test('wrong arguments are refused', async (t) => {
  const { state, adopting, refused } = await setup(t, undefined, { flags: ['--new'] });
  const wrong = (message: RegExp | string, ...flags: string[]) => refused({ mug: 8 }, message, { flags });
  await wrong(/--path.*--record-path/);
  await wrong(/api_id.*--path/, '--record-path', '/products/{api_id}');
  await wrong('--record-path', ...usualFlags, '--record-path', '/products');
  await wrong('--record-path', ...usualFlags, '--record-path', '/products/{price}');
  await wrong('--update-method', ...usualFlags, '--update-method', 'DELETE');
  await wrong('--max-wait', ...usualFlags, '--max-wait', 'soon');
  await wrong('--adopt', ...usualFlags, ...adopting({ mug: '1' }));
  await wrong('no upstream', ...usualFlags, '--upstream', 'unknown');
  t.notOk(existsSync(state));
});
