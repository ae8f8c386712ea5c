/** How `sluice sync --list` reads a whole list before it plans. */
import { existsSync, readFileSync } from 'node:fs';
import t from 'tap';
import { strictly } from '../../../../support/patterns.ts';
import { byLink, isNew, useListedShops } from '../listed-shop.ts';
import { isSubmission, usualFlags } from '../shop-nights.ts';

const { setup, setupKnown } = await useListedShops();
const prices = { mug: 8, pot: 30, cup: 4 };
const bare = (records) => [records];

for (const [flags, paths, layout] of [
  ['/list --next link', '/list /list?page=2', undefined],
  [
    '/list --next /links/next',
    '/list /list?page=2',
    (results, { next }) => [{ results, links: { next: next ? `/elsewhere?page=${next}` : null } }],
  ],
  ['/list?page={page}', '/list?page=1 /list?page=2 /list?page=3', bare],
  ['/list?skip={offset}', '/list?skip=0 /list?skip=2 /list?skip=3', (items) => [{ data: { items }, tags: ['a'] }]],
  ['/list?page={cursor} --next /cursor', '/list /list?page=2', (data, { next }) => [{ data, cursor: next }]],
  ['/list?after={last_id}', '/list /list?after=2 /list?after=3', bare],
] as const) {
  t.test(`--list ${flags} finds the records of all pages`, async (t) => {
    const { list, synced } = await setup(t, prices, { flags: [...usualFlags, '--list', ...flags.split(' ')] });
    list.layout = (layout as never) ?? list.layout;
    await synced(prices, [], isNew);
    t.equal(list.paths.join(' '), paths, 'a run without calls reads once');
  });
}

t.test('the answer to a page is asked for without a poll before it', async (t) => {
  const { synced } = await setup(t, prices);
  const requests: string[] = [];
  await synced(prices, [], {
    ...isNew,
    fetch(input, init) {
      requests.push(isSubmission(input, init) ? 'submit' : new URL(String(input)).pathname.split('/').at(-1)!);
      return fetch(input, init);
    },
  });
  t.strictSame(
    requests.filter((_, at) => requests[at - 1] === 'submit'),
    ['answers', 'answers'],
  );
});

t.test('--next none reads one page, which may have as many records as X-Total-Count says', async (t) => {
  const { list, synced } = await setup(t, { mug: 8, pot: 30 });
  list.layout = (records, { total }) => [records, { 'x-total-count': total }];
  await synced({ mug: 8, pot: 30 }, [], { flags: ['--new', '--next', 'none'] });
  t.strictSame(list.paths, ['/list']);
});

t.test('--list-items, --list-key and the first --id with a value say where the facts are', async (t) => {
  const { list, listFails, synced } = await setup(t, { mug: 8, pot: 30 });
  list.view = (records) => records.map(({ id, sku, price }) => ({ number: id, codes: { own: sku }, price }));
  list.layout = (data) => [{ included: [{ id: 9, sku: 'mug' }], data }];
  const flags = ['--new'];
  for (const more of [
    ['--list-items', '/data'],
    ['--id', '/id', '--id', '/number', '--id', '/price'],
    ['--list-key', '/codes/own'],
  ]) {
    await listFails({ mug: 9, pot: 30 }, 2, `${more[0]}`, { flags });
    flags.push(...more);
  }
  await synced({ mug: 9, pot: 30 }, ['PUT mug'], { flags });
});

t.test('a new state reads twice before it creates, and a record of either reading counts', async (t) => {
  for (const reading of [1, 2]) {
    const { shop, list, synced } = await setup(t, { old: 1, ...prices });
    // The cup moves to the first page, which has been read.
    list.before = (page) => page === 2 && list.readings === reading && shop.remove('old');
    if (reading === 2) list.view = (records) => records.filter(({ sku }) => list.readings !== 2 || sku !== 'cup');
    await synced({ ...prices, jug: 5 }, ['POST jug'], isNew);
    t.equal(list.readings, 3);
  }
});

t.test('a kept state reads once before it creates, and once after', async (t) => {
  const { list, synced } = await setup(t);
  await synced({ mug: 8 }, ['POST mug'], isNew);
  list.readings = 0;
  await synced({ mug: 8, jug: 5 }, ['POST jug']);
  t.equal(list.readings, 2);
});

t.test('without --new, the refusal has the numbers of records, pages and creates', async (t) => {
  const { shop, state, run } = await setup(t, prices);
  const { code, stderr } = await run({ mug: 8, a: 1, b: 1, c: 1, d: 1 });
  t.strictSame([code, shop.calls, existsSync(state)], [2, [], false]);
  t.match(stderr, /3 records in 2 pages.*\b4 of 5 rows.*created.*--new/s);
});

t.test('--dry-run reads, shows each member that would change, and changes nothing', async (t) => {
  const { shop, state, run, deadLetters } = await setupKnown(t, prices);
  shop.add({ sku: 'mug', price: 70 }, shop.idOf('mug'));
  shop.add({ sku: 'pot', price: 71 }, shop.idOf('pot'));
  shop.remove('cup');
  const before = readFileSync(state, 'utf8');
  const { code, stderr, report } = await run(prices, { flags: ['--dry-run'] });
  t.match(stderr, /Read 2 records in 1 page/);
  t.match(stderr, /\/price.*2 records.*"8".*70/);
  t.match(report, strictly({ plan: { create: 1, update: 2 }, differences: [{ member: '/price', records: 2 }] }));
  t.strictSame([code, shop.calls, readFileSync(state, 'utf8'), await deadLetters()], [0, [], before, []]);
});

t.test('--dry-run starts no state', async (t) => {
  const { shop, state, run } = await setup(t, { mug: 8 });
  const { code, report } = await run(prices, { flags: ['--new', '--dry-run'] });
  t.strictSame([code, report.plan.create, shop.calls, existsSync(state)], [0, 2, [], false]);
});

t.test('a reading shows its progress after each page', async (t) => {
  const { synced } = await setup(t, prices);
  const shown: string[] = [];
  await synced(prices, [], { ...isNew, show: (done, _, rest) => shown.push(`${done} ${rest}`) });
  t.match(shown, strictly([/^2 records.* 1 page/, /^3 records.* 2 pages/]));
});

t.test('an API that upserts needs no ids in its list', async (t) => {
  const flags = ['--record-path', '/upserts/{sku}', ...byLink];
  const { shop, list, synced } = await setup(t, {}, { flags });
  for (const [sku, price] of Object.entries({ mug: 8, pot: 1 })) shop.add({ sku, price }, sku);
  list.view = (records) => records.map(({ sku, price }) => ({ sku, price }));
  await synced(prices, ['PUT pot', 'PUT cup'], isNew);
});
