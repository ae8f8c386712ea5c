/** Which pages `sluice sync` reads as empty, as the last or as sound, how long it tries one, and when it trusts the default key. */
import t from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { sendJson } from '../../../../support/recording-api.ts';
import { byLink, isNew, useListedShops } from '../listed-shop.ts';
import { usualFlags } from '../shop-nights.ts';

const { setup, setupKnown } = await useListedShops();
const existing = { mug: 8, pot: 30, cup: 4 };
const byPage = [...usualFlags, '--list', '/list?page={page}'];
const html = { 'content-type': 'text/html' };

const withEnd = (data, { next }) => [{ data, has_more: next !== undefined }];
const leftOut = (members: object) => ({ layout: (data) => [data.length > 0 ? { data } : members] });
const onThird = (status: number, body?: string, layout = (data, _page) => [{ data }]) => ({
  layout,
  before: (page, response) =>
    page === 3 && response.writeHead(status, { 'content-type': 'application/json' }).end(body),
});
const withError = (records) => records.map((each) => ({ ...each, error: 'no picture' }));

for (const [condition, members] of Object.entries({
  'the empty page leaves its list out': leftOut({ totalResults: 3 }),
  'the empty page has only links': leftOut({ link: [{ relation: 'self', url: '/list' }] }),
  'the empty page is null': onThird(200, 'null'),
  'the empty page is a 204': onThird(204),
  'a 400 follows the last page': onThird(400, '{}', withEnd),
  'a 404 follows the last page': onThird(404, '{}', withEnd),
  'the last page comes again': onThird(200, '{"data":[{"id":3,"sku":"cup","price":4}]}', withEnd),
  'each page has "truncated": false, and a sum as its total': {
    layout: (data) => [{ data, truncated: false, total: 41.5 }],
  },
  'records have an error member': { view: withError },
  'a record has the code 420': {
    view: (records) => records.map((each) => ({ ...each, Code: '420', Description: 'Costs that are not deductible' })),
  },
  'JSON is labelled as HTML': { layout: (data) => [{ data }, html] },
})) {
  t.test(`a list is whole if ${condition}`, async (t) => {
    const { list, synced, deadLetters } = await setup(t, existing, { flags: byPage });
    Object.assign(list, members);
    await synced(existing, [], isNew);
    t.strictSame(await deadLetters(), []);
  });
}

const byId = (records, tags) => Object.fromEntries(records.map((each) => [each.id, { ...each, tags: tags(each) }]));
const emptyById = { layout: (records) => [{ products: byId(records, () => []) }] };
const oneTagged = (each) => (each.sku === 'mug' ? [{ id: 7, sku: 'mug' }] : []);

for (const [condition, [code, message, members, flags = []]] of Object.entries<[number, RegExp, object, string[]?]>({
  'records by id have empty lists': [2, /by their ids at \/products/, emptyById],
  'a record by id has a filled list': [2, /by their ids/, { layout: (records) => [byId(records, oneTagged)] }],
  '--list-items misses records by id': [2, /by their ids/, emptyById, ['--list-items', '/data']],
  '--list-items misses a list': [2, /no list/, leftOut({}), ['--list-items', '/items']],
  'a 200 has no body': [1, /no list/, onThird(200, '')],
  'a list has an error in place of a record': [1, /busy/, { layout: () => [[{ error: 'busy' }]] }],
  'an error stands beside records with an error member': [
    1,
    /GET \/list/,
    { view: withError, layout: (data) => [{ data, meta: { search: { shard: { error: 'down' } } } }] },
  ],
  'a 404 follows pages that each claim to be the last': [
    2,
    /404/,
    onThird(404, '{}', (data) => [{ data, truncated: false }]),
  ],
})) {
  t.test(`a list fails if ${condition}`, async (t) => {
    const { list, listFails } = await setup(t, existing, { flags: [...byPage, ...flags] });
    Object.assign(list, members);
    await listFails(existing, code, message, isNew);
  });
}

t.test('a quoted parameter in Link hides no next page', async (t) => {
  const { list, synced } = await setup(t, existing);
  const title = String.raw`title="a 5\" mug; rel=last"`;
  list.layout = (records, { next }) => [records, next && { link: `</list?page=${next}>; ${title}; rel="next"` }];
  await synced(existing, [], isNew);
});

t.test('a default key is refused if a create sends the key under another name', async (t) => {
  const flags = [...usualFlags, ...byLink, '--key-column', 'id', '--body', '{"sku":"{id}","price":"{price:number}"}'];
  const { shop, write, night, listFails } = await setup(t, existing, { flags });
  const file = write('id,price\n1,5\n');
  await listFails(file, 2, '--list-key /sku', isNew);
  await night(file, 0, ['POST 1'], {}, { flags: ['--new', '--list-key', '/sku'] });
  t.strictSame(shop.list(), ['1 5', 'cup 4', 'mug 8', 'pot 30']);
});

t.test('a default key at the place of the id needs a state that the list confirms, or calls by key', async (t) => {
  const { write, night, listFails } = await setup(t, existing, {
    flags: [...usualFlags, ...byLink, '--key-column', 'id'],
  });
  const file = write('id,sku,price\n1,mug,8\n2,pot,30\n');
  await listFails(file, 2, /place of the API's id.*--list-key/, isNew);
  await night(file, 0, [], {}, { flags: ['--new', '--dry-run', '--record-path', '/products/{id}'] });
  await night(file, 0, [], {}, { flags: ['--new', '--list-key', '/id'] });
  await night(file, 0, []);
});

const patient = { upstream: { retry: { max_attempts: 2, base_ms: 10, cap_ms: 10, for_s: 3600 } } };

t.test('a page is tried for the retry period, and the progress shows its failures', async (t) => {
  const { list, synced } = await setupKnown(t, existing, patient);
  let isShown = false;
  list.before = (_, response) => (!isShown || list.readings <= 3) && sendJson(response, 503, { message: 'down' });
  const show = (_done, _total, rest: string) => {
    isShown ||= /503 down/.test(rest);
  };
  await synced(existing, [], { show });
});

t.test('--max-wait ends the wait for a failing page, also for that of a killed run', async (t) => {
  const { list, run, listFails, jobs, deadLetters } = await setupKnown(t, existing, patient);
  list.before = (_, response) => sendJson(response, 500, { message: 'down' });
  const kill = new AbortController();
  const killed = run(existing, { signal: kill.signal });
  await eventually('a failed page', async () => list.readings > 0);
  kill.abort();
  t.equal((await killed).code, 130);
  await listFails(existing, 1, /--max-wait.*500 down/, { flags: ['--max-wait', '0s'] });
  t.strictSame([(await jobs()).filter((job) => job.ended_at === null), await deadLetters()], [[], []]);
});
