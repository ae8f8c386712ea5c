/** A cell that takes over an upstream gets its accounts, and a refresh token is never usable in two cells. */
import t from 'tap';
import { copyAccounts } from '../../../../src/features/cells/copy-accounts.ts';
import { eventually } from '../../../support/eventually.ts';
import { containing, strictly } from '../../../support/patterns.ts';
import { recordingServer, useVault } from '../../../support/vault-api.ts';

const bearer = (token: string) => ({ credentials: { type: 'header', value: `Bearer ${token}` } });

t.test('accounts are copied at once, and refresh tokens move when the old cell is paused', async (t) => {
  const server = await recordingServer(t);
  const old = await useVault(t, server.url);
  const young = await useVault(t, server.url, old.vault);
  const copy = () => copyAccounts(old.database, young.database, ['api']);
  await old.putApi(bearer('upstream'));
  await young.putApi();
  await old.putAccount('oauth', { credentials: server.grant, headers: { 'x-shop': 'one' } });
  await old.putAccount('early', bearer('first'));
  await old.putAccount('late', bearer('first'));
  await Promise.all([old.work(), young.work()]);
  await old.reach('succeeded', await old.add(['oauth']));

  t.same(await copy(), { copied: 4, moved: 0, kept: 1 });
  const waiting = await young.add(['oauth']);
  await eventually('the new cell says where the token is', async () => {
    const [token] = await young.database.query<{ error: string | null }>('select error from sluice.tokens');
    return token?.error?.includes('another cell');
  });
  await old.putAccount('early', bearer('changed in the old cell'));
  await young.putAccount('late', bearer('changed in the new cell'));

  await old.send('POST', '/admin/upstreams/api/pause');
  await old.database.query('update sluice.tokens set lease_id = gen_random_uuid()');
  t.match(await copy(), strictly({ moved: 0, kept: 1 }), 'a fetch is in progress');
  await old.database.query('update sluice.tokens set lease_id = null');
  t.same(await copy(), { copied: 4, moved: 1, kept: 0 });
  t.same(await copy(), { copied: 3, moved: 0, kept: 0 });
  await young.send('POST', '/admin/upstreams/api/resume');
  await young.reach('succeeded', [...waiting, ...(await young.add(['early', 'late', null]))]);
  t.same(Object.fromEntries(server.calls.map(({ url, headers }) => [url, headers.authorization])), {
    '/oauth': 'Bearer access-token-2',
    '/early': 'Bearer changed in the old cell',
    '/late': 'Bearer changed in the new cell',
    '/null': 'Bearer upstream',
  });

  await old.send('POST', '/admin/upstreams/api/resume');
  const [id] = await old.add(['oauth']);
  await eventually('the old cell does not call', async () => (await old.job(id!)).reason === 'missing_secret');
  t.same(server.refreshed, ['refresh-token-0', 'refresh-token-1']);
});

t.test('nothing is copied to a cell in which the plain text of an account would be a secret', async (t) => {
  const { url } = await recordingServer(t);
  const [old, young] = [await useVault(t, url), await useVault(t, url)];
  const copy = () => copyAccounts(old.database, young.database, ['api']);
  await old.putApi({ account_secrets: [] });
  await old.putAccount('a', bearer(`\${API_KEY}`));
  for (const account_secrets of [['*'], ['API_KEY']]) {
    await young.putApi({ account_secrets });
    t.match(await copy(), containing('set "account_secrets": [] there'));
  }
  await young.putApi({ account_secrets: [] });
  t.match(await copy(), strictly({ copied: 1 }));
});

t.test("nothing is copied to a cell in which a misspelt account would get the upstream's token unasked", async (t) => {
  const { url } = await recordingServer(t);
  const [old, young] = [await useVault(t, url), await useVault(t, url)];
  const copy = () => copyAccounts(old.database, young.database, ['api']);
  await old.putApi({ accounts: 'required' });
  await old.putAccount('a', bearer('own'));
  await young.putApi({ accounts: null });
  t.match(await copy(), /set "accounts": "required" there/);
  await young.putApi({ accounts: 'required' });
  t.match(await copy(), strictly({ copied: 1 }));
});

t.test('nothing is copied to a cell without the upstream', async (t) => {
  const { url } = await recordingServer(t);
  const [old, young] = [await useVault(t, url), await useVault(t, url)];
  await old.putAccount('a', {});
  await young.send('DELETE', '/admin/upstreams/api');
  t.match(await copyAccounts(old.database, young.database, ['api']), containing('the other cell has no upstream api'));
});

t.test('an application can neither read nor move what an operator has written in the other cell', async (t) => {
  const { url } = await recordingServer(t);
  const old = await useVault(t, url);
  const young = await useVault(t, url, old.vault);
  const copy = () => copyAccounts(old.database, young.database, ['api']);
  const own = '/v1/upstreams/api/accounts/a';
  for (const cell of [old, young]) await cell.putApi({ accounts: 'required', account_origins: [url] });
  await old.send('PUT', own, {});
  await copy();
  t.has((await young.get(own)).body, { written_by: 'application' });
  await old.send('DELETE', own);
  await old.putAccount('a', { headers: { 'x-key': 'of the operator' } });
  await copy();
  t.notMatch(JSON.stringify((await young.get(own)).body), /of the operator/);
  t.equal((await young.app.app.inject({ method: 'PATCH', url: own, payload: { base_url: url } })).statusCode, 409);
});

t.test('an account that an application has changed in the other cell gets no credentials of an operator', async (t) => {
  const { url, grant } = await recordingServer(t);
  const old = await useVault(t, url);
  const young = await useVault(t, url, old.vault);
  const own = '/v1/upstreams/api/accounts/a';
  for (const cell of [old, young]) await cell.putApi({ accounts: 'required', account_origins: [url] });
  await old.send('PUT', own, { credentials: grant });
  await copyAccounts(old.database, young.database, ['api']);
  await old.send('DELETE', own);
  await old.putAccount('a', bearer('of the operator'));
  await young.send('PUT', own, { headers: { 'x-own': 'later' } });
  await copyAccounts(old.database, young.database, ['api']);
  t.has((await young.get(own)).body, { credentials: { type: grant.type } });
});
