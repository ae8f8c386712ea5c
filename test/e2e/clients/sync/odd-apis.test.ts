/** `sluice sync` at APIs whose ids mislead, and beside an update that never ends. */
import t from 'tap';
import { eventually } from '../../../support/eventually.ts';
import { useShops } from './shop-nights.ts';

const { setup } = await useShops();

t.test("a followed update is confirmed, although its operation has another key's id", async (t) => {
  const follow = { get: '/products/{/task}', every_s: 1, rules: [{ status: 200, then: 'success' }] };
  const { shop, synced } = await setup(
    t,
    { mug: 8, pot: 30 },
    { upstream: { rules: [{ status: 202, then: 'follow', follow }] } },
  );
  shop.status = 202;
  shop.answerOf = () => `{"task":${shop.idOf('mug')}}`;
  await synced({ mug: 8, pot: 31 }, ['PUT pot']);
});

t.test('a GET that finds a record with another id shows nothing about gone records', async (t) => {
  const { shop, night, synced } = await setup(t);
  // The path takes the number, and the state has the ids 2 and 3.
  shop.answerOf = (number) => `{"id":${Number(number) + 1}}`;
  await synced({ mug: 8 }, ['POST mug'], { flags: ['--new'] });
  await synced({ mug: 8, pot: 30 }, ['POST pot']);
  Object.assign(shop.products.get('2'), { id: 3 });
  await night({ mug: 8, pot: 31 }, 1, ['PUT pot'], { pot: 'missing' });
  await night({ mug: 8, pot: 31 }, 5, ['PUT pot'], { pot: 'unproven' });
});

t.test('--resend does not hide that an open update was answered with another id', async (t) => {
  const { shop, run, night, callsEnd } = await setup(t, { mug: 8, pot: 30 });
  const release = shop.delay('mug');
  await run({ mug: 9, pot: 30 }, { flags: ['--max-wait', '0s'] });
  await eventually('the update', () => shop.calls.length > 0);
  const { answerOf } = shop;
  await run({ mug: 9, pot: 30 }, { flags: ['--max-wait', '0s', '--resend'] });
  await eventually('the other update', () => shop.calls.includes('PUT pot'));
  shop.answerOf = (id) => answerOf(id === shop.idOf('mug') ? 'renamed' : id);
  release();
  await callsEnd();
  shop.remove('mug');
  shop.add({ sku: 'mug', price: 9 }, 'renamed');
  shop.calls.length = 0;
  await night({ mug: 9, pot: 30 }, 5, ['PUT mug'], { mug: 'id_changed' });
});

t.test('an update that is always throttled holds back no create', async (t) => {
  const { shop, run } = await setup(t, { mug: 8 });
  shop.faults.set('mug', 429);
  const kill = new AbortController();
  const running = run({ mug: 9, cup: 4 }, { signal: kill.signal });
  await eventually('the create', () => shop.list().includes('cup 4'), 30_000).finally(() => kill.abort());
  t.equal((await running).code, 130);
});
