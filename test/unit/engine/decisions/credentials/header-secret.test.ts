// biome-ignore-all lint/suspicious/noTemplateCurlyInString: it is how a definition names a secret
/** Secrets as shells and editors write them. */
import { randomBytes } from 'node:crypto';
import t from 'tap';
import { loadClientConfig, loadConfig } from '../../../../../src/config.ts';
import { fillPathSecrets } from '../../../../../src/engine/decisions/credentials/path-secrets.ts';
import { longEnough, redactBytes, redactText } from '../../../../../src/engine/decisions/credentials/redact-secrets.ts';
import { Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { buildOutboundRequest } from '../../../../../src/engine/decisions/requests/build-request.ts';
import { type SentCredentials, secretsOf } from '../../../../../src/engine/decisions/requests/token-request.ts';
import { claimedJob, upstream } from '../../../../support/claimed-job.ts';

const vault = new Vault([randomBytes(32)]);
const key = `whsec_${randomBytes(24).toString('base64')}`;

/** Without credentials, a header of the upstream has the secret. */
function build(secret: string, credentials?: object) {
  const sealed = vault.seal(JSON.stringify(credentials ?? {}), { upstream: claimedJob().upstream, partitionKey: '' });
  const holder = { partitionKey: '', tenant: 'default', credentials: sealed.toString('base64') };
  const built = buildOutboundRequest(
    claimedJob(credentials && { holder }),
    upstream(credentials ? {} : { headers: { cookie: 'id=${KEY}; a=b' } }),
    { readSecret: () => secret, vault, clock: { wallMs: () => 0 } },
    '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  );
  if ('kind' in built) throw new Error(built.error);
  return built;
}

t.test('a secret with invisible ends is sent, signed and redacted as without them', async (t) => {
  const aws = { type: 'aws_sigv4', secret_access_key: 'any', region: 'us-east-1', service: 'ses' };
  for (const credentials of [
    undefined,
    { type: 'bearer', token: '${KEY}' },
    { type: 'header', name: 'x-key', value: 'token="${KEY}"' },
    { ...aws, access_key_id: '${KEY}', session_token: '${KEY}' },
    { type: 'standard_webhooks', secret: '${KEY}', previous_secret: '${KEY}' },
  ]) {
    for (const secret of [`${key}\n`, `${key} \r\n`, `\ufeff${key}\r`, `\n${key}\u200b`]) {
      t.strictSame(build(secret, credentials), build(key, credentials));
    }
  }
});

t.test('a secret keeps its bytes where they can be sent, and its middle everywhere', async (t) => {
  for (const secret of [' a\t', 'a\u00a0', 'a\nb', '\n']) t.equal(build(secret).headers.cookie, `id=${secret}; a=b`);
  const basic = build('a\n', { type: 'basic', username: 'u', password: '${KEY}' });
  t.equal(basic.headers.authorization, `Basic ${btoa('u:a\n')}`);
  t.equal(build('a\n', { type: 'query', name: 'key', value: '${KEY}' }).url.searchParams.get('key'), 'a\n');
});

t.test('a secret is redacted as it is written, and as the API reads it', async (t) => {
  const changes: [written: string, read: string][] = [
    ['first-second ', 'first-second'],
    ['\t first-second\t', 'first-second'],
    ['first-second\u00a0', 'first-second'],
    ['first-second\n', 'first-second'],
    ['first \t second', 'first second'],
    ['first-é-second', 'first-\ufffd-second'],
    ['first-é-second', 'first-Ã©-second'],
    ['Bearer first-second', 'first-second'],
  ];
  const grant = { type: 'oauth2_client_credentials', token_url: 'https://a.example', client_id: 'id' };
  for (const [written, read] of changes) {
    const lists = [
      build(written).secrets,
      build(written, { type: 'bearer', token: '${KEY}' }).secrets,
      build('', { type: 'basic', username: 'u', password: written }).secrets,
      build('', { type: 'query', name: 'key', value: written }).secrets,
      secretsOf({ ...grant, client_secret: written, params: {} } as SentCredentials),
    ];
    for (const secrets of lists.map(longEnough)) {
      const text = `${written}, ${read}, ${JSON.stringify(read).replace('\ufffd', '\\ufffd')}`;
      const bytes = Buffer.from(text);
      redactBytes(bytes, secrets);
      t.notMatch(`${redactText(text, secrets)} ${bytes}`, /first|second/, JSON.stringify(written));
    }
  }
});

t.test('a secret in base_url is redacted as the URL has it', async (t) => {
  for (const written of ['first-second/', 'first/./second']) {
    const secrets: string[] = [];
    const filled = fillPathSecrets('https://a.example/${KEY}', () => written, new Set(['KEY']), secrets);
    const read = new URL(filled as string).pathname.replace(/\/$/, '');
    t.notMatch(redactText(read, longEnough(secrets)), /first|second/);
  }
});

t.test("Sluice's own keys may end in a line break", async (t) => {
  t.equal(loadClientConfig({ SLUICE_API_KEY: `${key}\n` }).apiKey, key);
  t.equal(loadConfig({ SLUICE_ADMIN_KEY: `${key}\n`, SLUICE_CALLBACK_SECRET: `${key}\n` }).adminKey, key);
});
