/** A mock shop that gives its products their ids. It accepts a SKU twice, so a repeated create shows in its records. */
import type { ServerResponse } from 'node:http';
import { json, type SeenRequest, sendJson, startRecordingApi } from '../../support/recording-api.ts';
import type { Scope } from '../../support/scope.ts';

export interface Product {
  readonly sku: string;
  readonly price: number | string;
}

/** A status, `loses_call` and `captcha` have no effect. The others have one, and a promise delays it. */
export type Fault = number | 'loses_call' | 'captcha' | 'loses_response' | 'omits_id' | 'warns' | Promise<unknown>;

export type Shop = Awaited<ReturnType<typeof startShop>>;

// cspell:ignore sgcaptcha skus
const captcha = '<html><head><meta http-equiv="refresh" content="0;/.well-known/sgcaptcha/?r=%2F"></head></html>';

export async function startShop(t: Scope) {
  /** Also of deleted products. */
  const skusById = new Map<string, string>();
  const answersByKey = new Map<unknown, string>();
  let lastId = 0;
  const shop = {
    products: new Map<string, Product>(),
    /** Such as `PUT mug`, without the GETs. */
    calls: [] as string[],
    /** For each call of a SKU. `*` stands for all. */
    faults: new Map<string, Fault>(),
    /** For its next call. */
    nextFaults: new Map<string, Fault>(),
    /** The next products get these. */
    nextIds: [] as string[],
    /** The answer to a create. */
    answerOf: (id: string) => `{"id":${/^\d+$/.test(id) ? id : JSON.stringify(id)}}`,
    add(product: Product, id = shop.nextIds.shift() ?? String(++lastId)): string {
      shop.products.set(id, product);
      skusById.set(id, product.sku);
      return id;
    },
    idOf: (sku: string) => [...shop.products].find(([, product]) => product.sku === sku)![0],
    remove(...skus: string[]) {
      for (const sku of skus) shop.products.delete(shop.idOf(sku));
    },
    /** Such as `mug 8`, sorted. */
    list: () => [...shop.products.values()].map(({ sku, price }) => `${sku} ${price}`).sort(),
    /** Keeps the next call for this SKU in flight, until the returned function is called. */
    delay(sku: string): () => void {
      let release = () => {};
      shop.nextFaults.set(sku, new Promise<void>((resolve) => (release = resolve)));
      t.teardown(release);
      return release;
    },
  };

  function search(response: ServerResponse, query: URLSearchParams) {
    const found = [...shop.products].filter(([, { sku }]) => sku === query.get('sku'));
    sendJson(response, 200, { products: found.map(([id, product]) => ({ id: Number(id), ...product })) });
  }

  function createMany(response: ServerResponse, products: Product[]) {
    shop.calls.push(`POST ${products.length} products`);
    const results = products.map((product) =>
      Number(product.price) > 0 ? { id: Number(shop.add(product)), stored: true } : { stored: false },
    );
    sendJson(response, 200, results);
  }

  async function respond(response: ServerResponse, { method, url, headers, body }: SeenRequest) {
    const { pathname, searchParams } = new URL(url, 'http://127.0.0.1');
    const [, collection, segment] = pathname.split('/').map(decodeURIComponent);
    if (method === 'GET') return search(response, searchParams);
    const sent = body === '' ? undefined : JSON.parse(Buffer.from(body, 'latin1').toString());
    if (collection === 'bulk') return createMany(response, sent.products);
    const product: Product = sent?.products?.[0] ?? sent;
    const sku = product?.sku ?? skusById.get(segment) ?? segment;
    shop.calls.push(`${method} ${sku}`);
    const fault = shop.nextFaults.get(sku) ?? shop.faults.get(sku) ?? shop.faults.get('*');
    shop.nextFaults.delete(sku);
    await fault;

    const key = headers['idempotency-key'];
    if (answersByKey.has(key)) return response.writeHead(200, json).end(answersByKey.get(key));
    if (typeof fault === 'number') return sendJson(response, fault, { message: `error ${fault}` });
    if (fault === 'loses_call') return response.destroy();
    if (fault === 'captcha') return response.writeHead(202, { 'content-type': 'text/html' }).end(captcha);
    const isUpsert = collection === 'upserts' && method === 'PUT';
    if (segment && !isUpsert && !shop.products.has(segment)) return sendJson(response, 404, { message: 'no product' });
    if (Number(product?.price) <= 0) return sendJson(response, 422, { message: 'the price must be positive' });

    const id = method === 'DELETE' ? segment : shop.add(product, segment || undefined);
    if (method === 'DELETE') shop.products.delete(id);
    if (key !== undefined) answersByKey.set(key, shop.answerOf(id));
    if (fault === 'loses_response') return response.destroy();
    if (fault === 'omits_id') return sendJson(response, 201, {});
    if (fault === 'warns') return sendJson(response, 200, { id, errors: [{ message: 'the index is behind' }] });
    const location = `/products/${encodeURIComponent(id)}`;
    response.writeHead(200, { ...json, location }).end(shop.answerOf(id));
  }

  return Object.assign(shop, await startRecordingApi(t, respond));
}
