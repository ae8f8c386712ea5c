/** The lookup of docs/guides/application.md, against a shop whose gateway answers the first order with 502. */
import t from 'tap';
import { parse } from 'yaml';
import { useComposedService } from '../../support/composed-service.ts';
import { fences, readDocument, section } from '../../support/documents.ts';
import { json, startRecordingApi } from '../../support/recording-api.ts';

const guide = section(readDocument('docs/guides/application.md'), '## If the API has no idempotency keys');
const [item, curl, listing, config, shownResult, readId] = fences(guide).map(({ text }) => text);
const { shop } = parse(config).upstreams;
const search = /\$SHOP_URL(.*)"/.exec(curl)[1];
const idOf = new Function('body', `${readId} return orderId;`);

t.test('an order exists once and its result has the id, whether or not the first call was stored', async (t) => {
  // The first use of lookups takes the database over.
  const { client } = await useComposedService(t, { SHOP_KEY: 'key-of-the-user' }, {}, { fresh: true });
  for (const [name, expected] of [
    ['stored', JSON.parse(shownResult)],
    ['lost', { state: 'succeeded', evidence: 'response' }],
  ]) {
    let orders = 0;
    const api = await startRecordingApi(t, (response, { method, url }) => {
      const isFirst = api.seen.length === 1;
      if (method === 'POST' && (!isFirst || name === 'stored')) orders += 1;
      if (isFirst) response.writeHead(502).end();
      else if (method === 'POST') response.writeHead(201, json).end('{ "order": { "id": 4711 } }');
      else response.writeHead(200, json).end(url === search && orders > 0 ? listing : '{ "orders": [] }');
    });
    const lookups = [{ ...shop.lookups[0], absent_after_s: 1 }];
    await client.putUpstream(name, api.url, { ...shop, base_url: api.url, lookups });
    await client.submit(name, [{ ...JSON.parse(item), upstream: name, idempotency_key: name }]);
    const [result] = (await client.call('GET', '/v1/results', { query: { upstream: name, wait: 30 } })).items;
    t.hasStrict(result, expected, name);
    t.strictSame({ orders, id: idOf(result.body) }, { orders: 1, id: 4711 });
  }
});
