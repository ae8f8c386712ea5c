/** A list counts only if it is whole, and if its ids are those of the paths. Otherwise, `sluice sync` writes nothing. */
import { existsSync } from 'node:fs';
import t from 'tap';
import { expectError } from '../../../../support/log.ts';
import { strictly } from '../../../../support/patterns.ts';
import { sendJson } from '../../../../support/recording-api.ts';
import { isNew, useListedShops } from '../listed-shop.ts';
import { usualFlags } from '../shop-nights.ts';

const { client, setup, setupKnown } = await useListedShops();
const existing = { mug: 8, pot: 30, cup: 4 };
/** It would cause an update and a create. */
const file = { ...existing, mug: 9, jug: 5 };

const onPage = (at: number, status: number, body: unknown) => ({
  before: (page, response) => page === at && sendJson(response, status, body),
});
const html = '<!doctype html><html><head><title>Shop</title></head><body>One moment</body></html>';
const byPage = ['--list', '/list?page={page}'];

interface Case {
  readonly code: number;
  readonly message: RegExp;
  /** Members of the mock's list. */
  readonly list?: object;
  readonly flags?: string[];
  readonly upstream?: object;
  readonly readings?: number;
}

const cases: Record<string, Case> = {
  'a page fails': { code: 1, message: /page=2.*500.*down/, list: onPage(2, 500, { message: 'down' }) },
  'a linked page gets a 404': { code: 1, message: /page=2.*404/, list: onPage(2, 404, {}) },
  'the first page gets a 404': { code: 2, message: /404.*--list/, list: onPage(1, 404, {}) },
  'a later {page} gets a 400': { code: 2, message: /400.*--next/, list: onPage(3, 400, {}), flags: byPage },
  'a later {page} gets a 404': { code: 2, message: /404.*--next/, list: onPage(3, 404, {}), flags: byPage },
  'a page is suspect': {
    code: 1,
    message: /the index is behind/,
    list: { layout: () => [{ data: [], errors: [{ message: 'the index is behind' }] }] },
  },
  'a page is HTML': {
    code: 1,
    message: /HTML/,
    list: {
      before: (page, response) => page === 2 && response.writeHead(200, { 'content-type': 'text/html' }).end(html),
    },
  },
  'a page is cut': { code: 2, message: /is cut.*max_bytes/, upstream: { answers: { max_bytes: 40 } } },
  'a page has no list': { code: 2, message: /--list-items/, list: onPage(1, 200, { count: 3 }) },
  'a later page has no list': { code: 2, message: /no list/, list: onPage(2, 200, { moved: [{ id: 3 }] }) },
  'one record has no id': {
    code: 2,
    message: /no id.*--id/,
    list: { view: (records) => records.map((each) => (each.sku === 'cup' ? { ...each, id: null } : each)) },
  },
  'no record has a key': {
    code: 2,
    message: /no record has a key at \/sku.*"\/id", "\/code".*--list-key/,
    list: { view: (records) => records.map(({ id, sku }) => ({ id, code: sku })) },
  },
  'the API ignores the paging': {
    code: 2,
    message: /page has come twice/,
    flags: ['--list', '/list?p={page}'],
    readings: 4,
  },
  'a page links to itself': {
    code: 2,
    message: /page has come twice/,
    list: { layout: (records) => [records, { link: '</list?page=2>; rel="next"' }] },
    readings: 2,
  },
  'an unstable order repeats a record, and hides another': {
    code: 1,
    message: /record has come twice.*order/,
    list: { view: ([mug, pot]) => [mug, pot, pot, { id: 9, sku: 'lid' }] },
    readings: 2,
  },
  'the first page has no Link, but names a further one': {
    code: 2,
    message: /first page.*"next":"\/list\?page=2"/,
    list: { layout: (results) => [{ count: 3, next: '/list?page=2', results }] },
  },
  'the first page has no Link, but a higher X-Total-Count': {
    code: 2,
    message: /X-Total-Count: 3/,
    list: { layout: (records, { total }) => [records, { 'x-total-count': total }] },
  },
  '--next none meets a Link': {
    code: 2,
    message: /first page.*rel="next"/,
    flags: ['--list', '/list', '--next', 'none'],
  },
  'the paging is not named': {
    code: 2,
    message: /Link: <\/list\?page=1>; rel="first".*"count":3.*--next/,
    flags: ['--list', '/list'],
    list: { layout: (results) => [{ count: 3, results }, { link: '</list?page=1>; rel="first"' }] },
    readings: 1,
  },
};

for (const [condition, { code, message, flags, upstream, readings, ...given }] of Object.entries(cases)) {
  t.test(`a run exits with ${code} if ${condition}`, async (t) => {
    const site = await setup(t, existing, { flags: flags && [...usualFlags, ...flags], upstream });
    Object.assign(site.list, given.list);
    await site.listFails(file, code, message, isNew);
    t.strictSame([existsSync(site.state), await site.deadLetters()], [false, []], 'no state and no job is left');
    if (readings !== undefined) t.equal(site.list.readings, readings);
  });
}

t.test('the advice for a missing id shows the members, and the one for paging warns of a silent cut', async (t) => {
  const { list, run, synced } = await setup(t, existing, { flags: usualFlags });
  list.layout = (records) => [
    { results: records.map(({ id, ...each }) => ({ ...each, objectId: id, pin: 'hunter2' })) },
  ];
  const unnamed = await run(file, { flags: ['--new', '--list', '/list'] });
  t.match(unnamed, strictly({ code: 2, stderr: /has 2 records.*cut a list without any sign.*\{offset\}/ }));
  t.notMatch(unnamed.stderr, '--next none');
  const flags = ['--new', '--list', '/list?skip={offset}'];
  const { code, stderr } = await run(file, { flags });
  t.match({ code, stderr }, strictly({ code: 2, stderr: /no id at \/id\. It has .*"\/objectId", "\/sku".*--id/ }));
  t.notMatch(stderr, /--id \/id|hunter2/);
  await synced(existing, [], { flags: [...flags, '--id', '/objectId'] });
});

t.test('a run exits with 5 if a pause or a stop blocks its reading', async (t) => {
  const { list, upstream, listFails } = await setup(t, existing);
  await client.admin.upstreams.pause(upstream);
  await listFails(file, 5, /pause/, isNew);
  await client.admin.upstreams.resume(upstream);
  expectError(t, /the upstream refuses all calls/);
  Object.assign(list, onPage(1, 401, { message: 'wrong token' }));
  await listFails(file, 5, /401/, isNew);
});

t.test('a record that comes twice in one reading only causes another reading', async (t) => {
  const { list, synced } = await setup(t, existing);
  list.view = ([mug, pot, cup]) => (list.readings === 1 ? [mug, pot, pot, cup] : [mug, pot, cup]);
  await synced(existing, [], isNew);
  t.equal(list.readings, 2);
});

t.test("a record's own member is no sign of a further page", async (t) => {
  const { list, synced } = await setup(t, { mug: 8 });
  list.layout = (records) => [{ data: records.map((each) => ({ ...each, next: 'pot', has_more: true })) }];
  await synced({ mug: 8 }, [], isNew);
});

t.test('the lowest and the highest id are read before an update or a delete, and not before a create', async (t) => {
  const { shop, synced } = await setup(t);
  for (const [sku, id] of Object.entries({ mug: '10', pot: '100', cup: '9' })) shop.add({ sku, price: 1 }, id);
  shop.nextIds.push('50');
  const prices = { mug: 1, pot: 1, cup: 1, jug: 1 };
  await synced(prices, ['POST jug'], isNew);
  t.strictSame(shop.reads, []);
  await synced({ ...prices, mug: 2 }, ['PUT mug']);
  t.strictSame(shop.reads.splice(0).sort(), ['cup', 'pot']);
  await synced({ mug: 2, pot: 1, cup: 1 }, ['DELETE jug']);
  t.strictSame(shop.reads.sort(), ['cup', 'pot']);
});

for (const [condition, ids] of Object.entries({
  'the lowest id leads to another record, although the highest is right': { 1: 2, 2: 1, 3: 3, 4: 4, 5: 5 },
  'the highest id leads to another record, although the lowest is right': { 1: 1, 2: 3, 3: 2, 4: 5, 5: 4 },
  'the highest id gets a 404, although the lowest is found': { 1: 1, 2: 2, 3: 3, 4: 4, 5: 77 },
})) {
  t.test(`a run names --id if ${condition}`, async (t) => {
    const prices = { a: 1, b: 1, c: 1, d: 1, e: 1 };
    const { shop, list, listFails, synced } = await setup(t, prices);
    // The path takes the number.
    list.view = (records) => records.map((each) => ({ ...each, id: ids[each.id as number], number: each.id }));
    shop.routes.set('GET products', (response, { url }) => {
      const record = list.view(list.present()).find(({ number }) => url === `/products/${number}`);
      sendJson(response, record ? 200 : 404, record ?? {});
    });
    await listFails({ ...prices, b: 2 }, 2, '--id', isNew);
    await synced({ ...prices, b: 2 }, ['PUT b'], { flags: ['--new', '--id', '/number'] });
  });
}

t.test('an API without a GET of one record passes the check of ids', async (t) => {
  const { shop, synced } = await setupKnown(t, existing);
  shop.readFaults.set('*', 404);
  await synced({ ...existing, mug: 9 }, ['PUT mug']);
});
