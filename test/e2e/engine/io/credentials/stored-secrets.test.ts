/** The limits of what SECURITY.md promises for credentials and addresses. */
import t from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { recordingServer, useVault } from '../../../../support/vault-api.ts';

t.test('a repeated credential of 8 characters is redacted, and one of 7 is not', async (t) => {
  const server = await recordingServer(t, ({ headers }) => ({ body: { echo: headers['x-key'] } }));
  const api = await useVault(t, server.url);
  await api.putApi();
  for (const value of ['abcdefg', 'abcdefgh']) {
    await api.putAccount(value, { credentials: { type: 'header', name: 'x-key', value } });
  }
  await api.work();
  const ids = await api.add(['abcdefg', 'abcdefgh']);
  await api.reach('succeeded', ids);
  const answers = await Promise.all(ids.map((id) => api.app.app.inject(`/v1/jobs/${id}/answer`)));
  t.same(
    answers.map((answer) => answer.json().echo),
    ['abcdefg', '********'],
  );
});

t.test("an account's address and token endpoint are not called once private addresses are forbidden", async (t) => {
  const server = await recordingServer(t);
  const api = await useVault(t, server.url);
  await api.putApi();
  await api.putAccount('plain', { base_url: server.url });
  await api.putAccount('oauth', { base_url: server.url, credentials: server.grant });
  // No job uses the address of the upstream itself.
  const unused = { base_url: 'https://api.example.test', accounts: 'required' };
  await api.putApi({ ...unused, allow_private_addresses: false });
  await api.work();
  const [plain] = await api.add(['plain', 'oauth']);
  for (const url of [`/v1/jobs/${plain}`, '/admin/upstreams/api/accounts/oauth']) {
    await eventually(`${url} has the refusal`, async () =>
      (await api.app.app.inject(url)).payload.includes('not a public address'),
    );
  }
  t.same([server.calls, server.refreshed], [[], []]);

  await api.putApi(unused);
  await api.reach('succeeded', await api.add(['plain']));
  t.ok(server.calls.length > 0, 'the control: the server can be reached');
});
