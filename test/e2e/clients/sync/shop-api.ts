/** A mock shop that gives its products their ids. It accepts a SKU twice, so a repeated create shows in its records. */
import type { ServerResponse } from 'node:http';
import { json, type Responder, type SeenRequest, sendJson, startRecordingApi } from '../../../support/recording-api.ts';
import type { Scope } from '../../../support/scope.ts';

export interface Product {
  readonly sku: string;
  readonly price: number | string;
}

/** `challenge` is a page that Sluice does not know. */
type FaultWithoutEffect = number | 'loses_call' | 'captcha' | 'challenge';
/** `half_made` stores no price, and answers 500. A promise delays the effect. */
type FaultWithEffect = 'loses_response' | 'omits_id' | 'warns' | 'half_made' | Promise<unknown>;
export type Fault = FaultWithoutEffect | FaultWithEffect;

export type Shop = Awaited<ReturnType<typeof startShop>>;

// cspell:ignore sgcaptcha skus
const captcha = '<html><head><meta http-equiv="refresh" content="0;/.well-known/sgcaptcha/?r=%2F"></head></html>';
const challenge = '<!doctype html><html><head><title>Shop</title></head><body>One moment</body></html>';

export async function startShop(t: Scope) {
  /** Also of deleted products. */
  const skusById = new Map<string, string>();
  const answersByKey = new Map<unknown, string>();
  let lastId = 0;
  const shop = {
    products: new Map<string, Product>(),
    /** Such as `PUT mug`, without the GETs. */
    calls: [] as string[],
    /** The SKU of each GET of one product, or the id if it never had one. */
    reads: [] as string[],
    /** For each call of a SKU. `*` stands for all, and a method such as `DELETE` for all its calls. */
    faults: new Map<string, Fault>(),
    /** The same for the GETs of one product. */
    readFaults: new Map<string, FaultWithoutEffect | Promise<unknown>>(),
    /** For its next call. */
    nextFaults: new Map<string, Fault>(),
    /** These replace the shop's own responses, by method and first segment, such as `GET list`. */
    routes: new Map<string, Responder>(),
    /** The next products get these. */
    nextIds: [] as string[],
    /** Of an id in a path. */
    ignoresCase: false,
    /** Of a write that has had its effect. */
    status: 200,
    /** The answer to such a write. */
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

  /** false: the fault lets the call take effect. */
  function refuse(response: ServerResponse, fault: Fault | undefined): boolean {
    if (typeof fault === 'number') sendJson(response, fault, { message: `error ${fault}` });
    else if (fault === 'loses_call') response.destroy();
    else if (fault === 'captcha') response.writeHead(202, { 'content-type': 'text/html' }).end(captcha);
    else if (fault === 'challenge') response.writeHead(200, { 'content-type': 'text/html' }).end(challenge);
    else return false;
    return true;
  }

  async function read(response: ServerResponse, id: string) {
    const sku = skusById.get(id) ?? id;
    shop.reads.push(sku);
    const fault = shop.readFaults.get(sku) ?? shop.readFaults.get('*');
    await fault;
    if (refuse(response, fault)) return;
    if (shop.products.has(id)) sendJson(response, 200, { id, ...shop.products.get(id) });
    else sendJson(response, 404, { message: 'no product' });
  }

  function createMany(response: ServerResponse, products: Product[]) {
    shop.calls.push(`POST ${products.length} products`);
    const results = products.map((product) =>
      Number(product.price) > 0 ? { id: Number(shop.add(product)), stored: true } : { stored: false },
    );
    sendJson(response, 200, results);
  }

  async function respond(response: ServerResponse, request: SeenRequest) {
    const { method, url, headers, body } = request;
    const { pathname, searchParams } = new URL(url, 'http://127.0.0.1');
    const [, collection, inPath] = pathname.split('/').map(decodeURIComponent);
    const route = shop.routes.get(`${method} ${collection}`);
    if (route !== undefined) return route(response, request);
    if (method === 'GET') return inPath ? read(response, inPath) : search(response, searchParams);
    const sent = body === '' ? undefined : JSON.parse(Buffer.from(body, 'latin1').toString());
    if (collection === 'bulk') return createMany(response, sent.products);
    const named: string | undefined = collection === 'rpc' ? String(sent.id) : inPath;
    const segment = shop.ignoresCase ? named?.toLowerCase() : named;
    const product: Product = sent?.products?.[0] ?? sent;
    const sku = product?.sku ?? skusById.get(segment) ?? segment;
    shop.calls.push(`${method} ${sku}`);
    const fault = shop.nextFaults.get(sku) ?? shop.faults.get(sku) ?? shop.faults.get(method) ?? shop.faults.get('*');
    shop.nextFaults.delete(sku);
    await fault;

    const key = headers['idempotency-key'];
    if (answersByKey.has(key)) return response.writeHead(200, json).end(answersByKey.get(key));
    if (refuse(response, fault)) return;
    const isUpsert = collection === 'upserts' && method === 'PUT';
    if (segment && !isUpsert && !shop.products.has(segment)) return sendJson(response, 404, { message: 'no product' });
    if (Number(product?.price) <= 0) return sendJson(response, 422, { message: 'the price must be positive' });

    // An update keeps the members that it lacks.
    const stored = { ...shop.products.get(segment), ...product, ...(fault === 'half_made' && { price: 'none' }) };
    const id = method === 'DELETE' ? segment : shop.add(stored, segment || undefined);
    if (method === 'DELETE') shop.products.delete(id);
    if (key !== undefined) answersByKey.set(key, shop.answerOf(id));
    if (fault === 'loses_response') return response.destroy();
    if (fault === 'half_made') return sendJson(response, 500, { message: 'out of memory' });
    if (fault === 'omits_id') return sendJson(response, 201, {});
    if (fault === 'warns') return sendJson(response, 200, { id, errors: [{ message: 'the index is behind' }] });
    const location = `/products/${encodeURIComponent(id)}`;
    response.writeHead(shop.status, { ...json, location }).end(shop.answerOf(id));
  }

  return Object.assign(shop, await startRecordingApi(t, respond));
}
