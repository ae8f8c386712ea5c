/** What `sluice sync --list` does about members that the API ignores, rewrites or never shows. */
import t, { type Test } from 'tap';
import { containing, strictly } from '../../../../support/patterns.ts';
import { sendJson } from '../../../../support/recording-api.ts';
import { isNew, useListedShops } from '../listed-shop.ts';
import { callsFor, numbered } from '../shop-nights.ts';

const { setup, setupKnown } = await useListedShops();
const prices = { mug: 8, pot: 30, cup: 4 };
const archiving = ['--delete-method', 'PATCH', '--delete-body', '{"active":false,"reason":"left"}'];

/** The shop has this many products with these members, on one page, and no state knows them. */
async function withProducts(t: Test, count: number, members: object = {}) {
  const site = await setup(t);
  for (const sku of Object.keys(numbered(count))) site.shop.add({ sku, price: 1, ...members });
  site.list.layout = () => [site.list.view(site.list.present())];
  /** @param cells for the first rows; the others get an empty one */
  const file = (column: string, cells: string[]) =>
    site.write([`sku,price,${column}`, ...times(count, '').map((_, n) => `p${n},1,${cells[n] ?? ''}`), ''].join('\n'));
  async function objections(path: string, flags: string[] = ['--new']) {
    const { code, stderr } = await site.run(path, { flags: [...flags, '--dry-run'] });
    return code === 0 ? 'none' : `${code} ${stderr}`;
  }
  return { ...site, file, objections };
}

const times = (count: number, cell: string) => Array<string>(count).fill(cell);

t.test('a new record whose create has ignored a value gets one update', async (t) => {
  const { shop, list, night, synced } = await setupKnown(t, { pot: 30 });
  list.view = (records) =>
    records.map((each) => (each.sku === 'mug' && !shop.calls.includes('PUT mug') ? { ...each, price: 1 } : each));
  const { report } = await synced({ pot: 30, mug: 8 }, ['POST mug', 'PUT mug']);
  t.match(report.counts, strictly({ created: 1, updated: 0 }));
  list.view = (records) => records.map((each) => (each.sku === 'cup' ? { ...each, price: 1 } : each));
  await night(prices, 1, ['POST cup', 'PUT cup'], { cup: 'differs' });
});

t.test('a new record that is listed under another id gets no update', async (t) => {
  const { shop, list, night } = await setupKnown(t, { pot: 30 });
  shop.answerOf = () => '{"id":77}';
  list.view = (records) => records.map((each) => (each.sku === 'mug' ? { ...each, price: 1 } : each));
  await night({ pot: 30, mug: 8 }, 1, ['POST mug'], { mug: 'differs' });
});

t.test('an archived record differs while a listed member contradicts --delete-body', async (t) => {
  const { shop, list, night } = await setupKnown(t, prices);
  list.view = (records) => records.map(({ reason, ...each }) => ({ active: true, ...each }));
  shop.routes.set('PATCH products', (response) => sendJson(response, 200, {}));
  const file = { mug: 8, pot: 30 };
  const { report, stderr } = await night(file, 1, [], { cup: 'differs' }, { flags: archiving });
  t.match(report, strictly({ counts: { deleted: 0 }, differences: [{ member: '/active', records: 1 }] }));
  t.match(stderr, /^\/active.*"cup": --delete-body has false, and the API true/m);
  shop.routes.delete('PATCH products');
  t.equal((await night(file, 0, ['PATCH cup'], {}, { flags: archiving })).report.counts.deleted, 1);
  await night(file, 0, [], {}, { flags: archiving });

  shop.routes.set('PATCH products', (response) => sendJson(response, 200, {}));
  await night({ mug: 8 }, 0, [], {}, { flags: [...archiving, '--unchecked', '/active'] });
});

t.test('an archived record may leave a list that lags', async (t) => {
  const { list, night } = await setupKnown(t, prices);
  list.view = (records) => records.map((each) => ({ ...each, active: true }));
  let pauses = 0;
  const sleep = async () => {
    pauses += 1;
    list.view = (records) => records.filter(({ active }) => active !== false);
  };
  await night({ mug: 8, pot: 30 }, 0, ['PATCH cup'], {}, { flags: archiving, sleep });
  t.equal(pauses, 1);
  list.view = (records) => records;
  await night(prices, 0, ['PUT cup'], {}, { flags: archiving });
});

t.test('the step for a member is --unchecked only if it is not equal in most records', async (t) => {
  const { list, night } = await setupKnown(t, prices);
  list.view = (records) => records.map((each) => ({ ...each, price: Math.round(Number(each.price)) }));
  const one = await night({ ...prices, mug: 8.4 }, 1, ['PUT mug'], { mug: 'differs' });
  t.match(one.stderr, /^\/price.*"8.4", and the API 8\..*correct/m);
  t.notMatch(one.stderr, '--unchecked');
  const differing = { mug: 'differs', pot: 'differs' };
  const most = await night({ ...prices, mug: 8.4, pot: 30.4 }, 1, ['PUT mug', 'PUT pot'], differing);
  t.match(most.stderr, /--unchecked \/price.*hides all edits/);
});

t.test(
  'a member that no listed record has raises an objection of each run, and its value is never shown',
  async (t) => {
    const { shop, list, file, run, night, objections } = await withProducts(t, 12);
    list.view = (records) => records.map(({ password, ...each }) => each);
    const path = file('password', times(12, 'hunter2'));
    const objection = /^2 .*"\/password".*12 rows.*--update-body.*--unchecked \/password.*--yes/s;
    t.match(await objections(path), containing(objection));
    t.match(await objections(file('password', times(11, 'hunter2'))), /^2 .*11 rows/s);
    t.equal(await objections(file('password', times(10, 'hunter2'))), 'none');

    const plan = await run(path, { flags: ['--new', '--yes', '--dry-run'] });
    const sent = await run(path, { flags: ['--new', '--yes'] });
    t.strictSame([sent.code, shop.calls.splice(0).sort()], [1, callsFor('PUT', numbered(12)).sort()]);
    for (const { report, stderr } of [plan, sent]) {
      t.match(report, strictly({ differences: [{ member: '/password', records: 12 }] }));
      t.notMatch(stderr + JSON.stringify(report.differences), 'hunter2');
    }
    t.match(await objections(path, []), containing(objection), 'unchanged rows');
    t.equal(await objections(file('password', times(12, 'other')), []), 'none', 'changed rows are sent anyway');
    await night(path, 0, [], {}, { flags: ['--unchecked', '/password'] });
  },
);

t.test('that objection also concerns all of a few rows, unless any record has the member', async (t) => {
  const { shop, file, objections } = await withProducts(t, 2);
  const wrapped = ['--new', '--body', '{"user":{"sku":"{sku}","note":"{note}"}}'];
  const path = file('note', times(2, 'blue'));
  for (const flags of [undefined, wrapped]) t.match(await objections(path, flags), /^2 .*"\/note".*--update-body/s);
  shop.add({ sku: 'other', price: 1, ...{ note: 'red' } });
  for (const flags of [undefined, wrapped]) t.equal(await objections(path, flags), 'none');
});

t.test('that objection counts the rows of --adopt, whose keys the API rewrites', async (t) => {
  const { list, file, objections, night, adopting, shop } = await withProducts(t, 12, { password: 'own', phone: '1' });
  list.view = (records) => records.map(({ password, ...each }) => ({ ...each, sku: `shop-${each.sku}` }));
  const ids = Object.fromEntries(Object.keys(numbered(12)).map((sku) => [sku, shop.idOf(sku)]));
  const flags = [...adopting(ids), '--unchecked', '/sku'];
  const path = file('password', ['', ...times(11, 'hunter2')]);
  t.match(await objections(path, flags), /^2 .*"\/password".*11 rows.*--update-body/s);
  t.equal(await objections(path, [...flags, '--unchecked', '/password']), 'none');
  t.match(
    await objections(file('phone', []), flags),
    /^2 .*"\/phone"/s,
    'and so does the objection to an emptied column',
  );
  const advised = [...flags, '--update-body', '{"sku":"{sku}","price":"{price}"}'];
  await night(path, 0, callsFor('PUT', numbered(12)), {}, { flags: advised });
  t.notMatch(JSON.stringify([...shop.products.values()]), 'hunter2');
});

t.test('no value is shown of a list whose elements have a member that the API lacks', async (t) => {
  const { file, run } = await withProducts(t, 2, { logins: [{ type: 'password' }] });
  const body = '{"sku":"{sku}","logins":[{"type":"password","value":"{word}"}]}';
  const { report, stderr } = await run(file('word', ['hunter2']), { flags: ['--new', '--dry-run', '--body', body] });
  t.match(report, strictly({ differences: [{ member: '/logins', records: 1 }] }));
  t.notMatch(stderr + JSON.stringify(report.differences), 'hunter2');
});

t.test('a first night objects to a column that would be erased in more than ten adopted records', async (t) => {
  const { shop, list, file, night, objections } = await withProducts(t, 11, { note: 'blue' });
  const empty = file('note', []);
  const wrapped = ['--body', '{"products":[{"sku":"{sku}","note":"{note}"}]}'];
  for (const flags of [[], ['--empty', 'omit'], ['--unchecked', '/note'], wrapped])
    t.match(await objections(empty, ['--new', ...flags]), /^2 .*note" is empty.*11 listed records.*--yes/s, `${flags}`);
  t.strictSame(shop.calls, []);
  t.equal(await objections(file('note', ['blue'])), 'none', 'one row is filled');
  list.view = (records) => records.map((each, nth) => ({ ...each, note: nth === 0 ? 0 : each.note }));
  t.equal(await objections(empty), 'none', 'ten records are filled');
  list.view = (records) => records;
  await night(empty, 0, callsFor('PUT', numbered(11)), {}, { flags: [...isNew.flags, '--yes'] });
});

t.test('a first night objects to a column without the ISO dates of its adopted records', async (t) => {
  const { file, objections } = await withProducts(t, 11, { due: '2026-03-04T00:00:00.000Z' });
  t.match(await objections(file('due', times(11, '3/4/2026'))), /^2 .*"\/due".*ISO dates.*--yes/s);
  t.equal(await objections(file('due', times(11, '2026-03-05'))), 'none');
});

t.test('a file of up to ten rows may leave a column empty', async (t) => {
  const { write, file, run } = await withProducts(t, 11, { phone: '555' });
  t.equal((await run(file('phone', times(11, '555')), isNew)).code, 0);
  const flags = ['--max-missing', '10', '--dry-run'];
  t.equal((await run(write('sku,price,phone\np0,2,\n'), { flags })).code, 0);
});

t.test('a 0, false or empty value that no listed record has is reported as not checked, and not sent', async (t) => {
  const { shop, list, file, night } = await withProducts(t, 2, { admin: true });
  list.view = (records) => records.map(({ admin, ...each }) => each);
  const warning = /"\/admin" could not be checked in 2 records/;
  const first = await night(file('admin', ['false', '0']), 0, [], {}, isNew);
  t.match(first.stderr, containing(warning));
  const path = file('admin', ['false', '0']);
  t.match((await night(path, 0, [])).stderr, containing(warning), 'in each run');
  t.notMatch((await night(path, 0, [], {}, { flags: ['--unchecked', '/admin'] })).stderr, /not be checked/);
  shop.add({ sku: 'other', price: 1, ...{ admin: true } });
  list.view = (records) => records.map(({ admin, ...each }) => (each.sku === 'other' ? { ...each, admin } : each));
  t.notMatch((await night(path, 0, [])).stderr, /not be checked/, 'the API omits only false');
});
