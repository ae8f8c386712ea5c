/**
 * The scope `accounts`, against TLS servers on loopback that record each request and its client certificate. Every value of the
 * operator contains the word `canary`.
 */
import { deepStrictEqual } from 'node:assert';
import { createServer } from 'node:https';
import { text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import t, { type Test } from 'tap';
import type { Account } from '../../../../src/clients/library/index.ts';
import { createAuthority } from '../../../support/certificates.ts';
import { waitFor } from '../../../support/client.ts';
import { adminKey, useComposedService } from '../../../support/composed-service.ts';
import { listen } from '../../../support/listen.ts';
import { containing, strictly } from '../../../support/patterns.ts';
import { seed } from '../../../support/seed.ts';

const secret = '${SECRET}';
const oauth = (origin: string, client_secret = secret) => ({
  type: 'oauth2_client_credentials',
  token_url: `${origin}/token`,
  client_id: 'id',
  client_secret,
  client_auth: 'body',
});

async function setup(t: Test) {
  const authority = createAuthority();
  const seen: string[] = [];
  const startServer = async (name: string) => {
    const options = { ...authority.issue('127.0.0.1'), requestCert: true, rejectUnauthorized: false };
    const server = createServer(options, async (request, response) => {
      const { url = '', method, headers, socket } = request;
      const body = await text(request);
      const certificate = (socket as TLSSocket).getPeerCertificate().subject?.CN;
      seen.push(`${name} ${method} ${url} ${JSON.stringify({ headers, body, certificate })}`);
      if (url.endsWith('/lost')) return void socket.destroy();
      if (url.endsWith('/moved')) return void response.writeHead(307, { location: `${outside}/x` }).end();
      if (url.endsWith('/linked')) return void response.writeHead(201, { location: `${api}/v1/next` }).end();
      if (url.endsWith('/beside')) return void response.writeHead(201, { location: '/ab/next' }).end();
      const isDown = url.endsWith('/down') && !seen.some((line) => line.includes('/health'));
      const token = { access_token: body.includes('canary') ? 'canary-token' : 'own-token', expires_in: 3600 };
      response.writeHead(isDown ? 503 : 200, { 'content-type': 'application/json' });
      response.end(JSON.stringify(url === '/token' ? token : {}));
    });
    server.keepAliveTimeout = 0;
    return `https://127.0.0.1:${await listen(t, server)}`;
  };
  const outside: string = await startServer('outside');
  const [api, one, two]: [string, string, string] = [
    await startServer('api'),
    await startServer('one'),
    await startServer('two'),
  ];
  const identity = authority.issue('canary-certificate');
  const { url, database } = await useComposedService(
    t,
    { SECRET: 'canary-secret', TLS_KEY: identity.key },
    { SLUICE_ENCRYPTION_KEYS: Buffer.alloc(32, 1).toString('base64') },
  );
  const sender =
    (key: string) =>
    async (method: string, path: string, body?: unknown, headers = {}) => {
      const response = await fetch(`${url}${path}`, {
        method,
        redirect: 'manual',
        headers: { authorization: `Bearer ${key}`, 'content-type': 'application/json', ...headers },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      });
      const location = response.headers.get('location');
      return { status: response.status, location, body: JSON.parse((await response.text()) || 'null') };
    };
  const admin = sender(adminKey);
  const must = async (method: string, path: string, body?: unknown) => {
    const response = await admin(method, `/admin/${path}`, body);
    if (response.status >= 300) throw new Error(`${path}: ${JSON.stringify(response.body)}`);
    return response.body;
  };
  const keyOf = async (tenant: string, ...scopes: string[]) =>
    sender((await must('POST', 'api-keys', { name: tenant, tenant, scopes })).key);
  await must('PUT', 'upstreams/counted', {
    tenants: ['*'],
    base_url: outside,
    idempotency_header: null,
    allow_private_addresses: true,
  });
  await must('PUT', 'upstreams/shops', {
    base_url: `${api}/v1/${secret}?key=canary-query`,
    allow_private_addresses: true,
    idempotency_header: null,
    headers: { 'x-literal': 'canary-header', 'x-secret': secret },
    credentials: oauth(api),
    tls: { ca: authority.ca, cert: identity.cert, key: '${TLS_KEY}' },
    tenants: ['*'],
    accounts: 'required',
    account_secrets: ['SECRET'],
    account_origins: [one, two],
    gateway: true,
    rewrite_urls: false,
    routes: [{ path: '/routed', upstream: 'counted' }],
    packs: [{ method: 'POST', path: '/bulk', items: '', max_items: 10, repeatable: true, unlisted: 'success' }],
    lookups: [{ method: 'POST', path: '/lost', key: '/ref', get: '/find?key={key}' }],
    retry: { base_ms: 10, cap_ms: 10, for_s: 600 },
    outage: { failures: 2, probe_path: '/health' },
  });
  await must('PUT', 'rate-limits/per-shop', { limit: 1000, per: 1, by_partition: true, upstreams: ['shops'] });
  const [app, submit] = [await keyOf('app', 'accounts'), await keyOf('app', 'submit', 'read')];
  const live = (key: string, path = '/live') =>
    submit('GET', `/gateway/shops${path}`, undefined, { 'sluice-partition-key': key });
  let count = 0;
  const jobs = async (partition_key: string, ...calls: object[]) => {
    const items = calls.map((call) => ({
      upstream: 'shops',
      partition_key,
      idempotency_key: `k${count++}`,
      method: 'POST',
      ...call,
    }));
    const { body } = await submit('POST', '/v1/batches', { items });
    const read = async (id: string) => (await submit('GET', `/v1/jobs/${id}`)).body;
    const isOver = ({ state }: { state: string }) => ['succeeded', 'failed', 'held'].includes(state);
    return Promise.all(body.items.map(({ job_id }: { job_id: string }) => waitFor(() => read(job_id), isOver, 60_000)));
  };
  const leaks = () => seen.filter((line) => /canary|^outside/.test(line));
  return { api, one, two, outside, seen, leaks, database, admin, must, keyOf, app, live, jobs };
}

/** An operator's account on another origin must replace the upstream's header with a secret. */
const replaced = { 'x-secret': 'canary-replaced' };
const own = (key: string) => `/v1/upstreams/shops/accounts/${key}`;
const stored = (key: string) => `upstreams/shops/accounts/${key}`;

t.test('no kind of call of an application’s account has anything of the operator', async (t) => {
  const { api, one, two, seen, leaks, must, app, live, jobs } = await setup(t);
  await must('PUT', stored('a'), { tenant: 'app', base_url: one, headers: replaced, credentials: oauth(one) });
  await live('a');
  await must('PUT', stored('b'), { tenant: 'app' });
  await live('b');
  for (const kind of ['secret', 'token', 'header', 'certificate', 'query']) {
    t.match(seen.join(), containing(`canary-${kind}`), `the control: an operator's account gets the ${kind}`);
  }
  seen.length = 0;

  // The same text as the operator's credentials, whose token is still stored.
  t.equal(
    (await app('PUT', own('a'), { base_url: one, headers: { 'x-own': secret }, credentials: oauth(one) })).status,
    200,
  );
  t.equal((await app('PUT', own('b'), {})).status, 200);
  for (const key of ['a', 'b']) {
    t.strictSame([(await live(key)).status, (await live(key, '/routed')).status], [200, 200]);
    await jobs(key, { path: '/bulk', body: [1] }, { path: '/bulk', body: [2] }, { path: '/moved' });
  }
  await jobs('a', { path: '/lost', body: { ref: 'a' } });
  await jobs('a', { path: '/down', method: 'GET' }, { path: '/down', method: 'GET' });
  for (const call of [
    'one POST /token',
    'one GET /routed',
    'api GET /v1/routed ',
    'one POST /bulk',
    'one GET /find',
    'one GET /health',
    `"x-own":"${secret}"`,
  ]) {
    t.ok(
      seen.some((line) => line.includes(call)),
      call,
    );
  }

  await must('PUT', stored('a'), await must('GET', stored('a')));
  t.equal((await live('a')).status, 200, 'an operator sends back what a GET has shown');
  await must('PATCH', 'upstreams/shops', { base_url: `${api}/v2`, account_secrets: ['*'], account_origins: [two] });
  const calls = seen.length;
  t.match(await jobs('a', { path: '/x' }), strictly([{ state: 'held' }]), 'its origin is no longer allowed');
  t.equal(seen.length, calls);
  t.strictSame(leaks(), []);
});

t.test('the routes need the scope, an open upstream, a free key, and an account outside the file', async (t) => {
  const { one, two, database, admin, must, keyOf, app } = await setup(t);
  t.equal((await (await keyOf('app', 'submit', 'read', 'receipts', 'admin'))('GET', own('a'))).status, 403);
  t.match(
    await app('GET', '/v1/upstreams/counted/accounts'),
    strictly({
      status: 403,
      body: { detail: /"required" and "account_origins"/ },
    }),
  );
  for (const origin of ['*', 'https://a*.example.com', 'https://example.com/path', 'https://u@example.com']) {
    t.equal((await admin('PATCH', '/admin/upstreams/shops', { account_origins: [origin] })).status, 422, origin);
  }
  await must('PUT', 'upstreams/counted/accounts/routed', { tenant: 'other' });
  t.equal((await app('PUT', own('routed'), {})).status, 409, 'it would block the routed calls of another tenant');

  const other = await keyOf('other', 'accounts');
  const both = await Promise.all([app, other].map((send) => send('PUT', own('race'), {})));
  t.strictSame(both.map(({ status }) => status).sort(), [201, 409]);

  await app('PUT', own('a'), { base_url: one, credentials: oauth(one, 'own') });
  const moved = await app('PATCH', own('a'), { credentials: { token_url: `${two}/token` } });
  t.match(moved, strictly({ status: 422, body: { detail: /send them complete/ } }));
  await database.query(
    `insert into sluice.filed_definitions (kind, name, wanted, revision) values ('accounts', 'shops/a', '{}', 0)`,
  );
  for (const method of ['PUT', 'PATCH', 'DELETE']) t.equal((await app(method, own('a'), {})).status, 403, method);
});

t.test('a write that would drop the secret of webhooks must name the credentials', async (t) => {
  const { one, two, must, keyOf, app } = await setup(t);
  const credentials = { type: 'standard_webhooks', secret: `whsec_${Buffer.alloc(32).toString('base64')}` };
  const { body: shown } = await app('PUT', own('a'), { base_url: one, credentials });
  await must('PUT', stored('b'), { tenant: 'app', base_url: one, headers: replaced, credentials });
  const refusal = { status: 422, body: { errors: [{ pointer: '/credentials' }] } };
  t.match(await app('PATCH', own('a'), { base_url: two }), strictly(refusal));
  t.match(await app('PUT', own('a'), { ...shown, base_url: two }), strictly(refusal));
  t.match(await app('PUT', own('b'), { base_url: one }), strictly(refusal), 'the secret of an operator');
  t.equal((await (await keyOf('other', 'accounts'))('PUT', own('a'), { base_url: two })).status, 409);
  t.strictSame((await app('GET', own('a'))).body, shown);

  const typeAfter = async (patch: object) => (await app('PATCH', own('a'), patch)).body.credentials?.type;
  t.equal(await typeAfter({ base_url: one }), 'standard_webhooks');
  t.equal(await typeAfter({ base_url: two, credentials }), 'standard_webhooks');
  t.equal((await app('PATCH', own('a'), { base_url: one, credentials: null })).body.credentials, null);
});

t.test('links are compared with the address that the account uses, in which nothing is a secret', async (t) => {
  const { one, app, live } = await setup(t);
  await app('PUT', own('a'), {});
  t.match((await live('a', '/linked')).location, /\/gateway\/shops\/next$/);
  await app('PUT', own('b'), { base_url: `${one}/${secret}` });
  t.equal((await live('b', '/beside')).location, `${one}/ab/next`);
});

interface Modelled {
  tenant: string;
  writer: 'application' | 'both' | undefined;
  base_url: string | null;
  limit: number | undefined;
  hasCredentials: boolean;
}

t.test(`random requests read and change only what the model allows, and leak nothing (seed ${seed})`, async (t) => {
  const { api, one, two, outside, seen, leaks, must, app, live, jobs } = await setup(t);
  let state = seed;
  const pick = <T>(...values: T[]): T => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return values[Math.floor((state / 2 ** 32) * values.length)]!;
  };
  const model = new Map<string, Modelled>();
  const statuses = new Set<number>();
  const listAll = async () => (await must('GET', 'upstreams/shops/accounts')).items as Account[];
  const ofOthers = (all: Account[]) => all.filter(({ tenant }) => tenant !== 'app');

  const asOperator = async (key: string) => {
    const before = model.get(key);
    const action = before === undefined ? 'put' : pick('put', 'limit', 'delete');
    if (action === 'delete') {
      model.delete(key);
      return must('DELETE', stored(key));
    }
    if (action === 'limit') {
      before!.limit = pick(500, 600);
      return must('PATCH', stored(key), { limits: { 'per-shop': { limit: before!.limit } } });
    }
    const tenant = pick('app', 'app', 'other');
    const credentials = pick<object>(oauth(one), { type: 'bearer', token: 'canary-bearer' });
    await must('PUT', stored(key), {
      tenant,
      base_url: one,
      headers: { ...replaced, 'x-of-account': 'canary' },
      credentials,
    });
    model.set(key, { tenant, writer: before?.writer && 'both', base_url: one, limit: undefined, hasCredentials: true });
  };

  const asApplication = async (key: string) => {
    const before = model.get(key);
    const method = pick('PUT', 'PUT', 'PATCH', 'PATCH', 'GET', 'DELETE');
    const good = {
      base_url: pick(undefined, null, one, two),
      headers: pick(undefined, { 'x-own': secret }),
      credentials: pick<object | null | undefined>(undefined, undefined, null, oauth(one), oauth(two)),
    };
    const bad = pick<object | undefined>(
      ...Array(12).fill(undefined),
      { tenant: 'other' },
      { limits: { 'per-shop': { limit: 9999 } } },
      { limits: null },
      { base_url: pick(outside, api, `${one}@${new URL(outside).host}`) },
      { credentials: oauth(outside) },
    );
    const writes = method.startsWith('P');
    const isOwn = before?.tenant === 'app';
    let expected = 200;
    if (method === 'PUT') expected = bad ? 422 : before === undefined ? 201 : isOwn ? 200 : 409;
    else if (!isOwn) expected = 404;
    else if (method === 'PATCH') expected = before.writer !== 'application' ? 409 : bad ? 422 : 200;
    else if (method === 'DELETE') expected = before.limit === undefined ? 204 : 403;
    const body = writes ? { ...good, ...bad } : undefined;
    const response = await app(method, own(key), body);
    const told = `${method} ${JSON.stringify({ before, body, response })}`;
    if (response.status !== expected || /canary/.test(JSON.stringify(response.body))) throw new Error(told);
    statuses.add(expected);
    if (expected === 204) model.delete(key);
    if (!writes || expected >= 300) return;
    const base_url = good.base_url === undefined && method === 'PATCH' ? before!.base_url : (good.base_url ?? null);
    const keeps = before?.writer === 'application' && before.base_url === base_url && before.hasCredentials;
    const hasCredentials = good.credentials === undefined ? keeps : good.credentials !== null;
    model.set(key, { tenant: 'app', writer: 'application', base_url, limit: before?.limit, hasCredentials });
  };

  for (let step = 0; step < 60; step++) {
    const key = pick('a', 'b', 'c');
    if (pick(true, false, false, false, false)) await asOperator(key);
    const others = ofOthers(await listAll());
    await asApplication(key);
    const all = await listAll();
    deepStrictEqual(ofOthers(all), others);
    const found = all.map(({ partition_key, tenant, written_by, base_url, limits, credentials }) => [
      partition_key,
      { tenant, writer: written_by, base_url, limit: limits['per-shop']?.limit, hasCredentials: credentials !== null },
    ]);
    deepStrictEqual(Object.fromEntries(found), Object.fromEntries(model));
    const { body: page } = await app('GET', `/v1/upstreams/shops/accounts${pick('', '?order=troubled_first')}`);
    deepStrictEqual(
      page.items.map(({ partition_key }: { partition_key: string }) => partition_key).sort(),
      [...model.keys()].filter((each) => model.get(each)!.tenant === 'app').sort(),
    );
    if (model.get(key)?.writer !== 'application' || pick(true, false)) continue;
    await pick<() => Promise<unknown>>(
      () => live(key),
      () => live(key, '/routed'),
      () => jobs(key, { path: '/job' }),
    )();
  }
  t.strictSame(leaks(), []);
  t.ok(seen.length > 10, `${seen.length} calls`);
  t.ok(statuses.size >= 6, `the statuses ${[...statuses]}`);
});
