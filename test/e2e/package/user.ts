/** What a user of the package writes: starts the service as a program and for a test, sends a batch, and syncs a file. `check.js` runs it. */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { type BatchProgress, SluiceClient } from 'sluice/client';
import { startSluice } from 'sluice/testing';

/** A bound for hanging. Each poll waits for up to a second. */
const maxPolls = 120;

const service = spawn(process.execPath, ['node_modules/.bin/sluice', 'serve'], {
  // The embedded PostgreSQL must ignore PGSSLMODE.
  env: { ...process.env, no_proxy: '*', PGSSLMODE: 'require', PORT: '0', SLUICE_DATA_DIR: `data-${process.version}` },
  stdio: ['ignore', 'pipe', 'inherit'],
});
try {
  const baseUrl = await addressOf(service);
  await sendBatch(new SluiceClient({ baseUrl }), baseUrl);
  await syncTwoNights(new SluiceClient({ baseUrl }), baseUrl);
} finally {
  service.kill();
}

const { client, url, stop } = await startSluice();
await sendBatch(client, url);
await stop();
process.stdout.write(`Node ${process.version}: the package works\n`);

/** Declares an API and its limit, submits more jobs than the limit admits, polls, inspects the window, and raises the limit. */
async function sendBatch(sluice: SluiceClient, baseUrl: string): Promise<void> {
  // Sluice calls itself, so that no other server is needed.
  await sluice.admin.upstreams.put('sluice', {
    idempotency_header: 'Idempotency-Key',
    key_ttl_s: 86_400,
    base_url: baseUrl,
    allow_private_addresses: true,
  });
  const allow = (limit: number) => sluice.admin.rateLimits.put('hourly', { limit, per: 3600, upstreams: ['sluice'] });
  await allow(2);
  const { batch_id } = await sluice.submitBatch({
    defaults: { upstream: 'sluice', method: 'GET', path: '/livez' },
    items: ['first', 'second', 'third'].map((key) => ({ idempotency_key: key })),
  });
  async function expectSuccesses(count: number): Promise<void> {
    let batch: BatchProgress = await sluice.getBatch(batch_id);
    for (let polls = 0; polls < maxPolls && batch.jobs.succeeded < count; polls += 1) {
      batch = await sluice.getBatch(batch_id, { wait: 1 });
    }
    assert.equal(batch.jobs.succeeded, count, JSON.stringify(batch));
  }

  await expectSuccesses(2);
  const { state, used, remaining } = await sluice.admin.rateWindow('hourly');
  assert.deepEqual({ state, used, remaining }, { state: 'exhausted', used: 2, remaining: 0 });
  await allow(100);
  await expectSuccesses(3);
}

/** The file is the same on both nights, so only the list can show the price that has changed at the API. */
async function syncTwoNights(sluice: SluiceClient, baseUrl: string): Promise<void> {
  const writes: string[] = [];
  let products: object[] = [];
  const api = createServer(async (request, response) => {
    const isList = request.method === 'GET';
    if (!isList) {
      writes.push(`${request.method} ${request.url}`);
      products = [{ id: 7, ...((await json(request)) as object) }];
    }
    response.setHeader('content-type', 'application/json').end(JSON.stringify(isList ? products : products[0]));
  });
  await once(api.listen(0, '127.0.0.1').unref(), 'listening');
  const base_url = `http://127.0.0.1:${(api.address() as AddressInfo).port}`;
  await sluice.admin.upstreams.put('shop', { base_url, allow_private_addresses: true, idempotency_header: null });
  const file = `products-${process.version}.csv`;
  writeFileSync(file, 'sku,price\nmug,8\n');
  const options = `--url ${baseUrl} --upstream shop --path /products --key-column sku --state ${file}.sync`;
  async function night(...flags: string[]): Promise<void> {
    const args = ['node_modules/.bin/sluice', 'sync', file, ...options.split(' '), ...flags];
    await promisify(execFile)(process.execPath, args, { env: { ...process.env, no_proxy: '*' } });
  }
  const list = ['--list', '/products', '--next', 'none'];
  await night(...list, '--new');
  products = [{ id: 7, sku: 'mug', price: '9' }];
  await night(...list);
  assert.deepEqual(writes, ['POST /products', 'PUT /products/7']);
  assert.deepEqual(products, [{ id: 7, sku: 'mug', price: '8' }]);
}

async function addressOf({ stdout }: ChildProcess): Promise<string> {
  for await (const line of createInterface({ input: stdout! })) {
    const { msg, address } = JSON.parse(line);
    if (msg === 'ready') return address;
  }
  throw new Error('the service did not start');
}
