/**
 * The practice API of docs/guides/nightly-sync.md: a catalog that has no idempotency keys and chooses its own ids.
 * It starts with three products, and refuses a product without a positive price. `GET /products` lists two products a page, and
 * `GET /products?sku=…` searches. The optional argument is the port.
 */
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

const pageSize = 2;
const products = new Map([
  [1, { sku: 'mug', price: 8, id: 1 }],
  [2, { sku: 'pot', price: 25, id: 2 }],
  [3, { sku: 'vase', price: 40, id: 3 }],
]);
let lastId = products.size;

const server = createServer(async (request, response) => {
  const [status, body, headers] = respond(request, await json(request).catch(() => null));
  response.writeHead(status, { 'content-type': 'application/json', ...headers }).end(JSON.stringify(body));
});
server.listen(Number(process.argv[2] ?? 4002), '127.0.0.1', () => {
  console.log(`The catalog listens at http://127.0.0.1:${server.address().port}`);
});

function respond({ method, url }, product) {
  const { pathname, searchParams } = new URL(url, 'http://catalog');
  if (pathname === '/health') return [200, { ok: true }];
  if (method === 'GET' && pathname === '/products') return listPage(searchParams);
  const id = method === 'POST' ? lastId + 1 : Number(pathname.split('/')[2]);
  if (method !== 'POST' && !products.has(id)) return [404, { message: 'no such product' }];
  if (method === 'GET') return [200, products.get(id)];
  if (method === 'DELETE') return [200, { deleted: products.delete(id) }];
  if (!(product?.price > 0)) return [422, { message: 'the price must be positive' }];
  lastId = Math.max(lastId, id);
  products.set(id, { ...product, price: Number(product.price), id });
  return [method === 'POST' ? 201 : 200, products.get(id)];
}

function listPage(query) {
  const found = [...products.values()].filter(({ sku }) => !query.has('sku') || sku === query.get('sku'));
  const page = Number(query.get('page') ?? 1);
  const end = page * pageSize;
  query.set('page', page + 1);
  const headers = end < found.length ? { link: `</products?${query}>; rel="next"` } : {};
  return [200, found.slice(end - pageSize, end), headers];
}
