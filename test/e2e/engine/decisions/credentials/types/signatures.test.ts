/** AWS's own signer and the library of Standard Webhooks judge the signatures that a server has received. */

import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { Vault } from '../../../../../../src/engine/decisions/credentials/vault.ts';
import { buildLiveRequest } from '../../../../../../src/engine/decisions/requests/build-request.ts';
import type { OutboundRequest } from '../../../../../../src/engine/decisions/requests/outbound-request.ts';
import { buildQuestion } from '../../../../../../src/engine/decisions/requests/question.ts';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { Sha256, SignatureV4 } from '../../../../../../tools/exports/aws-signature.ts';
import { Webhook } from '../../../../../../tools/exports/standard-webhooks.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';
import { listen } from '../../../../../support/listen.ts';
import { buildSearch } from '../../../../../support/questions.ts';
import { newKey, recordingServer, useVault } from '../../../../../support/vault-api.ts';

const aws = {
  type: 'aws_sigv4',
  access_key_id: 'hidden-key-id',
  secret_access_key: 'hidden/secret+key',
  session_token: `hidden/${randomBytes(600).toString('base64')}`,
  region: 'eu-west-1',
  service: 'execute-api',
};
const webhooks = { type: 'standard_webhooks', secret: `whsec_${randomBytes(24).toString('base64')}` };
const rotating = { ...webhooks, previous_secret: `whsec_${randomBytes(24).toString('base64')}` };

interface Received {
  readonly method: string;
  readonly url: string;
  readonly headers: Record<string, string>;
  readonly body: Buffer;
}

async function receiver(t: Test) {
  const calls: Received[] = [];
  const server = createServer(async (request: IncomingMessage, response) => {
    const { method, url, headers } = request;
    calls.push({ method, url, headers, body: await buffer(request) } as Received);
    response.end();
  });
  return { calls, url: `http://127.0.0.1:${await listen(t, server)}` };
}

const signedAt = ({ headers }: Received) =>
  new Date(headers['x-amz-date']!.replace(/(....)(..)(..)T(..)(..)/, '$1-$2-$3T$4:$5:'));

async function signedByAws(call: Received, { service, region } = aws) {
  const { method, url, headers, body } = call;
  const { pathname, searchParams } = new URL(`http://host${url}`);
  const names = /SignedHeaders=([^,]+)/.exec(headers.authorization!)![1]!.split(';');
  const credentials = {
    accessKeyId: aws.access_key_id,
    secretAccessKey: aws.secret_access_key,
    sessionToken: aws.session_token,
  };
  const isS3 = service === 's3';
  const signer = new SignatureV4({
    service,
    region,
    credentials,
    sha256: Sha256,
    applyChecksum: isS3,
    uriEscapePath: !isS3,
  });
  const request = {
    ...{ method, protocol: 'http:', hostname: 'host', path: pathname, body },
    query: Object.fromEntries([...searchParams.keys()].map((name) => [name, searchParams.getAll(name)])),
    headers: Object.fromEntries(['host', ...names].map((name) => [name, headers[name]!])),
  };
  return (await signer.sign(request, { signingDate: signedAt(call) })).headers.authorization;
}

const verify = ({ body, headers }: Received, secret = webhooks.secret) =>
  new Webhook(secret).verify(body, headers, { jsonParse: false });

t.test("AWS's signer gives the same signature for each kind of path, query and body", async (t) => {
  const server = await receiver(t);
  const api = await useVault(t, `${server.url}/stage?v=1`);
  await api.putApi({ credentials: aws });
  await api.putAccount('s3', { credentials: { ...aws, service: 's3' } });
  await api.work();
  const file = { filename: 'a.bin', content_type: 'image/png', base64: '/wD+gA==' };
  const items = [
    { method: 'GET', path: "/a%20b+c//gr%C3%BC%C3%9Fe(1):*/?b=2&b=1&a-b&a=&q=x+y%2B%C3%BC'=" },
    { body: { text: 'grüße' }, headers: { 'x-amz-target': 'A.B  c', 'x-amz-date': '20000101T000000Z' } },
    {
      body: { a: 'b c' },
      headers: { 'content-type': 'application/x-www-form-urlencoded', 'x-amz-security-token': 'mine' },
    },
    { body: { file }, headers: { 'content-type': 'multipart/form-data' } },
    { method: 'DELETE', body_base64: file.base64, headers: { 'content-type': 'image/png' } },
  ];
  await api.reach('succeeded', (await Promise.all(items.map((item) => api.add([null, 's3'], item)))).flat());
  t.equal(server.calls.length, 10);
  for (const call of server.calls) {
    const service = call.headers.authorization!.split('/')[3]!;
    t.equal(call.headers.authorization, await signedByAws(call, { ...aws, service }), `${service} ${call.url}`);
    t.equal('x-amz-content-sha256' in call.headers, service === 's3');
    t.ok(signedAt(call).getFullYear() > 2000);
  }
  const [first] = server.calls;
  t.not(first!.headers.authorization, await signedByAws({ ...first!, method: 'PUT' }), 'the control');
});

t.test('a job that has waited for an hour has a fresh signature, and an id without a dot', async (t) => {
  const server = await receiver(t);
  const api = await useVault(t, server.url);
  await api.putApi({ idempotency_header: null });
  await api.putAccount('hook', { credentials: webhooks });
  await api.putAccount('aws', { credentials: aws });
  const more = { body: { text: 'grüße' }, headers: { 'webhook-id': 'mine', 'webhook-timestamp': '1' } };
  const ids = [
    ...(await api.add(['hook'], { ...more, idempotency_key: 'event-1' })),
    ...(await api.add(['hook'], { ...more, idempotency_key: 'invoice.paid' })),
    ...(await api.add(['aws'])),
  ];
  const laterMs = Date.now() + 3_600_000;
  await api.work({ clock: { ...systemClock, wallMs: () => laterMs } });
  await api.reach('succeeded', ids);
  const hooks = server.calls.filter(({ url }) => url === '/hook');
  t.throws(() => verify(hooks[0]!), /too new/, 'the control: the receiver checks the time');
  const { now } = Date;
  try {
    Date.now = () => laterMs;
    for (const call of hooks) t.doesNotThrow(() => verify(call));
    t.throws(() => verify(hooks[0]!, `whsec_${randomBytes(24).toString('base64')}`), /No matching signature/);
  } finally {
    Date.now = now;
  }
  t.match(
    hooks
      .map(({ headers }) => headers['webhook-id'])
      .sort()
      .join(),
    /^event-1,sluice-[\da-f]{64}$/,
  );
  const toAws = server.calls.find(({ url }) => url === '/aws')!;
  t.equal(signedAt(toAws).getTime(), laterMs - (laterMs % 1000));
  t.equal(toAws.headers.authorization, await signedByAws(toAws));
});

t.test('a probe, a lookup and a live call are signed too', async (t) => {
  const vault = new Vault([newKey()]);
  const sources = { vault, readSecret: () => undefined, clock: systemClock };
  const api = upstream({ lookups: [{ method: 'POST', path: '/a', key: '/ref', get: '/find?key={key}' }] });
  const jobWith = (credentials: object) => {
    const sealed = vault.seal(JSON.stringify(credentials), { upstream: claimedJob().upstream, partitionKey: '' });
    return claimedJob({ holder: { partitionKey: '', credentials: sealed.toString('base64') } });
  };
  const live = { method: 'POST', path: '/a', headers: { 'idempotency-key': 'mine' }, body: Buffer.from('{}') };
  const build = (job: ReturnType<typeof claimedJob>) =>
    [
      buildQuestion({ path: '/health' }, job, api, sources, ''),
      buildSearch({ ...job, path: '/a', body: '{"ref":"a"}' }, api, sources, ''),
      buildLiveRequest(live, job, api, sources),
    ].map((request) => {
      const { method, url, headers, body } = request as OutboundRequest;
      return {
        method,
        url: url.pathname + url.search,
        headers: { ...headers, host: url.host },
        body: Buffer.from(body ?? ''),
      } as Received;
    });
  for (const call of build(jobWith(aws))) t.equal(call.headers.authorization, await signedByAws(call));
  const hooks = build(jobWith(webhooks));
  for (const call of hooks) t.doesNotThrow(() => verify(call));
  t.match(
    hooks.map(({ headers }) => headers['webhook-id']).join(),
    /^(sluice-[\da-f-]{36},){2}mine$/,
    "no GET uses up the job's id",
  );
  const chunked = { ...live, headers: { 'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER' } };
  t.has(buildLiveRequest(chunked, jobWith(aws), api, sources), { kind: 'not_sent', code: 'invalid_header' });
});

t.test('keys, tokens and signatures are redacted, also in the hex dump of S3', async (t) => {
  const dump = Buffer.from(aws.session_token).toString('hex').replace(/../g, '$& ');
  const server = await recordingServer(t, ({ headers }) => ({
    body: {
      headers,
      known: headers.authorization ? [aws.secret_access_key, dump] : webhooks.secret.slice(6),
      escaped: '%2F',
    },
  }));
  const api = await useVault(t, server.url);
  await api.putApi({ credentials: { ...aws, service: 's3' } });
  await api.putAccount('hook', { credentials: webhooks });
  await api.work();
  const ids = await api.add([null, 'hook']);
  await api.reach('succeeded', ids);
  const [ofAws, ofHook] = await Promise.all(
    ids.map(async (id) => (await api.app.app.inject(`/v1/jobs/${id}/answer`)).payload),
  );
  t.match(ofAws, /Credential=\*+\/.*Signature=\*{64}/);
  t.notMatch(ofAws, /hidden|([\da-f]{2} ){3}/);
  t.match(ofHook, /"v1,\*{44}.*"known\\?": ?\\?"\*{32}/s);
});

t.test('a previous secret and its signature are redacted, and no account shows it', async (t) => {
  const key = rotating.previous_secret.slice(6);
  const server = await recordingServer(t, ({ headers }) => ({ body: `${headers['webhook-signature']} ${key}` }));
  const api = await useVault(t, server.url, undefined, true);
  await api.putApi();
  t.notMatch(await api.putAccount('hook', { credentials: rotating }), key);
  await api.work();
  const [id] = await api.add(['hook']);
  await api.reach('succeeded', [id]);
  t.match((await api.app.app.inject(`/v1/jobs/${id}/answer`)).payload, /v1,\*{44} v1,\*{44} \*{32}/);
  const [{ credentials }] = await api.database.query(
    `select credentials from sluice.accounts where partition_key = 'hook'`,
  );
  t.notOk(credentials.includes(key), 'it is stored encrypted');
});

t.test('a malformed secret, region or token is refused', async (t) => {
  const api = await useVault(t, 'http://127.0.0.1:9');
  await t.rejects(api.putApi({ credentials: { ...webhooks, secret: 'short' } }), /\/credentials\/secret/);
  await t.rejects(
    api.putApi({ credentials: { ...webhooks, previous_secret: 'short' } }),
    /\/credentials\/previous_secret/,
  );
  await t.rejects(api.putApi({ credentials: { ...aws, region: 'a/b' } }), /\/credentials\/region/);
  await t.rejects(api.putApi({ credentials: { ...aws, session_token: 'a\nb' } }), /\/credentials\/session_token/);
  await t.resolves(api.putApi({ credentials: { ...webhooks, secret: `\${API_KEY}` } }));
});
