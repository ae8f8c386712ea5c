/** What the calls of accounts carry, which calls are not made, and what is kept of their responses. */
import t from 'tap';
import { valueForms } from '../../../../../src/engine/decisions/credentials/secret-forms.ts';
import { Vault } from '../../../../../src/engine/decisions/credentials/vault.ts';
import { Metrics } from '../../../../../src/system/metrics.ts';
import { eventually } from '../../../../support/eventually.ts';
import { expectError, testLogger } from '../../../../support/log.ts';
import { containing, strictly } from '../../../../support/patterns.ts';
import { newKey, recordingServer, useVault } from '../../../../support/vault-api.ts';

expectError(t, /their lanes? stop/);

const header = (value: string, name = 'Authorization') => ({ credentials: { type: 'header', name, value } });
const base64 = (text: string) => Buffer.from(text).toString('base64');

t.test("an account's address, headers and credentials go over those of the upstream and the item", async (t) => {
  const [own, other] = [await recordingServer(t), await recordingServer(t)];
  const api = await useVault(t, own.url);
  await api.putApi({
    headers: { 'X-One': 'upstream', 'X-Two': 'upstream' },
    ...header('Bearer upstream'),
    account_secrets: ['API_KEY', 'OTHER_KEY'],
  });
  await api.putAccount('moved', {
    base_url: `${other.url}/shop/?v=1`,
    headers: { authorization: 'moved', 'x-one': `\${API_KEY}` },
  });
  await api.putAccount('keyed', { headers: { 'x-key': `\${OTHER_KEY}` }, ...header(`key \${API_KEY}`, 'X-Key') });
  await api.putAccount('basic', { credentials: { type: 'basic', username: 'jörg', password: `a:\${API_KEY}` } });
  await api.putAccount('oauth', { credentials: { ...own.grant, header: 'X-Key' } });
  await api.putAccount('plain', { headers: { authorization: 'account' } });
  await api.work({ readSecret: (name) => (name === 'API_KEY' ? 'secret' : undefined) });
  const headers = { authorization: 'item', 'x-key': 'item', 'x-one': 'item' };
  await api.reach('succeeded', await api.add(['moved', 'keyed', 'basic', 'oauth', 'plain', 'none', null], { headers }));

  const sent = ({ calls }: typeof own) =>
    Object.fromEntries(
      calls.map(({ url, headers: h }) => [url, [h.authorization, h['x-key'], h['x-one'], h['x-two']]]),
    );
  t.same(sent(other), { '/shop/moved?v=1': ['moved', 'item', 'secret', 'upstream'] });
  t.same(sent(own), {
    '/keyed': ['item', 'key secret', 'upstream', 'upstream'],
    '/basic': [`Basic ${base64('jörg:a:secret')}`, 'item', 'upstream', 'upstream'],
    '/oauth': ['item', 'access-token-1', 'upstream', 'upstream'],
    '/plain': ['account', 'item', 'upstream', 'upstream'],
    '/none': ['Bearer upstream', 'item', 'upstream', 'upstream'],
    '/null': ['Bearer upstream', 'item', 'upstream', 'upstream'],
  });
});

t.test('a lookup goes to the account, with its credentials', async (t) => {
  const other = await recordingServer(t, ({ url }) => ({ status: url === '/a' ? 500 : 200 }));
  const api = await useVault(t, (await recordingServer(t)).url);
  await api.putApi({
    on_unknown: 'hold',
    lookups: [{ method: 'POST', path: '/a', key: '/ref', get: '/asked?key={key}' }],
    retry: { base_ms: 1 },
  });
  await api.putAccount('a', { base_url: other.url, ...header('Bearer account') });
  await api.work();
  await api.reach('held', await api.add(['a'], { body: { ref: 'a' } }));
  t.match(
    other.calls.slice(0, 2),
    strictly([{ url: '/a' }, { url: /^\/asked/, headers: { authorization: 'Bearer account' } }]),
  );
});

t.test('a job without an account of its own tenant is held, and is sent once it has one', async (t) => {
  const server = await recordingServer(t);
  const api = await useVault(t, server.url);
  await api.putApi(header('Bearer upstream'));
  await api.putAccount('given', header('Bearer given'));
  const ids = await api.add(['given', 'created', 'none', null]);
  await api.putAccount('given', { tenant: 'other' });
  await api.putAccount('created', { tenant: 'other', ...header('Bearer created') });
  await api.putApi({ accounts: 'required' });
  await api.work();
  await api.reach('held', ids);
  t.match(await Promise.all(ids.map(api.job)), strictly(Array(4).fill({ reason: 'unknown_account' })));
  t.same(server.calls, []);

  await api.putAccount('none', header('Bearer late'));
  await api.send('POST', `/v1/jobs/${ids[2]}/retry`);
  await api.reach('succeeded', [ids[2]!]);
  t.match(server.calls, strictly([{ headers: { authorization: 'Bearer late' } }]));
});

t.test('a process without the key sends nothing, spends no attempt and says why', async (t) => {
  const server = await recordingServer(t);
  const api = await useVault(t, server.url);
  await api.putApi({ retry: { max_attempts: 1, base_ms: 500, cap_ms: 500 }, ...header('Bearer upstream') });
  const without = await api.work({ vault: new Vault([newKey()]) });
  const ids = await api.add([null]);
  await eventually('the job waits', async () => (await api.job(ids[0]!)).reason === 'missing_secret');
  await without.drain(1_000);
  t.match(JSON.stringify(await api.job(ids[0]!)), containing('SLUICE_ENCRYPTION_KEYS of this process lacks their key'));
  t.same(server.calls, []);
  await api.work();
  await api.reach('succeeded', ids);
});

t.test('what an API repeats of credentials is in no table, log, metric or response', async (t) => {
  const password = 'pass/wörd+"of-basic';
  const secrets = {
    bearer: ['tok+en/of-header=='],
    basic: [password, base64(`user:${password}`)],
    key: ['key-as-user-name', base64('key-as-user-name:')],
    oauth: ['access-token-1', 'refresh-token-0', 'refresh-token-1', 'client-secret-1'],
  };
  const server = await recordingServer(t, ({ url, headers }) => {
    const [path, status] = url.slice(1).split('?');
    const known = secrets[path as keyof typeof secrets];
    const message = [headers.authorization, ...known, ...known.map(encodeURIComponent)].join(' ');
    const location = `/${known.map(encodeURIComponent).join('/')}`;
    const echoed = { location, 'x-echo': headers.authorization! };
    return { status: Number(status), headers: echoed, body: { error: { message: `echo ${message}` } } };
  });
  const api = await useVault(t, server.url);
  const shown = [
    await api.putApi({ answers: { headers: ['x-echo'] }, ...header(`Bearer ${secrets.bearer[0]}`) }),
    await api.putAccount('basic', { credentials: { type: 'basic', username: 'user', password } }),
    await api.putAccount('key', { credentials: { type: 'basic', username: secrets.key[0], password: '' } }),
    await api.putAccount('oauth', { credentials: server.grant }),
  ];
  const metrics = new Metrics();
  await api.work({ metrics, logger: testLogger('trace', { write: (line) => void shown.push(line) }) });
  const addAll = async (status: number, keys = Object.keys(secrets)) =>
    (await Promise.all(keys.map((key) => api.add([key], { path: `/${key}?${status}` })))).flat();
  const [good, bad] = [await addAll(200), [...(await addAll(302)), ...(await addAll(400))]];
  await api.reach('succeeded', good);
  await api.reach('failed', bad);
  const stopped = await addAll(401, ['bearer', 'basic', 'key']);
  await eventually('the lanes are stopped', async () => (await api.count('stops')) === 3);

  const { items: batches } = (await api.get<{ items: { batch_id: string }[] }>('/v1/batches')).body;
  for (const url of [
    ...[...good, ...bad, ...stopped].flatMap((id) => [`/v1/jobs/${id}`, `/v1/jobs/${id}/explain`]),
    ...batches.flatMap(({ batch_id: id }) => ['', '/answers', '/failures'].map((end) => `/v1/batches/${id}${end}`)),
    ...['upstreams', 'upstreams/api/accounts', 'overview'].map((end) => `/admin/${end}`),
  ]) {
    const { statusCode, payload } = await api.app.app.inject(url);
    if (statusCode !== 200) t.fail(`${url} answered ${statusCode}`);
    shown.push(payload);
  }
  const tables = await api.database.query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'sluice'`,
  );
  for (const { name } of tables) {
    shown.push(JSON.stringify(await api.database.query(`select to_jsonb(x) as row from sluice.${name} x`)));
  }
  const all = [...shown, api.app.logText(), await metrics.text({})].join('\n');
  t.match(all, /echo Bearer \*{8}/, 'the echoes are among what was searched');
  const forms = Object.values(secrets)
    .flat()
    .flatMap((text) => [text, encodeURIComponent(text), Buffer.from(text).toString('hex')]);
  t.same(
    [...forms, 'of-basic', 'of-header'].filter((form) => all.includes(form)),
    [],
  );
});

t.test('the secret part of a header is redacted also if it is repeated alone', async (t) => {
  const secret = 'the-secret-part';
  for (const value of [
    secret,
    ` Zoho-token  ${secret} `,
    `Token token="${secret}", version=1`,
    `theme=dark; session=${secret}`,
    `Key id:${secret}`,
    `Bearer ${secret}==`,
    `Basic ${base64(`user:${secret}`)}`,
  ]) {
    t.ok(valueForms(value).includes(secret), value);
  }
  t.same(valueForms('Bearer short'), ['Bearer short']);
});
