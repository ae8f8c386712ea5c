/** A secret in the path of an upstream's `base_url`. */
import t from 'tap';
import { fillPathSecrets, hasPlainReference } from '../../../../../src/engine/decisions/credentials/path-secrets.ts';
import { rewriteUrl } from '../../../../../src/features/gateway/urls.ts';
import { recordingServer, useVault } from '../../../../support/vault-api.ts';

const secretNames = new Set(['API_KEY']);

t.test(
  "the API gets the secret and no response shows it; an unlisted name and an account's address stay",
  async (t) => {
    const server = await recordingServer(t, ({ url }) => ({
      headers: { location: url },
      body: [url, decodeURIComponent(url), encodeURIComponent(url)],
    }));
    const api = await useVault(t, `${server.url}/bot\${API_KEY}/\${UNLISTED}`);
    await api.putApi();
    await api.putAccount('own', { base_url: `${server.url}/\${API_KEY}` });
    await api.work({ secretNames, readSecret: () => '12:hidden/ö?#%' });
    const [id] = await api.add([null]);
    await api.reach('succeeded', [id!]);
    await api.reach('succeeded', await api.add(['own']));
    t.strictSame(
      server.calls.map(({ url }) => url),
      ['/bot12:hidden/%C3%B6%3F%23%25/$%7BUNLISTED%7D/null', '/$%7BAPI_KEY%7D/own'],
    );
    const shown = (await api.app.app.inject(`/v1/jobs/${id}/answer`)).payload;
    t.match(shown, /\/bot\*{8}/);
    t.notMatch(shown + JSON.stringify(await api.job(id!)), /hidden/);
  },
);

t.test('only the path takes a secret, and every other ${ is reported', async (t) => {
  const plain = [
    `https://\${API_KEY}.example.com`,
    `https:///\${API_KEY}/`,
    `https://a.example/?k=\${API_KEY}`,
    'https://a.example/${',
  ];
  for (const url of plain) {
    t.equal(
      fillPathSecrets(url, () => 'value', secretNames, []),
      url,
    );
    t.ok(hasPlainReference(url, secretNames), url);
  }
  const url = `https://a.example/\${API_KEY}`;
  t.notOk(hasPlainReference(url, secretNames));
  t.has(
    fillPathSecrets(url, () => undefined, secretNames, []),
    { kind: 'not_sent' },
    'no call leaves without it',
  );
});

t.test('a link with the redacted secret leads to the gateway', async (t) => {
  const route = { baseUrl: `https://a.example/bot\${API_KEY}/v1`, path: '/list', gateway: 'http://sluice/gateway/a' };
  for (const link of [
    'https://a.example/bot********/v1/next',
    `/bot${'*'.repeat(46)}/v1/next`,
    '/botshort/v1/next',
    'next',
  ]) {
    t.equal(rewriteUrl(link, route), 'http://sluice/gateway/a/next', link);
  }
  const other = 'https://a.example/file/bot********/v1/next';
  t.equal(rewriteUrl(other, route), other);
});
