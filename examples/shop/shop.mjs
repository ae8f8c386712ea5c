/**
 * The practice API of docs/guides/without-keys.md: a shop without idempotency keys, behind a failing gateway.
 * The first call for each order gets a 502. The shop has then stored an order for a kettle, but no other order.
 * The optional argument is the port.
 */
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

const orders = [{ id: 1, reference: 'a41f', product: 'mug' }];
const seenReferences = new Set();

const server = createServer(async (request, response) => {
  const [status, body] = request.method === 'POST' ? await createOrder(request) : listOrders(request);
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
});
server.listen(Number(process.argv[2] ?? 4001), '127.0.0.1', () => {
  console.log(`The shop listens at http://127.0.0.1:${server.address().port}`);
});

async function createOrder(request) {
  const body = await json(request).catch(() => null);
  if (!body?.order) return [400, { error: 'the body needs an order' }];
  const order = { id: orders.length + 1, ...body.order };
  const isFirstCall = !seenReferences.has(order.reference);
  seenReferences.add(order.reference);
  if (!isFirstCall || order.product === 'kettle') orders.push(order);
  return isFirstCall ? [502, { error: 'bad gateway' }] : [201, { order }];
}

function listOrders(request) {
  const reference = new URLSearchParams(request.url.split('?')[1]).get('reference');
  return [200, { orders: orders.filter((order) => reference === null || order.reference === reference) }];
}
