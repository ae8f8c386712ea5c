/** With `--list`, exit code 0 needs a reading after the calls that shows the file. */
import t from 'tap';
import { strictly } from '../../../../support/patterns.ts';
import { sendJson } from '../../../../support/recording-api.ts';
import { useListedShops } from '../listed-shop.ts';

const { setup, setupKnown } = await useListedShops();
const prices = { mug: 8, pot: 30, cup: 4 };
/** An update, a delete and a create. */
const changed = { mug: 9, pot: 30, jug: 5 };
const calls = ['PUT mug', 'DELETE cup', 'POST jug'];

for (const pausesMs of [[], [5_000], [5_000, 20_000]]) {
  t.test(`a list that catches up after ${pausesMs.length} pauses confirms each call`, async (t) => {
    const { list, synced } = await setupKnown(t, prices);
    const catchUp = pausesMs.length > 0 ? list.freeze() : () => {};
    const slept: number[] = [];
    const sleep = async (ms: number) => void (slept.push(ms) === pausesMs.length && catchUp());
    const { report } = await synced(changed, calls, { sleep });
    t.strictSame([slept, list.readingsAfterCalls], [pausesMs, 1 + pausesMs.length]);
    t.match(report, strictly({ counts: { created: 1, updated: 1, deleted: 1, unchanged: 1 }, only_at_api: [] }));
  });
}

t.test('a list that lags for longer leaves each record in trouble, and doubles none', async (t) => {
  const { list, night, synced } = await setupKnown(t, prices);
  const catchUp = list.freeze();
  await night(changed, 5, calls, { mug: 'differs', cup: 'differs', jug: 'unlisted' });
  t.equal(list.readingsAfterCalls, 3);
  catchUp();
  await synced(changed, []);
});

t.test('a member that the API ignores differs, until --unchecked leaves it out', async (t) => {
  const { list, night, synced } = await setupKnown(t, prices);
  list.freeze();
  const file = { ...prices, mug: 9, pot: 31 };
  const differing = { mug: 'differs', pot: 'differs' };
  const { stderr, report } = await night(file, 1, ['PUT mug', 'PUT pot'], differing);
  t.match(stderr, /^\/price.*2 records.*mug.*"9".*8.*--unchecked \/price,/m);
  t.match(report, strictly({ counts: { updated: 0 }, differences: [{ member: '/price', records: 2 }] }));
  await night(file, 1, ['PUT mug', 'PUT pot'], differing);
  const flags = ['--unchecked', '/price'];
  await synced(file, [], { flags });
  await synced({ ...file, mug: 10 }, ['PUT mug'], { flags });
});

t.test('values that the API shows in another form do not differ, but a counter is no id', async (t) => {
  const { list, write, night } = await setup(t);
  const shown = { stock: 0, name: 'Big mug', active: true, shelf: { id: 3, items: 2 } };
  list.view = (records) => records.map((each) => ({ ...each, ...shown }));
  const file = (shelf: number) => write(`sku,stock,name,active,shelf\nmug,, Big mug ,TRUE,${shelf}\n`);
  await night(file(3), 0, ['POST mug'], {}, { flags: ['--new'] });
  await night(file(3), 0, []);
  await night(file(2), 1, ['PUT mug'], { mug: 'differs' });
});

t.test('a record that was edited or doubled during the calls is in trouble, although it had no call', async (t) => {
  const { shop, list, night } = await setupKnown(t, prices);
  list.before = (page) => {
    if (page !== 1 || list.readingsAfterCalls !== 1) return;
    shop.add({ sku: 'pot', price: 70 }, shop.idOf('pot'));
    shop.add({ sku: 'cup', price: 4 });
  };
  await night({ ...prices, mug: 9 }, 5, ['PUT mug'], { pot: 'differs', cup: 'listed_twice' });
});

t.test('a record that stays after its DELETE stays in the state', async (t) => {
  const { shop, night, synced } = await setupKnown(t, prices);
  shop.routes.set('DELETE products', (response) => sendJson(response, 200, {}));
  const { report } = await night({ mug: 8, pot: 30 }, 1, [], { cup: 'differs' });
  t.match(report, strictly({ counts: { deleted: 0 }, only_at_api: [] }));
  shop.routes.delete('DELETE products');
  await synced({ mug: 8, pot: 30 }, ['DELETE cup']);
});

t.test('a record that another method has archived may stay listed', async (t) => {
  const { night } = await setupKnown(t, prices);
  const flags = ['--delete-method', 'PATCH', '--delete-body', '{"archived":true}'];
  await night({ mug: 8, pot: 30 }, 0, ['PATCH cup'], {}, { flags });
  await night({ mug: 8, pot: 30 }, 0, [], {}, { flags });
});

t.test('after a failed later reading, the run exits with 1 and keeps its results', async (t) => {
  const { shop, list, night, synced, deadLetters } = await setupKnown(t, prices);
  list.before = (_, response) => shop.calls.length > 0 && sendJson(response, 404, { message: 'no route' });
  const { stderr, report } = await night(changed, 1, calls);
  t.match(report, strictly({ counts: { created: 1, updated: 1, deleted: 1 }, list_error: /404 no route/ }));
  t.match(stderr, /404 no route/);
  t.strictSame(await deadLetters(), []);
  const { report: next } = await synced(changed, []);
  t.strictSame([next.counts.unchanged, next.list_error], [3, null]);
});

t.test('a run that only waits for an earlier create reads again, and does not repeat it', async (t) => {
  const { shop, list, run, synced } = await setupKnown(t, { pot: 30 });
  const release = shop.delay('mug');
  t.equal((await run({ mug: 8, pot: 30 }, { flags: ['--max-wait', '0s'] })).code, 1);
  list.readings = 0;
  const { layout } = list;
  list.layout = (...page) => {
    release();
    return layout(...page);
  };
  await synced({ mug: 8, pot: 30 }, ['POST mug']);
  t.equal(list.readings, 2);
});
