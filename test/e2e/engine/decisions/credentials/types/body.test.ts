/** Credentials of the type `body`, from the definition to the bytes that an API receives. */
import { gzipSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { useComposedService } from '../../../../../support/composed-service.ts';
import { fences, readDocument, section } from '../../../../../support/documents.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { expectError } from '../../../../../support/log.ts';
import { encryptionEnv } from '../../../../../support/oauth-accounts.ts';
import { strictly } from '../../../../../support/patterns.ts';
import { recordingServer, useVault } from '../../../../../support/vault-api.ts';

const form = { 'content-type': 'application/x-www-form-urlencoded' };
const multipart = { 'content-type': 'multipart/form-data' };
const inBody = (token: string, more: object = {}) => ({ credentials: { type: 'body', fields: { token }, ...more } });

async function setup(t: Test, reply?: Parameters<typeof recordingServer>[1]) {
  const server = await recordingServer(t, reply);
  const api = await useVault(t, server.url);
  const patch = (path: string, payload: object) =>
    api.app.app.inject({ method: 'PATCH', url: `/admin/upstreams/api${path}`, payload });
  return { server, api, patch };
}

t.test(
  'a call gets the fields of its account or upstream, and a request without a body only the headers',
  async (t) => {
    const { server, api } = await setup(t);
    await api.putApi(inBody(`\${API_KEY}+é`, { headers: { Cookie: 'session=1' } }));
    await api.putAccount('own', inBody('of account'));
    await api.putAccount('cookie', { headers: { cookie: 'session=2' } });
    await api.work({ readSecret: () => 'secret' });
    const items: [string | null, object][] = [
      [null, { body: { token: 'old', a: 1 } }],
      [null, { body: { a: 1 }, headers: form }],
      [null, { method: 'GET' }],
      ['own', { body: {} }],
      ['cookie', { body: {} }],
    ];
    for (const [key, item] of items) await api.reach('succeeded', await api.add([key], item));
    t.strictSame(
      server.calls.map(({ body, headers }) => [Buffer.from(body, 'latin1').toString(), headers.cookie]),
      [
        ['{"token":"secret+é","a":1}', 'session=1'],
        ['a=1&token=secret%2B%C3%A9', 'session=1'],
        ['', 'session=1'],
        ['{"token":"of account"}', undefined],
        ['{}', 'session=2'],
      ],
    );
    for (const { body, headers } of server.calls) t.equal(Number(headers['content-length'] ?? 0), body.length);
  },
);

t.test('a waiting job gets a new token, its item stays a duplicate, and no table has a token', async (t) => {
  const { server, api, patch } = await setup(t, ({ body }) => ({
    status: 400,
    body: { error: { message: `echo ${body} ${decodeURIComponent(body)}` } },
  }));
  await api.putApi(inBody('hidden-first+\\'));
  const items = [{}, { headers: form }].map((more, at) => ({ idempotency_key: `k${at}`, body: { a: 1 }, ...more }));
  const ids = (await api.submit(items)).map(({ job_id }) => job_id!);
  await patch('', { credentials: { fields: { token: 'hidden "ö"+\\' } } });
  await api.work();
  await api.reach('failed', ids);
  t.strictSame(server.calls.map(({ body }) => Buffer.from(body, 'latin1').toString()).sort(), [
    'a=1&token=hidden%20%22%C3%B6%22%2B%5C',
    '{"a":1,"token":"hidden \\"ö\\"+\\\\"}',
  ]);
  t.hasStrict(await api.submit(items), [{ verdict: 'duplicate' }, { verdict: 'duplicate' }]);
  let all = '';
  const tables = `select tablename as name from pg_tables where schemaname = 'sluice'`;
  for (const { name } of await api.database.query<{ name: string }>(tables)) {
    all += JSON.stringify(await api.database.query(`select to_jsonb(x) as row from sluice.${name} x`));
  }
  t.match(all, /echo a=1&token=\*{8}/, 'the messages are among what was searched');
  t.notMatch(all, /hidden/);
});

t.test('an item with another kind of body is rejected, and such a job that waits already is held', async (t) => {
  const { server, api, patch } = await setup(t);
  const zipped = { 'content-type': 'application/json', 'content-encoding': 'gzip' };
  const unfit: [object, RegExp][] = [
    [{ body: { a: 1 }, headers: multipart }, /^is multipart, but/],
    [{ body_base64: gzipSync('{}').toString('base64'), headers: zipped }, /^has the header content-encoding, but/],
    [{ body: [1] }, /^is no JSON object/],
    [{ body_text: '{}' }, /^has another content type/],
  ];
  await api.putApi();
  const waiting = (await Promise.all(unfit.map(([item]) => api.add([null], item)))).flat();
  await api.putApi(inBody('token'));
  await api.putAccount('bearer', { credentials: { type: 'bearer', token: 'token' } });
  await api.putAccount('plain', {});
  for (const [item, message] of unfit) {
    const rejected = { verdict: 'rejected', errors: [{ code: 'unfit_body', message }] };
    const items = [{}, { partition_key: 'plain' }, { partition_key: 'bearer', run_at: '2099-01-01T00:00:00Z' }];
    const verdicts = await api.submit(items.map((own) => ({ idempotency_key: crypto.randomUUID(), ...item, ...own })));
    t.match(verdicts, strictly([rejected, rejected, { verdict: 'accepted' }]));
  }
  await api.work();
  await api.reach('held', waiting);
  for (const id of waiting) t.hasStrict(await api.job(id), { reason: 'unfit_body' });
  t.equal(server.calls.length, 0);

  await patch('', { credentials: null });
  for (const id of waiting) await api.send('POST', `/v1/jobs/${id}/retry`);
  await api.reach('succeeded', waiting);

  await api.putAccount('own', inBody('token'));
  const [ofAccount] = await api.submit([{ idempotency_key: 'own', partition_key: 'own', body: [1] }]);
  t.hasStrict(ofAccount, { errors: [{ code: 'unfit_body' }] });
});

t.test('a job that repeats a field too often is held, and a form of four million fields is sent', async (t) => {
  const { server, api } = await setup(t);
  await api.putApi({ headers: form, ...inBody('hidden-token') });
  const repeating = await api.add([null], { body_text: 'token&'.repeat(150_000) });
  const long = await api.add([null], { body_text: 'a&'.repeat(4_000_000) });
  await api.work();
  await api.reach('succeeded', long);
  await api.reach('held', repeating);
  t.match(
    JSON.stringify(await api.job(repeating[0]!)),
    /the body repeats the fields of its credentials more than 100 times/,
  );
  t.equal(server.calls.length, 1);
});

t.test('a lookup finds a record whose id contains the user name', async (t) => {
  const record = { ref: 'acme-shop-1001' };
  const { server, api } = await setup(t, ({ method }) => (method === 'GET' ? { body: [record] } : { status: 502 }));
  const lookups = [
    { method: 'POST', path: '/orders', key: '/ref', get: '/orders?ref={key}', list: '', record_key: '/ref' },
  ];
  const fields = { username: 'acme-shop', password: 'hidden-password' };
  await api.putApi({ idempotency_header: null, lookups, credentials: { type: 'body', fields, headers: {} } });
  const ids = await api.add([null], { path: '/orders', body: record });
  await api.work();
  await api.reach('succeeded', ids);
  t.strictSame(
    server.calls.map(({ method }) => method),
    ['POST', 'GET'],
  );
});

t.test('a short password that a 422 repeats is not stored', async (t) => {
  const { api } = await setup(t, ({ body }) => ({ status: 422, body: { message: body, input: JSON.parse(body) } }));
  await api.putApi({ credentials: { type: 'body', fields: { password: 'hidden7' } } });
  const ids = await api.add([null], { body: { a: 1 } });
  await api.work();
  await api.reach('failed', ids);
  const input = { a: 1, password: '*******' };
  t.strictSame((await api.get(`/v1/jobs/${ids[0]}/answer`)).body, { message: JSON.stringify(input), input });
  t.notMatch(JSON.stringify(await api.job(ids[0]!)), /hidden/);
});

t.test('lookups and a follow rule need stated headers, whichever side changes', async (t) => {
  const { api, patch } = await setup(t);
  const lookups = [
    { method: 'POST', path: '/orders', key: '/ref', get: '/orders?ref={key}', list: '', record_key: '/ref' },
  ];
  const rules = [
    {
      status: 202,
      then: 'follow',
      follow: { get: '/tasks/{/id}', for_s: 60, rules: [{ status: 200, then: 'success' }] },
    },
  ];
  for (const asking of [{ lookups }, { rules }]) {
    await t.rejects(api.putApi({ ...asking, ...inBody('token') }), /need ..headers.. beside/);
    await api.putApi(inBody('token'));
    t.match((await patch('', asking)).payload, /need ..headers.. beside/, 'the stored credentials count');
    await api.putApi({ credentials: null });
    await api.putAccount('a', inBody('token'));
    t.match((await patch('', asking)).payload, /through the account/);
    await api.putAccount('a', inBody('token', { headers: {} }));
    await api.putApi({ ...asking, ...inBody('token', { headers: {} }) });
    await t.rejects(api.putAccount('b', inBody('token')), /need ..headers.. beside/);
    t.match((await patch('', { credentials: { headers: null } })).payload, /need ..headers.. beside/);
    t.equal((await patch('', { credentials: { fields: { token: 'new' } } })).statusCode, 200);
  }
});

t.test('credentials without a field, or with a header that cannot be sent, are refused', async (t) => {
  const { api } = await setup(t);
  await t.rejects(api.putApi(inBody('', { fields: {} })), /must have a member/);
  for (const name of ['Host', 'Content-Type', 'a b', 'Sluice-Attempt']) {
    await t.rejects(api.putApi(inBody('token', { headers: { [name]: 'x' } })), /\/credentials\/headers/, name);
  }
});

/** A pack of two jobs has got a 502 and has no attempt left, so it is held with its seal. */
async function sealedPack(t: Test) {
  const { server, api, patch } = await setup(t, () => ({ status: server.calls.length === 1 ? 502 : 200 }));
  const packs = [{ method: 'POST', path: '/bulk', items: '/batch', max_items: 10, unlisted: 'success' }];
  await api.putApi({ packs, pace: 'off', retry: { max_attempts: 1 }, ...inBody(`\${API_KEY}`) });
  const items = [1, 2].map((n) => ({ idempotency_key: `k${n}`, path: '/bulk', body: { batch: [n] } }));
  const ids = (await api.submit(items)).map(({ job_id }) => job_id!);
  const secret = { value: 'first' };
  await api.work({ readSecret: () => secret.value });
  await api.reach('held', ids);
  t.strictSame(
    server.calls.map(({ body }) => body),
    ['{"batch":[1,2],"token":"first"}'],
  );
  const [{ id: pack_id }] = (await api.database.query('select id from sluice.packs')) as [{ id: string }];
  const repeat = () => api.send('POST', '/admin/dead-letter/redrive', { filter: { pack_id, safe_to_retry: true } });
  return { server, api, patch, ids, secret, repeat };
}

t.test('a pack gets the fields once, and keeps its seal if only a header changes', async (t) => {
  const { server, api, patch, ids, repeat } = await sealedPack(t);
  await patch('', { credentials: { headers: { cookie: 'new' } } });
  await repeat();
  await api.reach('succeeded', ids);
  const [first, second] = server.calls.map(({ body, headers }) => [body, headers['idempotency-key']]);
  t.strictSame(second, first);
});

for (const change of ['a PATCH', 'a new secret', 'the removal of the credentials']) {
  t.test(`${change} breaks the seal of a pack`, async (t) => {
    const { server, api, patch, ids, secret, repeat } = await sealedPack(t);
    if (change === 'a new secret') secret.value = 'second';
    else await patch('', { credentials: change === 'a PATCH' ? { fields: { token: 'second' } } : null });
    t.hasStrict(JSON.parse(await repeat()), { redriven: 2 });
    await api.reach('held', ids);
    t.equal(server.calls.length, 1);
    for (const id of ids) await api.send('POST', `/v1/jobs/${id}/retry`);
    await api.reach('succeeded', ids);
    t.not(server.calls[1]!.headers['idempotency-key'], server.calls[0]!.headers['idempotency-key']);
  });
}

t.test('a live call gets the fields, and one with another kind of body is refused', async (t) => {
  const { url, client, key } = await useComposedService(t, {}, encryptionEnv);
  const server = await recordingServer(t, ({ body }) => ({ body }));
  await client.putUpstream('api', server.url, { gateway: true, rewrite_urls: false, ...inBody('hidden-token') });
  const post = (body: string | FormData | URLSearchParams, headers: object = {}) =>
    fetch(`${url}/gateway/api/edit`, { method: 'POST', body, headers: { 'x-api-key': key, ...headers } });
  const echo = await post('{ "token": "none", "n": 1.0 }', { 'content-type': 'application/json' });
  t.equal(await echo.json(), '{ "token": "************", "n": 1.0 }');
  await (await post(new URLSearchParams({ token: key, a: 'b c' }))).text();
  const refused = await post(new FormData());
  t.match(await refused.json(), strictly({ status: 400, code: 'invalid_request', detail: /^the body is multipart/ }));
  t.strictSame(
    server.calls.map(({ body }) => body),
    ['{ "token": "hidden-token", "n": 1.0 }', 'a=b+c&token=hidden-token'],
  );
});

t.test('the waiting jobs of a pack that is a list are held', async (t) => {
  const { server, api, patch } = await setup(t);
  await api.putApi({ packs: [{ method: 'POST', path: '/null', items: '', max_items: 10, unlisted: 'success' }] });
  const ids = await api.add([null, null], { body: [1] });
  await patch('', inBody('token'));
  await api.work();
  await api.reach('held', ids);
  for (const id of ids) t.hasStrict(await api.job(id), { reason: 'unfit_body' });
  t.equal(server.calls.length, 0);
});

t.test('with the example of the manual, an error fails its edit, and a dead token only stops the lane', async (t) => {
  const { server, api, patch } = await setup(t, ({ body }) => {
    const { title, token } = Object.fromEntries(new URLSearchParams(body));
    if (token !== 'new-token') return { body: { error: { code: 'badtoken' } } };
    return { body: title === 'Locked' ? { error: { code: 'protectedpage' } } : { edit: { result: 'Success' } } };
  });
  expectError(t, /the upstream refuses all calls: their lane stops/);
  const [example] = fences(section(readDocument('docs/reference/credentials.md'), '## A token in the body'));
  await api.putApi(JSON.parse(example!.text.replace(/\$\{\w+\}/g, 'old-token')));
  const [open, locked] = [
    await api.add([null], { body: { title: 'Open' } }),
    await api.add([null], { body: { title: 'Locked' } }),
  ];
  await api.work();
  await eventually('both edits are refused', () => server.calls.length >= 2);
  await api.reach('ready', [...open, ...locked]);
  await patch('', { credentials: { fields: { token: 'new-token' } } });
  await api.reach('succeeded', open);
  await api.reach('failed', locked);
  t.hasStrict(await api.job(locked[0]!), { reason: 'rejected_by_upstream' });
});

for (const code of ['ratelimited', 'maxlag']) {
  t.test(`with the example of the manual, an edit that gets the error ${code} is repeated`, async (t) => {
    const { server, api } = await setup(t, () =>
      server.calls.length === 1 ? { headers: { 'retry-after': '0' }, body: { error: { code } } } : {},
    );
    const [example] = fences(section(readDocument('docs/reference/credentials.md'), '## A token in the body'));
    await api.putApi({ ...JSON.parse(example!.text.replace(/\$\{\w+\}/g, 'wiki-token')), idempotency_header: null });
    const ids = await api.add([null], { body: { title: 'Open' } });
    await api.work();
    await api.reach('succeeded', ids);
    t.equal(server.calls.length, 2);
  });
}
