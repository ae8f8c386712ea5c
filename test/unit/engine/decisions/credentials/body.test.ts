/** The requests that credentials of the type `body` build, and their check in a config file. */
import { createHmac, randomBytes } from 'node:crypto';
import t from 'tap';
import { PieceRedactor } from '../../../../../src/engine/decisions/credentials/redact-pieces.ts';
import { longEnough, redactBytes, redactText } from '../../../../../src/engine/decisions/credentials/redact-secrets.ts';
import { Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { checkConfigFile } from '../../../../../src/engine/decisions/definitions/check-config-file.ts';
import { buildOutboundRequest } from '../../../../../src/engine/decisions/requests/build-request.ts';
import { buildQuestion } from '../../../../../src/engine/decisions/requests/question.ts';
import { claimedJob, upstream } from '../../../../support/claimed-job.ts';

const vault = new Vault([randomBytes(32)]);
const key = randomBytes(32);
const sources = { readSecret: () => `whsec_${key.toString('base64')}`, vault, clock: { wallMs: () => 0 } };
const token = 'hidden/ö "hidden"+\\';
const credentials = { type: 'body', fields: { token }, headers: { cookie: 'id=hidden-session; lang=en' } };
const sealed = vault.seal(JSON.stringify(credentials), { upstream: claimedJob().upstream, partitionKey: '' });
const holder = { partitionKey: '', tenant: 'default', credentials: sealed.toString('base64') };

function build(job: object) {
  const built = buildOutboundRequest(claimedJob({ holder, ...job }), upstream(), sources, '');
  if ('kind' in built) throw new Error(built.error);
  return built;
}

t.test('each spelling of an echo is redacted, and JSON stays JSON', async (t) => {
  const { body, secrets } = build({ body: '{}' });
  const form = String(new URLSearchParams({ token }));
  const echo = JSON.stringify({
    parsed: { token },
    raw: body,
    form,
    sent: encodeURIComponent(token),
    id: 'hidden-session',
  });
  for (const text of [echo, echo.replaceAll('/', '\\/').replaceAll('ö', '\\u00f6')]) {
    const bytes = Buffer.from(text);
    redactBytes(bytes, longEnough(secrets));
    t.notMatch(JSON.stringify(JSON.parse(String(bytes))), /hidden/);
  }
});

/** The texts that are redacted in the response to a call with these fields. */
function secretsOf(fields: object): readonly string[] {
  const own = vault.seal(JSON.stringify({ type: 'body', fields }), {
    upstream: claimedJob().upstream,
    partitionKey: '',
  });
  return longEnough(build({ body: '{}', holder: { ...holder, credentials: own.toString('base64') } }).secrets);
}

t.test('a user name stays only beside a password that is no placeholder', async (t) => {
  const [name, password] = ['acme-shop', 'hidden-password'];
  const redacted = (fields: object) => redactText(`${name}-1001 ${password}`, secretsOf(fields));
  for (const fields of [
    { username: name, password },
    { email: name, password },
    { userName: name, Password: password },
  ]) {
    t.equal(redacted(fields), 'acme-shop-1001 ********');
  }
  for (const fields of [
    { username: name },
    { username: name, token: password },
    { username: name, password: 'x' },
    { username: name, password: 'api_token' },
    { username: name, password: name },
    { username_key: name, password },
  ]) {
    t.match(redacted(fields), /^\*{8}-1001/, JSON.stringify(fields));
  }
});

t.test('a user name as long as an API key is hidden beside any password, unless it is an email address', async (t) => {
  const redacted = (username: string) => redactText(username, secretsOf({ username, password: 'not-used' }));
  t.equal(redacted('0123456789abcdef'), '********');
  t.equal(redacted('0123456789abcde'), '0123456789abcde');
  t.equal(redacted('ada.lovelace@example.com'), 'ada.lovelace@example.com');
});

t.test('a short password is hidden after its name, and all other text stays', async (t) => {
  const secrets = secretsOf({ password: 'ab+/"12', key: '7', lang: 'en' });
  const others = '"lang":"en","key":"77","id":"7"';
  for (const [echo, hidden] of [
    [`{"password":"ab+/\\"12","key":"7",${others}}`, `{"password":"*","key":"*",${others}}`],
    ['{"password": "ab\\u002B\\/\\u002212", "key" : "7"}', '{"password": "*", "key" : "*"}'],
    [JSON.stringify({ raw: '{"password":"ab+/\\"12"}' }), JSON.stringify({ raw: '{"password":"*"}' })],
    [`{"error":"bad {'key': '7'}"}`, `{"error":"bad {'key': '*'}"}`],
    ['<p>{&quot;key&quot;:&quot;7&quot;}</p>', '<p>{*}</p>'],
  ] as const) {
    const shortened = (text: string) => text.replace(/\*+/g, '*');
    t.equal(shortened(redactText(echo, secrets)), hidden);
    for (const size of [1, 5, echo.length]) {
      const redactor = new PieceRedactor(secrets);
      let passed = '';
      for (let at = 0; at < echo.length; at += size) passed += redactor.add(Buffer.from(echo.slice(at, at + size)));
      passed += redactor.end(true);
      t.strictSame([shortened(passed), passed.length], [hidden, echo.length], `in pieces of ${size}`);
    }
  }
});

t.test('a lookup or a poll gets the headers, and no body', async (t) => {
  const request = buildQuestion({ path: '/find' }, claimedJob({ holder, body: '{}' }), upstream(), sources, '');
  t.hasStrict(request, { body: null, headers: credentials.headers });
});

t.test("a callback's signature covers the fields", async (t) => {
  const { body, headers } = build({ body: '{"a":1}', keySource: 'derived', idempotencyKey: 'sluice-callback-1' });
  t.strictSame(JSON.parse(String(body)), { a: 1, token });
  const signature = createHmac('sha256', key).update(`sluice-callback-1.0.${body}`).digest('base64');
  t.equal(headers['webhook-signature'], `v1,${signature}`);
});

t.test('a config file with lookups must state the headers of the upstream and of each account', async (t) => {
  const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}' }];
  const api = { base_url: 'https://api.example.com', idempotency_header: null, accounts: 'optional', lookups };
  const pointers = (credentials: object) => {
    const file = { upstreams: { api: { ...api, credentials } }, accounts: { api: { a: { credentials } } } };
    return checkConfigFile(file, { secrets: new Set() }).map(({ pointer }) => pointer);
  };
  t.strictSame(pointers({ type: 'body', fields: { token } }), [
    '/upstreams/api/credentials/headers',
    '/accounts/api/a/credentials/headers',
  ]);
  t.strictSame(pointers({ type: 'body', fields: { token }, headers: {} }), []);
});
