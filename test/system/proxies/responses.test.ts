/**
 * Everything besides a streamed submission that a proxy can disturb. The API holds back the end of a response until the caller has
 * the first part, so a proxy that buffers makes the test hang.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import t, { type Test } from 'tap';
import type { ResultPage } from '../../../src/clients/library/index.ts';
import { TestClient } from '../../support/client.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { containing } from '../../support/patterns.ts';
import { type Responder, sendJson } from '../../support/recording-api.ts';
import { guideCaddy, guideNginx, haproxy, optionalProxies, plainNginx, prefixNginx } from './proxies.ts';
import { sluice } from './senders.ts';
import { apiKey, type Site, startSite } from './site.ts';

/** The responses that the API has not ended. */
const open: ServerResponse[] = [];
const firstPart = 'data: 1\n\n';

const respond: Responder = (response, { url, headers }) => {
  if (url === '/slow') return open.push(response);
  if (url !== '/stream') return sendJson(response, 200, { path: url }, { location: `http://${headers.host}/next` });
  response.writeHead(200, { 'content-type': headers.accept }).write(firstPart);
  return open.push(response);
};

function get(url: string, headers: Record<string, string> = {}): Promise<Response> {
  return fetch(url, {
    headers: { authorization: `Bearer ${apiKey}`, ...headers },
    signal: AbortSignal.timeout(hangMs),
  });
}

/** The returned function reads on until the body so far contains a text. */
function follow(t: Test, response: Response): (wanted: string) => Promise<void> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  t.teardown(() => reader.cancel().catch(() => undefined));
  let body = '';
  return async (wanted) => {
    while (!body.includes(wanted)) {
      const { done, value } = await reader.read();
      if (done) break;
      body += value;
    }
    t.match(body, containing(wanted));
  };
}

async function checkBatch(t: Test, { direct, api }: Site, url: string): Promise<void> {
  const client = new TestClient(url, apiKey);
  const [quick, slow] = [randomUUID(), randomUUID()];
  const body = { text: 'x'.repeat(700_000) };
  api.seen.length = 0;
  const readFeed = async (query: string) => (await (await get(`${url}/v1/results?${query}`)).json()) as ResultPage;
  let cursor = (await readFeed('cursor=now')).next_cursor;
  const { batch_id } = await client.submit('api', [
    { idempotency_key: quick, path: '/quick', body },
    { idempotency_key: slow, path: '/slow', body },
  ]);
  const path = `/v1/batches/${batch_id}`;
  const events = follow(t, await get(`${url}${path}/events`));
  await events(quick);
  const answers = follow(t, await get(`${url}${path}/answers?follow=true`));
  await answers(quick);

  const findInFeed = (key: string) =>
    eventually(`${key} in the feed`, async () => {
      const { items, next_cursor } = await readFeed(`wait=30&cursor=${cursor}`);
      cursor = next_cursor;
      return items.some(({ idempotency_key }) => idempotency_key === key);
    });
  await findInFeed(quick);
  const waiting = Promise.all([client.getBatch(batch_id, { wait: 50 }), findInFeed(slow)]);
  sendJson(await eventually('the slow call', () => open.pop()), 200, {});
  const [batch] = await waiting;
  t.equal(batch.status, 'completed');
  await events('event: done');
  await answers(slow);
  t.strictSame(api.seen.map((call) => [call.url, call.body === JSON.stringify(body)]).sort(), [
    ['/quick', true],
    ['/slow', true],
  ]);

  const exports = [
    [`${path}/items`, 'application/x-ndjson'],
    [`${path}/answers`, 'application/x-ndjson'],
    [`${path}/answers`, 'text/csv'],
  ] as const;
  for (const [route, accept] of exports) {
    const read = async (base: string) => (await get(base + route, { accept })).text();
    const proxied = await read(url);
    t.match(proxied, containing(slow));
    t.equal(proxied, await read(direct.baseUrl), `${route} as ${accept}`);
  }
  t.equal((await client.lookUpReceipts([quick, slow])).length, 2);
  t.strictSame(await client.listRuns(), await direct.listRuns());

  const file = new Blob([randomBytes(1_000_000).toString('hex')]);
  await client.putBatchFile(batch_id, file, { name: 'rows.csv' });
  t.ok((await (await client.getBatchFile(batch_id)).text()) === (await file.text()), 'the file of the batch');
}

async function checkLiveStream(t: Test, url: string, accept: string): Promise<void> {
  const read = follow(t, await get(`${url}/gateway/api/stream`, { accept }));
  await read(firstPart);
  open.pop()!.end('data: 2\n\n');
  await read('data: 2');
}

async function checkBrokenStream(t: Test, url: string): Promise<void> {
  const read = follow(t, await get(`${url}/gateway/api/stream`, { accept: 'text/event-stream' }));
  await read(firstPart);
  open.pop()!.destroy();
  await t.rejects(read('data: 2'), { message: 'terminated' });
}

async function checkDashboard(t: Test, { direct }: Site, url: string): Promise<void> {
  for (const page of ['/', '/docs']) {
    const html = await (await fetch(url + page)).text();
    const files = [...html.matchAll(/(?:src|href)="(.+?)"/g)].map(([, file]) => file!);
    t.ok(files.length >= 3, `${page} names its files`);
    for (const file of files) {
      const read = (base: string) => fetch(new URL(file, base + page));
      const [proxied, original] = await Promise.all([read(url), read(direct.baseUrl)]);
      t.ok(proxied.ok && (await proxied.text()) === (await original.text()), file);
    }
  }
  for (const data of ['/v1/me', '/v1/batches', '/admin/overview']) {
    const response = await get(url + data);
    t.equal(response.status, 200, data);
    t.type(await response.json(), 'object');
  }
}

t.test('responses', async (t) => {
  const site = await startSite(t, respond);
  for (const proxy of [plainNginx, guideNginx, prefixNginx, guideCaddy, haproxy, ...optionalProxies]) {
    await t.test(`through ${proxy.name}`, async (t) => {
      const url = await proxy.start(t, site.address);
      await t.test('a JSON batch, its waits, streams and exports, and the feed', (t) => checkBatch(t, site, url));
      for (const type of ['text/event-stream', 'application/x-ndjson']) {
        await t.test(`a live call that streams ${type}`, (t) => checkLiveStream(t, url, type));
      }
      // Debian's Caddy 2.6 ends such a response as if it were complete, and the guide says so.
      if (proxy !== guideCaddy)
        await t.test('a response that breaks off does not look complete', (t) => checkBrokenStream(t, url));
      await t.test('the dashboard', (t) => checkDashboard(t, site, url));
      // By default, nginx does not pass on Host.
      if (proxy === plainNginx) return;
      const live = await get(`${url}/gateway/api/projects/a%2Fb`);
      t.equal(live.headers.get('location'), `${url}/gateway/api/next`, 'a link leads through the proxy');
      t.strictSame(await live.json(), { path: proxy === prefixNginx ? '/projects/a/b' : '/projects/a%2Fb' });
    });
  }

  await t.test('the commands work under a prefix', async (t) => {
    const url = await prefixNginx.start(t, site.address);
    const folder = t.testdir({ 'rows.csv': 'id\n7\n' });
    site.api.seen.length = 0;
    const calls = ['--upstream', 'api', '--path', '/rows/{id}', '--key-column', 'id'];
    await sluice({ url, folder }, ['run', 'rows.csv', ...calls, '--out', 'out.csv']);
    t.strictSame(
      site.api.seen.map((call) => call.url),
      ['/rows/7'],
    );
  });
});
