/** `oauth2_jwt_bearer`. oidc-provider judges the assertion: its signature, issuer, subject, audience, expiry and unique id. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { reencrypt } from '../../../../../src/engine/io/credentials/reencrypt.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { type JWK, Provider } from '../../../../../tools/exports/oidc-provider.ts';
import { eventually } from '../../../../support/eventually.ts';
import { listen } from '../../../../support/listen.ts';
import { expectError } from '../../../../support/log.ts';
import { strictly } from '../../../../support/patterns.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { newKey, recordingServer, useVault } from '../../../../support/vault-api.ts';

expectError(t, /their lanes? stop/);

const newPair = (modulusLength = 2048) => generateKeyPairSync('rsa', { modulusLength });
const pemOf = (key: KeyObject, type: 'pkcs1' | 'pkcs8' = 'pkcs8') => key.export({ type, format: 'pem' }).toString();
const { privateKey, publicKey } = newPair();

const requests: Record<string, string>[] = [];
// oidc-provider knows the assertions of RFC 7523 only as the authentication of a client, so this endpoint renames the parameter.
const endpoint = createServer(async (request, response) => {
  const fields = Object.fromEntries(new URLSearchParams(await text(request)));
  requests.push(fields);
  const body = new URLSearchParams({
    grant_type: 'client_credentials',
    client_assertion_type: 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer',
    client_assertion: fields.assertion!,
  });
  const judged = await fetch(`${judgeUrl}/token`, { method: 'POST', body });
  const answer = { ...((await judged.json()) as object), error_description: `about ${fields.assertion}` };
  response.writeHead(judged.status, { 'content-type': 'application/json' }).end(JSON.stringify(answer));
});
const token_url = `http://127.0.0.1:${await listen(thisFile, endpoint)}/token`;
const provider = new Provider(token_url, {
  clients: [
    {
      client_id: 'service',
      grant_types: ['client_credentials'],
      response_types: [],
      token_endpoint_auth_method: 'private_key_jwt',
      token_endpoint_auth_signing_alg: 'RS256',
      jwks: { keys: [publicKey.export({ format: 'jwk' }) as JWK] },
    },
  ],
  ttl: { ClientCredentials: 600 },
  features: { clientCredentials: { enabled: true }, devInteractions: { enabled: false } },
});
const judgeUrl = `http://127.0.0.1:${await listen(thisFile, createServer(provider.callback()))}`;
const server = await recordingServer(thisFile, async ({ headers }) => {
  const token = await provider.ClientCredentials.find(headers.authorization!.replace('Bearer ', ''));
  return { status: token === undefined ? 401 : 200 };
});

const [oldKey, nextKey] = [newKey(), newKey()];
const api = await useVault(thisFile, server.url, new Vault([oldKey]));
await api.putApi({ account_secrets: ['API_KEY', 'OTHER_KEY'] });
const secrets: Record<string, string> = { API_KEY: pemOf(privateKey).replaceAll('\n', '\\n'), OTHER_KEY: 'no key' };
const readSecret = (name: string) => secrets[name];
const worker = await api.work({ readSecret });
const service = { type: 'oauth2_jwt_bearer', token_url, issuer: 'service', subject: 'service' };
const put = (key: string, more: object = {}) =>
  api.putAccount(key, { credentials: { ...service, private_key: pemOf(privateKey), ...more } });
const errorOf = (key: string) =>
  eventually('an error', async () => {
    const url = `/admin/upstreams/api/accounts/${key}`;
    return (await api.get<{ credentials: { error: string | null } }>(url)).body.credentials.error ?? false;
  });

t.test('an assertion is accepted with each form of the key', async (t) => {
  await put('pkcs8', { scope: 'read write' });
  await put('pkcs1', { private_key: pemOf(privateKey, 'pkcs1') });
  await put('secret', { private_key: `\${API_KEY}`, client_id: 'id', client_secret: 'secret', client_auth: 'body' });
  for (const key of ['pkcs8', 'pkcs1', 'secret']) await api.reach('succeeded', await api.add([key]));
  const grant_type = 'urn:ietf:params:oauth:grant-type:jwt-bearer';
  t.same(
    requests.map(({ assertion: _, ...others }) => others),
    [{ grant_type, scope: 'read write' }, { grant_type }, { grant_type, client_id: 'id', client_secret: 'secret' }],
  );
  const claims = JSON.parse(Buffer.from(requests[0]!.assertion!.split('.')[1]!, 'base64url').toString());
  t.match(claims, strictly({ aud: token_url, scope: 'read write', exp: claims.iat + 180 }));
});

t.test('the judge refuses another key, audience or subject, and no error repeats the assertion', async (t) => {
  const wrong = {
    key: { private_key: pemOf(newPair().privateKey) },
    audience: { audience: 'https://other.example.com' },
    subject: { subject: undefined },
  };
  for (const [key, more] of Object.entries(wrong)) {
    await put(key, more);
    await api.add([key]);
    t.match(await errorOf(key), /\(invalid_\w+: about \*{8}\)/, key);
  }
});

t.test('a key that cannot sign is refused by the PUT, or shown if it is a secret', async (t) => {
  await t.rejects(put('bad', { private_key: pemOf(publicKey, 'pkcs1') }), /private_key.*must be a private key/);
  await t.rejects(put('bad', { private_key: pemOf(newPair(1024).privateKey) }), /at least 2048 bits/);
  await t.rejects(put('bad', { client_secret: 'secret' }), /needs client_id/);
  await put('bad', { private_key: `\${OTHER_KEY}` });
  const ids = await api.add(['bad']);
  t.match(await errorOf('bad'), /private_key must be a private key/);
  secrets.OTHER_KEY = pemOf(privateKey);
  await api.reach('succeeded', ids);
});

t.test('the key still signs after it was encrypted again', async (t) => {
  await put('later');
  await worker.drain(1_000);
  t.same((await reencrypt(api.database, new Vault([nextKey, oldKey]), systemClock)).left, []);
  await api.work({ vault: new Vault([nextKey]), readSecret });
  await api.reach('succeeded', await api.add(['later']));
});
