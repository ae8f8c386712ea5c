/**
 * CouchDB has no idempotency keys: each POST stores a document under a new id. A proxy loses requests and responses, and replicas
 * are killed during their calls. With a view as the lookup, CouchDB must end with each order once, and no person is needed.
 */

import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { startCouchDb } from '../../support/couchdb.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { listen } from '../../support/listen.ts';
import { bySize } from '../../support/size.ts';
import { Stage } from '../../support/stage.ts';

const kills = bySize({ small: 1, full: 3 });
const ordersPerKill = 60;
const lookup = {
  method: 'POST',
  path: '/orders',
  key: '/reference',
  get: '/orders/_design/orders/_view/by_reference?key=%22{key}%22',
  list: '/rows',
  record_key: '/key',
  absent_after_s: 1,
};

/** What the proxy does with the first POSTs of an order. Of twelve orders, five meet a fault. */
function faultsOf(number) {
  if (number % ordersPerKill === 10) return ['response kept back'];
  const faults = [
    ['response lost'],
    ['502 after'],
    ['request lost'],
    ['502 before'],
    ['request lost', 'response lost'],
  ];
  return faults[number % 12] ?? [];
}

async function startProxy(t, couchUrl) {
  const faults = new Map();
  const keptBack = [];
  const writes = [];
  function nextFault(id, planned) {
    if (!faults.has(id)) faults.set(id, planned);
    return faults.get(id).shift();
  }
  async function forward({ method, url }, body) {
    // The lookup declares that CouchDB finishes a POST within a second. This keeps that true on a slow machine.
    if (method === 'GET') await Promise.all(writes);
    const response = await fetch(couchUrl + url, { method, body, headers: { 'content-type': 'application/json' } });
    return { status: response.status, body: await response.text() };
  }
  const server = createServer(async (request, response) => {
    const body = await text(request).catch(() => null);
    if (body === null) return;
    const order = body === '' ? null : JSON.parse(body);
    const fault = order
      ? nextFault(order.number, faultsOf(order.number))
      : nextFault(request.url, request.url.endsWith('0%22') ? ['response lost', '502 before'] : []);
    if (fault === 'request lost') return response.destroy();
    if (fault === '502 before') return response.writeHead(502).end();
    const forwarded = forward(request, order && body);
    if (order) writes.push(forwarded);
    const answer = await forwarded;
    if (fault === 'response kept back') keptBack.push(order.reference);
    else if (fault === 'response lost') response.destroy();
    else if (fault === '502 after') response.writeHead(502).end();
    else response.writeHead(answer.status, { 'content-type': 'application/json' }).end(answer.body);
  });
  return { url: `http://127.0.0.1:${await listen(t, server)}`, keptBack };
}

async function setup(t) {
  const stage = new Stage(t, await createTestDatabase(t));
  const [couch] = await Promise.all([startCouchDb(t), stage.scaleTo(bySize({ small: 2, full: 3 }))]);
  await couch.createDatabase('orders');
  const views = { by_reference: { map: 'function (doc) { emit(doc.reference, null); }' } };
  await couch.send('PUT', '/orders/_design/orders', { views });
  const proxy = await startProxy(t, couch.url);
  await stage.client.putUpstream('couch', proxy.url, {
    idempotency_header: null,
    timeout_ms: hangMs,
    retry: { for_s: 86_400, base_ms: 100 },
    lookups: [lookup],
  });
  return { stage, couch, proxy };
}

/** The test ends the lease itself, because a short lease could also end on a slow machine. */
async function replaceSenderOf(stage, key) {
  const [{ worker_id }] = await stage.query(
    'select r.worker_id from sluice.running_jobs r join sluice.jobs j on j.id = r.job_id where j.idempotency_key = $1',
    [key],
  );
  await stage.kill(stage.replicas.find(({ workerId }) => workerId === worker_id));
  await stage.query('update sluice.workers set lease_expires_at = now() where id = $1', [worker_id]);
  await stage.add();
}

t.test('with lost responses and kills, CouchDB has each order once, and each result has its id', async (t) => {
  const { stage, couch, proxy } = await setup(t);
  const orders = Array.from({ length: kills * ordersPerKill }, (_, number) => ({
    reference: `A&B #${number}`,
    number,
  }));
  const items = orders.map((body) => ({ idempotency_key: body.reference, path: '/orders', body }));
  for (let round = 0; round < kills; round += 1) {
    await stage.next().client.submit('couch', items.slice(round * ordersPerKill, (round + 1) * ordersPerKill));
    await replaceSenderOf(
      stage,
      await eventually('a stored order waits for its response', () => proxy.keptBack[round]),
    );
  }
  const results = new Map();
  for await (const result of stage.client.results({ signal: AbortSignal.timeout(hangMs) })) {
    if (results.set(result.idempotency_key, result).size === orders.length) break;
  }

  const { rows } = await couch.send('GET', '/orders/_all_docs?include_docs=true');
  const stored = rows
    .map(({ doc }) => doc)
    .filter((doc) => 'number' in doc)
    .sort((one, other) => one.number - other.number);
  t.strictSame(
    stored.map(({ reference, number }) => ({ reference, number })),
    orders,
    'each order is stored once',
  );
  t.strictSame(
    orders.map(({ reference }) => [results.get(reference)?.state, results.get(reference)?.body?.id]),
    stored.map(({ _id }) => ['succeeded', _id]),
    'its job has succeeded with the id of its document',
  );
  const unanswered = orders.filter(({ number }) => /response|after/.test(faultsOf(number).join()));
  t.strictSame(
    new Set(unanswered.map(({ reference }) => results.get(reference).evidence)),
    new Set(['reconciled']),
    `the view has found the ${unanswered.length} orders whose response never came`,
  );
});
