/** The types `bearer` and `query`, and the prefix of an access token. */
import t from 'tap';
import { fillCredentials } from '../../../../../src/engine/decisions/credentials/fill-secrets.ts';
import { recordingServer, useVault } from '../../../../support/vault-api.ts';

const query = (value: string, name = 'key') => ({ credentials: { type: 'query', name, value } });

t.test('a call carries a bearer token, a parameter, or an access token after its prefix', async (t) => {
  const server = await recordingServer(t);
  const api = await useVault(t, server.url);
  await api.putApi({ account_secrets: ['API_KEY'] });
  const accounts = {
    bearer: { type: 'bearer', token: `\${API_KEY}-\${OTHER_KEY}` },
    query: query(`\${API_KEY}&\${OTHER_KEY}`, 'api key').credentials,
    zoho: { ...server.grant, prefix: 'Zoho-token ' },
    bare: { ...server.grant, prefix: '' },
    named: { ...server.grant, header: 'x-key', prefix: `\${API_KEY}=` },
  };
  for (const [key, credentials] of Object.entries(accounts)) await api.putAccount(key, { credentials });
  await api.work({ readSecret: () => 'secret' });
  for (const key of Object.keys(accounts)) await api.reach('succeeded', await api.add([key]));
  t.same(
    server.calls.map(({ url, headers }) => [url, headers.authorization, headers['x-key']]),
    [
      ['/bearer', `Bearer secret-\${OTHER_KEY}`, undefined],
      ['/query?api%20key=secret%26%24%7BOTHER_KEY%7D', undefined, undefined],
      ['/zoho', 'Zoho-token access-token-1', undefined],
      ['/bare', 'access-token-2', undefined],
      ['/named', undefined, 'secret=access-token-3'],
    ],
  );
});

t.test("a parameter replaces the item's, keeps the others as they are, and stays with its account", async (t) => {
  const server = await recordingServer(t);
  const api = await useVault(t, `${server.url}/?v=1&key=base`);
  await api.putApi(query('upstream'));
  await api.putAccount('a', query('account'));
  await api.putAccount('b', { credentials: { type: 'bearer', token: 'token' } });
  await api.work();
  for (const key of ['a', 'b', null]) {
    await api.reach('succeeded', await api.add([key], { path: '/same?k%65y=item&q=a+b%20c,d&keys' }));
  }
  t.same(
    server.calls.map(({ url }) => url),
    [
      '/same?v=1&q=a+b%20c,d&keys&key=account',
      '/same?v=1&key=base&k%65y=item&q=a+b%20c,d&keys',
      '/same?v=1&q=a+b%20c,d&keys&key=upstream',
    ],
  );
});

t.test('a parameter is redacted in every encoding in which an API repeats its URL', async (t) => {
  const values = { odd: "hidden/ö +&'~hidden", short: 'hidden' };
  const server = await recordingServer(t, ({ url }) => {
    const parsed = new URL(url, 'http://api.example.com');
    const lowerCase = url.replace(/%../g, (escaped) => escaped.toLowerCase());
    const forms = [url, lowerCase, encodeURIComponent(url), `${parsed.searchParams}`];
    const message = ['echo', ...forms, decodeURIComponent(url), url.replaceAll('&', '&amp;')].join(' ');
    const status = Number(parsed.searchParams.get('status'));
    return { status, headers: { location: `/login?next=${forms.join('&')}` }, body: { error: { message } } };
  });
  const api = await useVault(t, server.url);
  await api.putApi({ answers: { headers: ['location'] } });
  await api.work();
  for (const [key, value] of Object.entries(values)) {
    await api.putAccount(key, query(value));
    await api.reach('succeeded', await api.add([key], { path: '/?status=201' }));
    await api.reach('failed', await api.add([key], { path: '/?status=302' }));
  }
  const tables = await api.database.query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'sluice'`,
  );
  let all = '';
  for (const { name } of tables) {
    all += JSON.stringify(await api.database.query(`select to_jsonb(x) as row from sluice.${name} x`));
  }
  t.match(all, /echo \/\?status=302&key=\*{8}/, 'the messages are among what was searched');
  t.match(all, /login\?next=/, 'and so is Location');
  t.notMatch(all, new RegExp(`hidden|${Buffer.from('hidden').toString('hex')}`));
});

t.test('a token or a prefix that no header can hold is refused', async (t) => {
  const server = await recordingServer(t);
  const api = await useVault(t, server.url);
  await t.rejects(api.putApi({ credentials: { type: 'bearer', token: 'a\nb' } }), /\/credentials\/token/);
  await t.rejects(api.putApi({ credentials: { ...server.grant, prefix: 'a\nb' } }), /\/credentials\/prefix/);
});

t.test('a value that is not a text stays as it is when secrets are filled in', async (t) => {
  const others = { number: 1, flag: true, none: null, absent: undefined };
  const given = { type: 'bearer', token: `\${A}`, list: [`\${A}`], ...others } as const;
  const filled = fillCredentials(given, () => 'a', [], null);
  t.strictSame(filled, { type: 'bearer', token: 'a', list: ['a'], ...others });
});
