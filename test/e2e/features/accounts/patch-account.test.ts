/** A PATCH changes only what it names, with the checks and the effects of a PUT. */
import t, { type Test } from 'tap';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import { openCredentials } from '../../../../src/engine/io/credentials/store-credentials.ts';
import { readCredentialStates } from '../../../../src/engine/io/definitions/credential-states.ts';
import { type AccountAnswer, accountsOf, headerCredentials } from '../../../support/accounts.ts';
import { createTestApp } from '../../../support/app.ts';
import { eventually } from '../../../support/eventually.ts';
import { expectError } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { newKey, recordingServer, useVault } from '../../../support/vault-api.ts';

expectError(t, /their lanes? stop/);

const mergePatch = 'application/merge-patch+json';
const hidden = 'a-value-that-must-stay-hidden';
const pathOf = (key: string) => `/admin/upstreams/api/accounts/${encodeURIComponent(key)}`;
const issuesOf = ({ errors }: AccountAnswer) => errors.map(({ pointer, code }) => `${pointer} ${code}`).sort();

async function setup(t: Test) {
  const server = await recordingServer(t, ({ url, headers }) => ({
    status: headers.authorization === 'expired' ? 401 : url === '/moves' ? 500 : 200,
  }));
  const api = await useVault(t, server.url);
  await api.putApi();
  const patch = async (key: string, body: unknown, { type = mergePatch, app = api.app.app } = {}) => {
    const headers = { 'content-type': type };
    const response = await app.inject({ method: 'PATCH', url: pathOf(key), headers, payload: JSON.stringify(body) });
    return Object.assign(response.json<AccountAnswer & Record<string, unknown>>(), { status: response.statusCode });
  };
  const credentialsOf = async (partitionKey: string) => {
    const place = { upstream: 'api', partitionKey };
    const [state] = await readCredentialStates(api.database, [place]);
    return state && openCredentials(api.vault, state.sealed, place);
  };
  return { server, api, patch, credentialsOf, get: async (key: string) => (await accountsOf(api.app).get(key)).body };
}

t.test('a patch of a stored account', async (t) => {
  const { server, api, patch, credentialsOf, get } = await setup(t);
  const grant = { ...server.grant, client_secret: hidden, scope: 'read', params: { a: '1', b: '2' } };
  await api.putLimit('each', { limit: 5, per: 1, algorithm: 'token_bucket', by_partition: true, upstreams: ['api'] });
  const fields = {
    tenant: 'acme',
    base_url: 'https://shop.example.test',
    headers: { a: '1', constructor: '2' },
    limits: { each: { limit: 9, burst: 3 } },
  };
  const reset = () => api.putAccount('a', { ...fields, credentials: grant });

  await t.test('changes one value of the credentials, under both media types', async (t) => {
    await reset();
    const before = await credentialsOf('a');
    for (const type of [mergePatch, 'application/json', `${mergePatch}; charset=utf-8`]) {
      t.match(
        await patch('a', { credentials: { refresh_token: type } }, { type }),
        strictly({ status: 200, ...fields }),
      );
      t.strictSame(await credentialsOf('a'), { ...before, refresh_token: type });
    }
    for (const same of [{}, { credentials: {} }, { credentials: { scope: 'read' } }, await get('a')]) {
      t.match(await patch('a', same), strictly({ status: 200, ...fields, credentials: { version: 4 } }));
    }
    t.equal((await patch('a', {}, { type: 'application/json-patch+json' })).status, 415);
    const put = { method: 'PUT', url: pathOf('a'), headers: { 'content-type': mergePatch }, payload: '{}' } as const;
    t.equal((await api.app.app.inject(put)).statusCode, 415, 'a PUT does not take a patch for the whole account');
  });

  await t.test('merges objects by member, and null removes a member or restores its default', async (t) => {
    await reset();
    const { scope: _removed, ...others } = (await credentialsOf('a')) as Record<string, unknown>;
    const changed = await patch('a', {
      tenant: null,
      headers: { a: null, b: '3', absent: null },
      limits: { each: { burst: null } },
      credentials: { scope: null, params: { a: null, c: '3' } },
    });
    t.strictSame([changed.tenant, changed.base_url, changed.headers, changed.limits], [
      'default',
      fields.base_url,
      { constructor: '2', b: '3' },
      { each: { limit: 9 } },
    ] as unknown[]);
    t.strictSame(await credentialsOf('a'), { ...others, params: { b: '2', c: '3' } });
    const empty = await patch('a', { base_url: null, headers: null, limits: null, credentials: null });
    t.strictSame([empty.base_url, empty.headers, empty.limits, empty.credentials], [null, {}, {}, null]);
    t.same(issuesOf(await patch('a', { credentials: { value: 'v' } })), ['/credentials/type required']);
  });

  await t.test('with a new type keeps only the values that this type has', async (t) => {
    await reset();
    const { refresh_token: _dropped, ...shared } = (await credentialsOf('a')) as Record<string, unknown>;
    await patch('a', { credentials: { type: 'oauth2_client_credentials' } });
    t.strictSame(await credentialsOf('a'), { ...shared, type: 'oauth2_client_credentials' });
    await patch('a', { credentials: { type: 'header', value: 'v', client_id: null } });
    t.strictSame(await credentialsOf('a'), headerCredentials('v'));
  });

  await t.test('with errors gets all of them, repeats no value, and changes nothing', async (t) => {
    await reset();
    const before = await get('a');
    const wrong = { tenant: 'Not A Name', header: null, headers: { host: 'x' }, limits: { none: {} } };
    const refused = await patch('a', { ...wrong, credentials: { client_id: null, scopes: null } });
    t.same(issuesOf(refused), [
      '/credentials/client_id required',
      '/credentials/scopes unknown_field',
      '/header unknown_field',
      '/headers/host invalid',
      '/limits/none invalid_limit',
      '/tenant invalid',
    ]);
    const others = [undefined, null, [], 'a', { partition_key: 'b' }, { limits: 1 }, { headers: { A: '2' } }];
    for (const body of [
      ...others,
      ...[hidden, [], { type: hidden }, { type: null }].map((credentials) => ({ credentials })),
    ]) {
      const answer = await patch('a', body);
      t.equal(answer.status, 422, JSON.stringify(body));
      t.notMatch(JSON.stringify([answer, refused]), hidden);
    }
    t.strictSame(await get('a'), before);
    t.notMatch(api.app.logText(), hidden);
  });

  await t.test('loses nothing of concurrent patches', async (t) => {
    await api.putAccount('a', { credentials: server.grant });
    const members = Object.fromEntries(Array.from({ length: 12 }, (_, n) => [`x-${n}`, `${n}`]));
    const each = Object.entries(members).map(([name, value]) => ({ [name]: value }));
    await Promise.all(each.map((one) => patch('a', { headers: one, credentials: { params: one } })));
    t.same((await get('a')).headers, members);
    t.match(await credentialsOf('a'), strictly({ params: members }));
  });

  await t.test('needs complete credentials if no key opens the stored ones', async (t) => {
    await reset();
    const { app } = await createTestApp(t, api.database, { vault: new Vault([newKey()]) });
    t.match(
      await patch('a', { credentials: { scope: 's' } }, { app }),
      strictly({ status: 422, detail: /cannot be decrypted/ }),
    );
    t.equal((await patch('a', { tenant: 'other' }, { app })).status, 200);
    t.match(await credentialsOf('a'), strictly(grant));
    t.equal((await patch('a', { credentials: grant }, { app })).status, 200);
  });

  await t.test('ignores the size of a deleted rate limit, unless it names that size', async (t) => {
    await reset();
    await api.send('DELETE', '/admin/rate-limits/each');
    t.match(
      await patch('a', { credentials: { refresh_token: 'new' } }),
      strictly({ status: 200, limits: fields.limits }),
    );
    t.same(issuesOf(await patch('a', { limits: { each: { limit: 1 } } })), ['/limits/each invalid_limit']);
    t.strictSame((await patch('a', { limits: { each: null } })).limits, {});
  });

  await t.test('takes no secret of another upstream to a new origin', async (t) => {
    const [base_url, foreign] = ['https://pay.example.test', `\${OTHER_KEY}`];
    await api.putApi({ account_secrets: ['*'] });
    await api.send('PUT', '/admin/upstreams/pay', {
      base_url,
      idempotency_header: null,
      headers: { authorization: foreign },
    });
    await api.putAccount('a', { credentials: { ...server.grant, token_url: base_url, refresh_token: foreign } });
    const refused = ['/credentials/refresh_token secret_not_allowed'];
    t.same(issuesOf(await patch('a', { base_url: fields.base_url })), refused);
    t.same(issuesOf(await patch('a', { credentials: { token_url: fields.base_url } })), refused);
    await api.putApi({ account_secrets: [] });
    t.equal((await patch('a', { credentials: { token_url: fields.base_url } })).status, 200, 'it is plain text now');
  });

  await t.test('is a 404 for any other key, and creates nothing', async (t) => {
    await api.putApi({ account_secrets: [], credentials: headerCredentials('of-the-upstream') });
    for (const key of ['none', '', 'a\0']) t.equal((await patch(key, { tenant: 'acme' })).status, 404);
    t.match(await get('none'), strictly({ status: 404 }));
  });
});

t.test('a patch while jobs run', async (t) => {
  const { server, api, patch } = await setup(t);
  await api.work();

  await t.test('keeps a rotated refresh token until it names a new one', async (t) => {
    await api.putAccount('oauth', { credentials: server.grant });
    for (const body of [
      {},
      { headers: { a: '1' } },
      { credentials: { client_secret: 'client-secret-2' } },
      { credentials: { refresh_token: server.grant.refresh_token, scope: 'read' } },
      { credentials: { refresh_token: 'after-new-consent' } },
    ]) {
      await patch('oauth', body);
      await api.reach('succeeded', await api.add(['oauth']));
    }
    t.same(server.refreshed, ['refresh-token-0', 'refresh-token-1', 'refresh-token-2', 'after-new-consent']);
  });

  await t.test('continues a stopped lane with the new value', async (t) => {
    await api.putAccount('stops', { headers: { 'x-shop': '1' }, credentials: headerCredentials('expired') });
    const ids = await api.add(['stops', 'stops', 'stops']);
    const stops = () => api.database.query('select from sluice.stops');
    await eventually('the lane has stopped', async () => (await stops()).length > 0);
    await patch('stops', { credentials: { value: 'fresh' } });
    await api.reach('succeeded', ids);
    t.match(server.calls.at(-1)!.headers, strictly({ authorization: 'fresh', 'x-shop': '1' }));
  });

  await t.test('holds a job that was sent to the old address', async (t) => {
    await api.putApi({ retry: { base_ms: 600_000, cap_ms: 600_000 } });
    await api.putAccount('moves', {});
    const ids = await api.add(['moves']);
    await eventually('the job was sent', async () => server.calls.some(({ url }) => url === '/moves'));
    await patch('moves', { base_url: `${server.url}/v2` });
    await api.reach('held', ids);
    t.match(await api.job(ids[0]!), strictly({ reason: 'upstream_changed' }));
  });
});
