/**
 * The practice API of docs/guides/nightly-sync.md: a catalog that has no idempotency keys and chooses its own ids.
 * It refuses a product without a positive price, and `GET /products?sku=…` searches. The optional argument is the port.
 */
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

const products = new Map();
let lastId = 0;

const server = createServer(async (request, response) => {
  const [status, body] = respond(request, await json(request).catch(() => null));
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
});
server.listen(Number(process.argv[2] ?? 4002), '127.0.0.1', () => {
  console.log(`The catalog listens at http://127.0.0.1:${server.address().port}`);
});

function respond({ method, url }, product) {
  const { pathname, searchParams } = new URL(url, 'http://catalog');
  if (pathname === '/health') return [200, { ok: true }];
  const isWanted = ({ sku }) => !searchParams.has('sku') || sku === searchParams.get('sku');
  if (method === 'GET' && pathname === '/products') return [200, [...products.values()].filter(isWanted)];
  const id = method === 'POST' ? lastId + 1 : Number(pathname.split('/')[2]);
  if (method !== 'POST' && !products.has(id)) return [404, { message: 'no such product' }];
  if (method === 'GET') return [200, products.get(id)];
  if (method === 'DELETE') return [200, { deleted: products.delete(id) }];
  if (!(product?.price > 0)) return [422, { message: 'the price must be positive' }];
  lastId = Math.max(lastId, id);
  products.set(id, { ...product, id });
  return [method === 'POST' ? 201 : 200, products.get(id)];
}
