/** The gateway on real sockets, with a stand-in for the worker. */
import { once } from 'node:events';
import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { buffer } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import type { AppDependencies } from '../../../../src/app.ts';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import type { LiveSide } from '../../../../src/features/gateway/live-call.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { createTestApp, unreachableDatabase } from '../../../support/app.ts';
import { eventually } from '../../../support/eventually.ts';
import { useIntake } from '../../../support/intake.ts';
import { fakeLiveSide, type LivePlan } from '../../../support/live-side.ts';
import { containing } from '../../../support/patterns.ts';
import { tenantClient } from '../../../support/tenants.ts';

const adminKey = 'k-'.padEnd(40, '0123456789');
const maxBodyBytes = 16 * 1_048_576;

interface Sent {
  readonly method?: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: Buffer | string;
}

async function setup(t: Test, app: Partial<AppDependencies> = {}, bounds: Partial<LiveSide> = {}) {
  const plan: LivePlan = {};
  const live = fakeLiveSide(plan, bounds);
  const intake = await useIntake(t, { app: { live, ...app } });
  await intake.putUpstream('live', { tenants: ['default', 'acme'], gateway: true, rewrite_urls: false });
  const url = await intake.app.app.listen({ host: '127.0.0.1', port: 0 });
  const start = (path: string, { body, ...sent }: Sent = {}) => {
    const method = body === undefined ? 'GET' : 'POST';
    const started = request(url, { path: `/gateway/${path}`, method, agent: false, ...sent });
    t.teardown(() => void started.destroy());
    return started.on('error', () => undefined).end(body);
  };
  const open = async (path: string, sent?: Sent) => (await once(start(path, sent), 'response'))[0] as IncomingMessage;
  const send = async (path: string, sent?: Sent) => {
    const response = await open(path, sent);
    return { status: response.statusCode, headers: response.headers, text: String(await buffer(response)) };
  };
  /** The status, and the code if the response is Sluice's own. */
  const outcome = async (path: string, sent?: Sent) => {
    const { status, headers } = await send(path, sent);
    return `${status} ${headers['sluice-error'] ?? ''}`.trim();
  };
  return { ...live.seen, plan, intake, url, start, open, send, outcome };
}

t.test('any method, query and body reach the upstream as they came, and not the log', async (t) => {
  const { outcome, requests, intake } = await setup(t, { intakePerMinute: 1 });
  const body = Buffer.from([0xff, 0, ...Buffer.from('hidden')]);
  const types = ['multipart/form-data; boundary=b', 'application/json', 'text/xml; charset=utf-16', 'nonsense'];
  for (const [at, method] of ['POST', 'GET', 'DELETE', 'PROPFIND', 'OPTIONS'].entries()) {
    const headers = { 'content-type': types[at % types.length]!, 'content-length': body.length };
    t.equal(await outcome('live/a%2Fb?key=hidden&a[]=1', { method, headers, body }), '200', method);
    const path = '/a%2Fb?key=hidden&a[]=1';
    t.strictSame(requests.at(-1), { method, path, headers: { 'content-type': headers['content-type'] }, body });
  }
  t.equal(await outcome('live', { method: 'HEAD' }), '200');
  t.strictSame(requests.at(-1), { method: 'HEAD', path: '', headers: {}, body: null });
  t.equal(await outcome('live/x', { method: 'TRACE' }), '405 method_not_allowed');
  t.equal(await outcome('live/%2e%2e/hidden'), '400 invalid_request');
  t.equal(await outcome('live/%hidden/%2e%2e'), '400 invalid_request');
  t.equal(await outcome('api/hidden'), '403 forbidden');
  t.equal(await outcome('hidden/x'), '404 not_found');
  t.equal(requests.length, 6);
  t.match(intake.app.logText(), containing('"upstream":"live"'));
  t.notMatch(intake.app.logText(), 'hidden');
});

t.test('the key is taken from where SDKs put it, and no credential of the caller is forwarded', async (t) => {
  const { outcome, calls, requests, intake } = await setup(t, { adminKey });
  const { key } = await tenantClient(intake, 'acme', ['submit']);
  const dropped = {
    cookie: 'a=b',
    connection: 'x-hop',
    'x-hop': '1',
    'x-forwarded-host': 'a.test',
    'sluice-job-id': '1',
  };
  for (const headers of [
    { authorization: `Bearer ${key}` },
    { authorization: `token ${key}` },
    { authorization: `Basic ${btoa(`user:${key}`)}` },
    { 'x-api-key': key, authorization: 'Bearer from-the-environment' },
    { 'api-key': key },
    { 'x-goog-api-key': key },
  ]) {
    t.equal(await outcome('live/x', { headers: { ...headers, ...dropped, 'idempotency-key': 'k' } }), '200');
    t.equal(calls.at(-1)!.tenant, 'acme');
    t.strictSame(requests.at(-1)!.headers, { 'idempotency-key': 'k' });
  }
  const reader = await tenantClient(intake, 'acme', ['read']);
  t.equal(await outcome('live/x', { headers: { 'x-api-key': reader.key } }), '403 forbidden');
  t.equal(await outcome('live/x', { headers: { 'x-api-key': 'other' } }), '401 unauthorized');
  t.equal(await outcome('live/x'), '401 unauthorized');
  const elsewhere = await intake.app.app.inject({ url: '/admin/queues', headers: { 'x-api-key': adminKey } });
  t.equal(elsewhere.statusCode, 401, 'other routes take only a bearer token');
});

t.test('a key of under 16 characters is removed from its place, but not searched for', async (t) => {
  for (const [length, expected] of [
    [15, '200'],
    [16, '400 invalid_request'],
  ] as const) {
    const key = adminKey.slice(0, length);
    const { outcome, requests } = await setup(t, { adminKey: key });
    await outcome(`live/x?access_token=${key}&a=1`);
    t.equal(requests[0]!.path, '/x?a=1');
    t.equal(await outcome('live/x', { headers: { 'x-api-key': key }, body: key }), expected);
  }
});

t.test("a service without keys ignores the SDK's key, and refuses other sites for every method", async (t) => {
  const { outcome, url } = await setup(t);
  for (const headers of [{ authorization: 'Bearer sk-any' }, { 'sec-fetch-site': 'same-origin', origin: url }]) {
    t.equal(await outcome('live/x', { headers }), '200');
  }
  for (const headers of [
    { host: 'example.test' },
    { origin: 'http://example.test' },
    { origin: 'http://127.0.0.1:1' },
    { 'sec-fetch-site': 'same-site' },
    { 'sec-fetch-site': 'cross-site' },
  ]) {
    t.equal(await outcome('live/x', { headers }), '403 forbidden', JSON.stringify(headers));
  }
});

t.test('options and estimates reach the ticket, and a call that an item could not be gets none', async (t) => {
  const { outcome, calls, intake } = await setup(t);
  const cost_from = { bytes_per_unit: 1000, add: ['/max'] };
  await intake.putLimit('tokens', { limit: 1000, per: 1, upstreams: ['live'], cost_from });
  await intake.putQueue('chat', {});
  const termsOf = async (headers: OutgoingHttpHeaders, body = '{"max":10}') => {
    t.equal(await outcome('live/x', { headers, body: Buffer.from(body) }), '200');
    const { queue, partitionKey, cost, costs, waitMs } = calls.at(-1)!;
    return [queue, partitionKey, cost, costs, waitMs];
  };
  t.strictSame(await termsOf({}), ['default', null, 1, { tokens: 11 }, 30_000]);
  const options = { 'sluice-queue': 'chat', 'sluice-partition-key': '\xc3\xa9', 'sluice-wait': '240' };
  t.strictSame(await termsOf({ ...options, 'sluice-cost': '2, tokens=7' }), ['chat', 'é', 2, { tokens: 7 }, 240_000]);
  const long = '{"max":10}'.padEnd(200_000);
  t.strictSame(await termsOf({ 'sluice-wait': '0' }, long), ['default', null, 1, { tokens: 210 }, 0]);
  for (const [name, value] of [
    ['wait', '241'],
    ['wait', ''],
    ['cost', '0'],
    ['cost', '1, 2'],
    ['cost', '2147483648'],
    ['queue', 'none'],
    ['partition-key', ''],
    ['partition', 'a'],
  ] as const) {
    t.equal(await outcome('live/x', { headers: { [`sluice-${name}`]: value } }), '400 invalid_request', name);
  }
  t.equal(await outcome('live/x', { body: '{"max":1001}' }), '422 cost_exceeds_limit');
  t.equal(calls.length, 3);
  const upload = await termsOf({ 'content-type': 'multipart/form-data; boundary=b' }, long);
  t.strictSame(upload, ['default', null, 1, { tokens: 1 }, 30_000]);
});

t.test("another tenant's account is refused like a missing one", async (t) => {
  const { send, intake, calls } = await setup(t);
  await intake.putUpstream('live', { gateway: true, rewrite_urls: false, accounts: 'required' });
  const { key } = await tenantClient(intake, 'acme');
  const headers = { 'sluice-partition-key': 'shop' };
  const refusal = async () => {
    const { code, detail } = JSON.parse((await send('live/x', { headers })).text);
    return [code, detail];
  };
  const missing = await refusal();
  t.equal(missing[0], 'unknown_account');
  await intake.app.app.inject({
    method: 'PUT',
    url: '/admin/upstreams/live/accounts/shop',
    payload: { tenant: 'acme' },
  });
  t.strictSame(await refusal(), missing);
  t.equal((await send('live/x', { headers: { ...headers, 'x-api-key': key } })).status, 200);
  t.equal(calls.length, 1);
});

t.test('a response keeps its status and headers, leads back to the gateway, and cannot run as a page', async (t) => {
  const { send, plan, url } = await setup(t);
  const dropped = {
    'set-cookie': ['a=b'],
    'access-control-allow-origin': '*',
    'sluice-error': 'x',
    'clear-site-data': '"*"',
    'strict-transport-security': 'max-age=1',
    'x-hop': '1',
  };
  const kept = { 'content-type': 'text/html', 'content-length': '3', date: 'then', 'x-request-id': 'r' };
  const link = '<https://api.example.test/v1/x?page=2>; title="</v1/a>", <https://docs.example.test>; rel=help';
  const changed = { link, location: '/v1/y', connection: 'x-hop', 'content-security-policy': 'img-src *' };
  plan.response = { status: 418, headers: { ...dropped, ...kept, ...changed }, body: [Buffer.from('<p>')] };
  const { status, headers, text } = await send('live/x');
  t.strictSame([status, text], [418, '<p>']);
  t.same(headers, {
    ...kept,
    link: link.replace('https://api.example.test/v1', `${url}/gateway/live`),
    location: `${url}/gateway/live/y`,
    'content-security-policy': "sandbox; default-src 'none', img-src *",
    vary: 'sluice-partition-key, sluice-tenant, authorization, x-api-key, api-key, x-goog-api-key',
    'x-content-type-options': 'nosniff',
    connection: 'close',
  });
});

t.test('a response that breaks off breaks the connection, after the part that has come', async (t) => {
  const { open, plan } = await setup(t);
  function* body() {
    yield Buffer.from('data: 1\n\n');
    throw new Error('reset');
  }
  plan.response = { body: body() };
  const response = await open('live/x');
  let text = '';
  response.on('data', (piece) => {
    text += piece;
  });
  await t.rejects(once(response, 'end'), { code: 'ECONNRESET' });
  t.equal(text, 'data: 1\n\n');
});

t.test('a caller that reads nothing stops the response, and is cut off', async (t) => {
  const sleep = (ms: number, signal?: AbortSignal) => systemClock.sleep(ms === 60_000 ? 100 : ms, signal);
  const { start, plan } = await setup(t, { clock: { ...systemClock, sleep } });
  let pieces = 0;
  let isOver = false;
  function* body() {
    try {
      for (const piece = Buffer.alloc(1_048_576); pieces < 1000; pieces++) yield piece;
    } finally {
      isOver = true;
    }
  }
  plan.response = { body: body() };
  start('live/x').on('response', () => undefined);
  await eventually('the response is given up', async () => isOver);
  t.ok(pieces < 100, `${pieces} MiB were read`);
});

t.test("Sluice's own responses say what happened, and whether an SDK may repeat the call", async (t) => {
  const { send, plan } = await setup(t);
  const cause = 'Why.';
  const cases: [LivePlan, unknown[]][] = [
    [{ failure: { kind: 'not_sent', error: cause } }, [502, 'not_sent', undefined, undefined]],
    [{ failure: { kind: 'lost', error: cause } }, [502, 'response_lost', 'false', undefined]],
    [{ failure: { kind: 'timeout', error: cause } }, [504, 'response_timeout', 'false', undefined]],
    [{ end: { kind: 'late', retryAfterMs: 1001, cause } }, [429, 'wait_exceeded', 'false', '2']],
    [
      { end: { kind: 'unavailable', reason: 'paused', retryAfterMs: null, cause } },
      [503, 'upstream_unavailable', undefined, undefined],
    ],
    [
      { end: { kind: 'unavailable', reason: 'shutting_down', retryAfterMs: null, cause } },
      [503, 'shutting_down', undefined, '1'],
    ],
  ];
  for (const [next, expected] of cases) {
    Object.assign(plan, next);
    const { status, headers, text } = await send('live/x');
    t.strictSame([status, headers['sluice-error'], headers['x-should-retry'], headers['retry-after']], expected);
    t.match(JSON.parse(text).detail, containing(cause));
  }
});

t.test('a process that lacks a role says so', async (t) => {
  for (const healthOnly of [false, true]) {
    const { app } = await createTestApp(t, unreachableDatabase(t), { healthOnly });
    const { statusCode, headers } = await app.inject('/gateway/live/x');
    t.strictSame([statusCode, headers['sluice-error']], [503, 'role_missing']);
  }
});

t.test('a tenant gets half of the open calls and of their bytes, and a caller that leaves frees both', async (t) => {
  const { start, outcome, plan, calls, intake } = await setup(t, {}, { maxCalls: 4, maxBytes: 100_000 });
  const headers = { 'x-api-key': (await tenantClient(intake, 'acme')).key };
  const body = Buffer.alloc(30_000);
  plan.waits = true;
  const waiting = [start('live/x', { body })];
  await eventually('one call waits', async () => calls.length === 1);
  t.equal(await outcome('live/x', { body }), '503 overloaded', 'bytes');
  waiting.push(start('live/x'));
  await eventually('two calls wait', async () => calls.length === 2);
  plan.waits = false;
  t.equal(await outcome('live/x'), '503 overloaded', 'calls');
  t.equal(await outcome('live/x', { body, headers }), '200', 'another tenant');
  for (const each of waiting) each.destroy();
  await eventually('both have left', async () => calls[0]!.signal.aborted && calls[1]!.signal.aborted);
  t.equal(await outcome('live/x', { body }), '200');
});

t.test('the name of a download keeps its bytes, also after a length', async (t) => {
  const { url, plan } = await setup(t);
  const disposition = Buffer.from('attachment; filename="€.txt"').toString('latin1');
  plan.response = { headers: { 'content-length': '1', 'content-disposition': disposition }, body: [Buffer.from('a')] };
  const response = await fetch(`${url}/gateway/live/x`, { headers: { 'x-api-key': 'unused' } });
  t.strictSame([response.headers.get('content-disposition'), await response.text()], [disposition, 'a']);
});

t.test('a body may be as long as its limit, with or without a declared length', async (t) => {
  const { outcome, requests } = await setup(t);
  const body = Buffer.alloc(maxBodyBytes + 1);
  for (const headers of [{}, { 'transfer-encoding': 'chunked' }]) {
    t.equal(await outcome('live/x', { headers, body }), '413 payload_too_large');
    t.equal(await outcome('live/x', { headers, body: body.subarray(1) }), '200');
    t.equal(requests.pop()!.body!.length, maxBodyBytes);
  }
});

t.test("the client's fetch sends any URL through the gateway, with its key and options", async (t) => {
  const { url, calls, requests } = await setup(t, { adminKey });
  const sluice = new SluiceClient({ baseUrl: url, apiKey: adminKey });
  const fetch = sluice.fetch('live', { partitionKey: 'é', waitSeconds: 2 });
  const headers = { authorization: 'Bearer of-the-sdk', 'sluice-wait': '3' };
  await fetch('https://api.example.test/charges?a=1', { method: 'POST', headers, body: 'a=1' });
  await fetch(new Request('https://api.example.test/files', { method: 'PUT', body: 'b' }));
  await fetch(new URL(`${url}/gateway/live/charges?page=2`));
  t.equal(await (await fetch('data:,local')).text(), 'local');
  t.strictSame(
    requests.map(({ method, path, body }, at) => [method, path, body?.toString(), calls[at]!.waitMs]),
    [
      ['POST', '/charges?a=1', 'a=1', 3000],
      ['PUT', '/files', 'b', 2000],
      ['GET', '/charges?page=2', undefined, 2000],
    ],
  );
  t.equal(calls[0]!.partitionKey, 'é');
  t.throws(() => sluice.fetch('live', { wait: 1 } as never), TypeError);
});

t.test("with baseUrl, the client's fetch removes that prefix and refuses other URLs", async (t) => {
  const { url, requests } = await setup(t);
  const baseUrl = 'https://api.example.test/v1';
  const fetch = new SluiceClient({ baseUrl: url }).fetch('live', { baseUrl: `${baseUrl}/` });
  for (const each of [`${baseUrl}/a?b=1`, baseUrl, `${url}/gateway/live/next`]) await fetch(each);
  for (const other of [`${baseUrl}0`, `${baseUrl}/../a`, `${url}/v1/a`, 'https://api.example.test/gateway/live/a']) {
    await t.rejects(fetch(other), { name: 'TypeError', message: /not under the baseUrl/ });
  }
  t.strictSame(
    requests.map(({ path }) => path),
    ['/a?b=1', '', '/next'],
  );
});
