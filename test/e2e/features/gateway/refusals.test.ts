/** Which live calls a limit, a throttle or a 401 affects, with and without `routes`, and what their callers read. */
import { randomBytes } from 'node:crypto';
import t from 'tap';
import { publishAccount } from '../../../../src/engine/io/accounts/account-jobs.ts';
import { takeSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { useComposedService } from '../../../support/composed-service.ts';
import { eventually } from '../../../support/eventually.ts';
import { expectError } from '../../../support/log.ts';
import { findProblems } from '../../../support/overview-problems.ts';
import { json, type Responder, startRecordingApi } from '../../../support/recording-api.ts';
import { thisFile } from '../../../support/this-file.ts';
import { startTokenApi } from '../../../support/token-api.ts';

expectError(t, /token endpoint refuses/);
const env = { SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') };
const { url, client, key, database, log } = await useComposedService(thisFile, {}, env);
const respond: Responder = (response, request) => {
  const status = Number(/\d+$/.exec(request.url)?.[0] ?? 200);
  response.writeHead(status, { ...json, ...(status === 429 && { 'retry-after': '600' }) });
  response.end(status === 400 ? '{"error":"invalid_grant"}' : '{"error":{"message":"You have no credit"}}');
};
const api = await startRecordingApi(thisFile, respond);

async function call(path: string, headers: Record<string, string> = {}): Promise<string> {
  const response = await fetch(`${url}/gateway/${path}`, { headers: { 'x-api-key': key, ...headers } });
  const text = await response.text();
  await eventually('its outcome', async () => (await database.query('select from sluice.running_jobs')).length === 0);
  return `${response.status} ${text}`;
}

async function statuses(name: string, ...paths: string[]): Promise<number[]> {
  const seen: number[] = [];
  for (const path of paths) seen.push(Number.parseInt(await call(`${name}${path}`), 10));
  return seen;
}

/** NAME-search counts the calls under /search. Nothing else of it may be used. */
async function putRouted(name: string, baseUrl = api.url, fields: object = {}): Promise<void> {
  await client.putUpstream(`${name}-search`, `${api.url}/wrong`, {
    headers: { 'x-wrong': 'yes' },
    accounts: 'required',
  });
  const routes = [{ path: '/search/*', upstream: `${name}-search` }];
  await client.putUpstream(name, baseUrl, {
    tenants: ['*'],
    accounts: 'optional',
    gateway: true,
    rewrite_urls: false,
    routes,
    ...fields,
  });
}

t.test('a routed call counts only under the limits of its route', async (t) => {
  await putRouted('limited');
  for (const name of ['limited', 'limited-search'])
    await client.putRateLimit(name, { limit: 2, per: 3_600, upstreams: [name] });
  t.same(
    await statuses('limited', '/search/a', '/a', '/b', '/c', '/search/b?q', '/search/c'),
    [200, 200, 200, 429, 200, 429],
  );
  t.same([api.seen.at(-1)!.url, api.seen.at(-1)!.headers['x-wrong']], ['/search/b?q', undefined]);
  await client.call('POST', '/admin/upstreams/limited/pause');
  t.match(await call('limited/search/a'), /^503 .*upstream limited is paused/);
});

t.test('a routed call has the account, the token and the pause of the upstream in its URL', async (t) => {
  const own = await startTokenApi(t, respond);
  await putRouted('shops');
  await client.call('PUT', '/admin/upstreams/shops/accounts/a', {
    body: { base_url: own.url, credentials: own.credentials },
  });
  const search = () => call('shops/search/a', { 'sluice-partition-key': 'a' });
  t.same([Number.parseInt(await search(), 10), own.tokens.issued], [200, 1]);
  own.tokens.valid.clear();
  t.same([Number.parseInt(await search(), 10), own.tokens.issued], [200, 2]);
  await client.call('POST', '/admin/upstreams/shops/pause');
  t.match(await search(), /^503 .*upstream shops is paused/);
});

t.test('a change of an upstream or account waits for the booked starts of its routed calls', async (t) => {
  let finish: (() => void) | undefined;
  const own = await startRecordingApi(t, (response) => (finish = () => response.end()));
  await putRouted('booked', own.url, { timeout_ms: 60_000 });
  const running = call('booked/search/a', { 'sluice-partition-key': 'a' });
  await eventually('the call has arrived', async () => finish !== undefined);
  await database.query(`update sluice.running_jobs set booked_for = clock_timestamp() + interval '1 minute'`);
  const waitOf = (upstream: string) => publishAccount(database, { upstream, partitionKey: 'a' });
  const bookedMs = await waitOf('booked-search');
  t.equal(await waitOf('booked'), bookedMs);
  const beganAtMs = performance.now();
  await client.call('POST', '/admin/upstreams/booked/pause');
  t.ok(performance.now() - beganAtMs >= bookedMs, 'the pause waits');
  finish!();
  await running;
});

t.test('a limit by partition on a route keeps the throttles of accounts apart', async (t) => {
  await putRouted('apart');
  await client.putRateLimit('apart', { limit: 100, per: 60, by_partition: true, upstreams: ['apart-search'] });
  t.match(await call('apart/search/429', { 'sluice-partition-key': 'a' }), /^429 /);
  t.match(await call('apart/search/a', { 'sluice-partition-key': 'b' }), /^200 /);
});

t.test("no other tenant can spend an account's quota at the upstream of a route", async (t) => {
  const open = {
    tenants: ['*'],
    gateway: true,
    rewrite_urls: false,
    routes: [{ path: '/search/*', upstream: 'owned-search' }],
  };
  await client.putUpstream('owned-search', api.url, { tenants: ['*'], gateway: true, rewrite_urls: false });
  for (const name of ['owned', 'beside']) await client.putUpstream(name, api.url, open);
  await client.putRateLimit('owned', { limit: 2, per: 3_600, by_partition: true, upstreams: ['owned-search'] });
  await client.call('PUT', '/admin/upstreams/owned/accounts/a', { body: {} });
  const stranger = await client.admin.apiKeys.create({ name: 'stranger', tenant: 'stranger', scopes: ['submit'] });
  const asStranger = (path: string, account: string) =>
    call(path, { 'x-api-key': stranger.key, 'sluice-partition-key': account });
  for (const path of ['owned/search/a', 'beside/search/a', 'owned-search/a'])
    t.match(await asStranger(path, 'a'), /^422 .*unknown_account/, path);
  const item = { upstream: 'owned-search', partition_key: 'a', method: 'GET', path: '/a', idempotency_key: 'k' };
  const submitted = await fetch(`${url}/v1/batches`, {
    method: 'POST',
    headers: { ...json, authorization: `Bearer ${stranger.key}` },
    body: JSON.stringify({ items: [item] }),
  });
  t.match(await submitted.text(), /unknown_account/, 'a job');
  t.match(await asStranger('owned-search/a', 'b'), /^200 /, 'a key that names no account');
  for (const path of ['owned/search/a', 'owned-search/a'])
    t.match(await call(path, { 'sluice-partition-key': 'a' }), /^200 /, 'the owner has all of its quota');
  await client.call('PUT', '/admin/upstreams/beside/accounts/a', { body: { tenant: 'stranger' } });
  t.match(await asStranger('beside/search/a', 'a'), /^429 /, 'two accounts with one key share their window');
});

t.test('a pause of the upstream of a route refuses only the calls that count there', async (t) => {
  await putRouted('halted');
  await client.call('POST', '/admin/upstreams/halted-search/pause');
  t.match(await call('halted/search/a'), /^503 .*upstream halted-search is paused/);
  t.same(await statuses('halted', '/a'), [200]);
});

t.test('a route needs its upstream, and is ignored after that is deleted', async (t) => {
  const routes = [{ path: '/*', upstream: 'missing' }];
  await t.rejects(client.putUpstream('lost', api.url, { routes }), /there is no upstream/);
  await putRouted('lost');
  await client.call('DELETE', '/admin/upstreams/lost-search');
  t.same(await statuses('lost', '/search/a'), [200]);
});

t.test('a throttle closes only its route, and refusals quote it to its tenant alone', async (t) => {
  await putRouted('broke');
  for (const path of ['429', 'a']) t.match(await call(`broke/search/${path}`), /^429 .*wait_exceeded.*no credit/);
  t.same(await statuses('broke', '/a'), [200]);
  const other = await client.admin.apiKeys.create({ name: 'other', tenant: 'other', scopes: ['submit'] });
  const text = await call('broke/search/a', { 'x-api-key': other.key });
  t.match(text, /^429 (?!.*no credit)/);
  t.notMatch(log.join() + JSON.stringify(await database.query('select * from sluice.attempts')), /no credit/);
});

t.test(
  'an endpoint that always responds with 401 stops no other, costs few tokens, and shows in the overview',
  async (t) => {
    const own = await startTokenApi(t, respond);
    await client.putUpstream('partly', own.url, { gateway: true, rewrite_urls: false, credentials: own.credentials });
    const problems = async () =>
      findProblems(await takeSnapshot(database), new Date()).filter(({ upstream }) => upstream === 'partly');
    for (let round = 0; round < 5; round += 1) {
      if (round === 4) t.same(await problems(), []);
      t.same(await statuses('partly', '/401', '/401', '/a'), [401, 401, 200]);
    }
    t.ok(own.tokens.issued <= 4, 'two tokens, unless the machine stalls');
    t.same(
      (await problems()).map(({ title }) => title),
      ['10 recent live calls to partly were refused (401).'],
    );
  },
);

t.test('a 401 that comes too late for a repeat reaches its caller', async (t) => {
  const own = await startTokenApi(t, (response, request) =>
    setTimeout(respond, request.url === '/401' ? 1_100 : 0, response, request),
  );
  await client.putUpstream('slow', own.url, { gateway: true, rewrite_urls: false, credentials: own.credentials });
  await call('slow/a');
  let seen = '';
  await eventually('a call that starts within its second', async () => {
    seen = await call('slow/401', { 'sluice-wait': '1' });
    return own.seen.some((request) => request.url === '/401');
  });
  t.match(seen, /^401 /);
});

t.test('a refused grant gives a 503 with its cause, until the credentials are corrected', async (t) => {
  const own = await startTokenApi(t, respond);
  await putRouted('denied', own.url, { credentials: { ...own.credentials, token_url: `${api.url}/400` } });
  for (const path of ['search/a', 'a']) t.match(await call(`denied/${path}`), /^503 .*invalid_grant/);
  await putRouted('denied', own.url, { credentials: own.credentials });
  t.same(await statuses('denied', '/search/a', '/a'), [200, 200]);
});
