/** Which failures of a token endpoint stop an account, and which only delay it. */
import t, { type Test } from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { expectError } from '../../../../support/log.ts';
import { OAuthProvider, type Reply } from '../../../../support/oauth-provider.ts';
import { strictly } from '../../../../support/patterns.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { useVault } from '../../../../support/vault-api.ts';

expectError(t, /their lanes? stop/);

const api = await useVault(thisFile, 'http://127.0.0.1');
await api.putApi();
await api.work();
const error = (error: string, status = 400): Reply => ({ status, body: { error } });

async function setUp(t: Test, key: string, script: readonly Reply[] = []) {
  const provider = await OAuthProvider.start(t);
  provider.script.push(...script);
  await api.putAccount(key, { base_url: provider.url, credentials: provider.credentials(key) });
  const state = async () =>
    (
      await api.get<{ credentials: { refused_at: string | null; error: string | null } }>(
        `/admin/upstreams/api/accounts/${key}`,
      )
    ).body.credentials;
  const changeToken = (change: string) =>
    api.database.query(`update sluice.tokens set ${change} where partition_key = $1`, [key]);
  return { provider, state, changeToken };
}

t.test('one failure of any kind stops nothing, and neither does a refusal after another failure', async (t) => {
  const scripts = {
    unknown: [error('unknown_error')],
    firewall: [{ status: 403 }],
    busy: [error('invalid_grant')],
    client: [error('invalid_client', 401)],
    after: [{ status: 503 }, error('invalid_grant')],
    twice: [error('Access Denied'), error('Access Denied')],
  };
  for (const [key, script] of Object.entries(scripts)) await setUp(t, key, script);
  await api.reach('succeeded', await api.add(Object.keys(scripts)));
  t.equal(await api.count('stops'), 0);
});

t.test('a second refusal stops the account', async (t) => {
  const { provider, state } = await setUp(t, 'revoked');
  provider.revoked.add('revoked');
  await api.add(['revoked']);
  await eventually('the stop', async () => (await api.count('stops')) === 1);
  t.match(await state(), strictly({ refused_at: String, error: /^The account needs new consent/ }));
  t.equal(provider.tokenRequests.length, 2);
});

t.test('a token is used until it ends although each early refresh is refused, and is then renewed', async (t) => {
  const { provider, state, changeToken } = await setUp(t, 'early');
  await api.reach('succeeded', await api.add(['early']));
  provider.script.push(...Array<Reply>(100).fill(error('invalid_grant')));
  await changeToken('refresh_at = now()');
  while (provider.tokenRequests.length < 4) {
    await api.reach('succeeded', await api.add(['early']));
    await changeToken('retry_at = null');
  }
  t.match(await state(), strictly({ refused_at: null, error: /invalid_grant/ }));
  t.same([...new Set(provider.calls.map(({ token }) => token))], ['access-early-1']);
  provider.script.length = 0;
  await changeToken('usable_until = now()');
  await api.reach('succeeded', await api.add(['early']));
  t.match(provider.calls.at(-1), strictly({ token: 'access-early-2' }));
});
