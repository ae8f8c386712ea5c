/** A state that a release has written still says which rows the API has. Never edit the recorded file. */
import { copyFileSync } from 'node:fs';
import t from 'tap';
import { useShops } from './shop-nights.ts';

const { client, setup } = await useShops();
/** Its last night had these prices, and the API refused the update of the pan and the create of the jug. */
const recorded = { tässe: 4, mug: 8, pot: 30, pan: -1, jug: -1 };

t.test('with a state of 1.10.0, only the changes are sent, each to its recorded id', async (t) => {
  const { shop, state, night, synced, adopting } = await setup(t);
  copyFileSync(new URL('../../support/releases/recorded/1.10.0.sync', import.meta.url), state);
  shop.add({ sku: 'tässe', price: 4 }, '9007199254740993');
  shop.add({ sku: 'mug', price: 8 }, '1');
  shop.add({ sku: 'pot', price: 30 }, '2');
  shop.add({ sku: 'pan', price: 20 }, '50');
  shop.nextIds.push('3');

  // The shop has another port now, and this service has none of the recorded jobs.
  const { pot: _, ...prices } = { ...recorded, tässe: 5, pan: 21, jug: 12 };
  await night(prices, 5, ['PUT tässe', 'PUT pan', 'DELETE pot'], { jug: 'forgotten' }, { flags: ['--moved'] });
  await synced(prices, ['POST jug'], { flags: adopting({ jug: '' }) });
});

t.test('an address has the digest that 1.10.0 has stored in states', async (t) => {
  await client.putUpstream('fixed', 'http://127.0.0.1:9/v1');
  const { address_digest } = await client.call('GET', '/v1/upstreams/fixed/aliases');
  t.equal(address_digest, 'cd4a9f297a66ee3b7bc507da6aeca6dc');
});
