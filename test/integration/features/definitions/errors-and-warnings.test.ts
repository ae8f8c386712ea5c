/** The response, the log and `sluice check` give the same errors and warnings. Only a fault that a change introduces is refused. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { checkCommand } from '../../../../src/cli/check.ts';
import { checkConfigFile } from '../../../../src/engine/decisions/definitions/check-config-file.ts';
import { newAddressIssues } from '../../../../src/engine/decisions/definitions/introduced-issues.ts';
import { applyConfigFile } from '../../../../src/features/config-file/apply-config-file.ts';
import { forGateway, listPresets } from '../../../../src/features/definitions/presets.ts';
import { findWarnings } from '../../../../src/features/definitions/warnings.ts';
import { createTestApp } from '../../../support/app.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { definitionDependencies } from '../../../support/definitions.ts';
import { strictly } from '../../../support/patterns.ts';
import { printedBy } from '../../../support/printed.ts';
import { thisFile } from '../../../support/this-file.ts';

const { database } = await createTestDatabase(thisFile);
const service = await createTestApp(thisFile, database, { readSecret: () => undefined });
const base_url = 'https://api.example.test';
const keyless = { base_url, idempotency_header: null };
const keyed = { base_url, idempotency_header: 'Key', key_ttl_s: 300 };
const queues = ['default'];

async function send(method: 'GET' | 'PUT' | 'PATCH', path: string, payload?: object) {
  const response = await service.app.inject({ method, url: `/admin/${path.replace('_', '-')}`, payload });
  return { status: response.statusCode, ...response.json() };
}

async function check(t: Test, file: object) {
  const path = join(t.testdir({ 'sluice.json': JSON.stringify(file, null, 1) }), 'sluice.json');
  let error: Error | undefined;
  const printed = await printedBy(t, () =>
    checkCommand()
      .parseAsync([path, '--skip-secrets'], { from: 'user' })
      .catch((thrown: Error) => {
        error = thrown;
      }),
  );
  return { error, warnings: [...printed.matchAll(/ warning: (.*) \(line \d+\)$/gm)].map(([, message]) => message) };
}

const bothForms = /"idempotency_header": null.*"idempotency_header": "Idempotency-Key"/;
const bulk = { method: 'POST', path: '/bulk', items: '', max_items: 50, unlisted: 'success' };
const lookup = { method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}' };
const rules = [{ status: 202, then: 'follow', follow: { get: '/tasks/{/id}', rules: [{ then: 'success' }] } }];
const cases: Array<[kind: string, definition: object, warning?: RegExp, refusedAt?: string]> = [
  ['upstreams', keyless],
  ['upstreams', { base_url }, bothForms, '/idempotency_header'],
  ['upstreams', { base_url, idempotency_header: 'None' }, bothForms, '/idempotency_header'],
  ['upstreams', { base_url, idempotency_header: 'null' }, bothForms, '/idempotency_header'],
  ['upstreams', { ...keyed, idempotency_header: 'FALSE' }, bothForms, '/idempotency_header'],
  ['upstreams', { ...keyed, idempotency_header: 'not-supported' }, bothForms, '/idempotency_header'],
  ['upstreams', { base_url, idempotency_header: false }, bothForms, '/idempotency_header'],
  ['upstreams', { base_url, idempotency_header: 'N/A' }, bothForms, '/idempotency_header'],
  ['upstreams', { ...keyed, idempotency_header: 'Nonce' }],
  ['upstreams', { base_url, idempotency_header: 'Key' }, /write 300.*webhooks, write 86400/, '/key_ttl_s'],
  ['upstreams', { ...keyless, gateway: true }, /"rewrite_urls": true.*"rewrite_urls": false/, '/rewrite_urls'],
  ['upstreams', { ...keyless, gateway: true, rewrite_urls: false }],
  ['upstreams', { ...keyless, on_unknown: 'resend' }, /twice.*"lookups"/],
  ['upstreams', { ...keyless, retry_statuses: [502, 503] }, /twice.*after a 502, /],
  ['upstreams', { ...keyless, retry_statuses: [503, 524] }, /twice.*after a 524, /],
  ['upstreams', { ...keyless, retry_statuses: [409, 503] }],
  ['upstreams', { ...keyless, rules: [{ status: '5xx', then: 'retry' }] }, /rule 0 .* 500 or 502 or 504/],
  ['upstreams', { ...keyless, rules: [{ status: 500, contains: 'locked', then: 'retry' }] }],
  ['upstreams', { ...keyed, retry_statuses: [502], on_unknown: 'resend' }],
  ['upstreams', { ...keyless, headers: { Authorization: 'Bearer $TOKEN' } }, /headers.Authorization.*\$\{NAME\}/],
  ['upstreams', { ...keyless, headers: { Authorization: 'Bearer ' } }, /token is missing/],
  ['upstreams', { ...keyless, credentials: { type: 'bearer', token: '{{token}}' } }, /credentials.token/],
  ['upstreams', { ...keyless, headers: { 'x-password': 'a$BC' } }],
  ['upstreams', { ...keyless, base_url: `${base_url}/?key=\${API_KEY}` }, /plain text/],
  ['upstreams', { ...keyless, packs: [bulk] }, /hold 50 jobs/],
  ['upstreams', { ...keyless, rules, lookups: [lookup] }, /no "rules".*POST \/orders/, '/lookups/0'],
  ['upstreams', { ...keyless, rules, lookups: [{ ...lookup, rules: [{ then: 'success' }] }] }],
  ['rate_limits', { limit: 60, per: 60, queues }],
  ['rate_limits', { limit: 60, queues }, /"per": 60/, '/per'],
  ['rate_limits', { limit: 60, scope: 'process', queues }, /"per": 60/, '/per'],
  ['rate_limits', { limit: 0, queues }, /"per": 60/, '/per'],
  ['rate_limits', { limit: 0, per: 60, queues }],
  ['rate_limits', { limit: null, max_in_flight: 2, queues }],
  ['rate_limits', { limit: 60, algorithm: 'calendar_window', calendar: 'day', queues }],
  ['rate_limits', { limit: 60, per: 60, burst: 5, queues }, /sliding_window.*token_bucket/, '/burst'],
  ['rate_limits', { limit: 60, per: 60, burst: 5, algorithm: 'token_bucket', queues }],
  ['rate_limits', { limit: 60, per: 60, burst: 5, scope: 'process', queues }],
  ['rate_limits', { limit: 60, per: 60, algorithm: 'token_bucket', per_item: true, queues }, /packs of one/],
];

for (const [at, [kind, definition, warning, refusedAt]] of cases.entries()) {
  t.test(
    `${JSON.stringify(definition).slice(0, 140)} is ${refusedAt ? 'refused' : warning ? 'warned of' : 'sound'}`,
    async (t) => {
      const before = service.logLines().length;
      const { status, warnings = [], errors, detail } = await send('PUT', `${kind}/case${at}`, definition);
      const checked = await check(t, { [kind]: { one: definition } });
      if (refusedAt !== undefined) {
        t.strictSame([status, errors?.map(({ pointer }) => pointer)], [422, [refusedAt]]);
        t.match(detail, new RegExp(warning!));
        t.ok(checked.error, 'sluice check refuses it too');
        t.equal((await send('GET', `${kind}/case${at}`)).status, 404);
        return;
      }
      t.equal(status, 201);
      t.equal(warnings.length, warning ? 1 : 0);
      if (warning) t.match(warnings[0], new RegExp(warning));
      const logged = service.logLines().slice(before);
      t.strictSame(
        logged.filter(({ level }) => level === 40).map(({ msg }) => msg),
        warnings,
      );
      t.strictSame(checked, { error: undefined, warnings });
    },
  );
}

t.test('a header that names a secret without braces is refused', async (t) => {
  const refused = await send('PUT', 'upstreams/braces', { ...keyless, headers: { 'x-key': 'key:$API_KEY' } });
  t.match(refused, strictly({ status: 422, errors: [{ pointer: '/headers/x-key', message: /\$\{API_KEY\}/ }] }));
});

t.test('so are such credentials', async (t) => {
  const credentials = { type: 'basic', username: 'me', password: '$API_KEY' };
  const errors = [{ pointer: '/credentials/password', message: /\$\{API_KEY\}/ }];
  t.match(await send('PUT', 'upstreams/braces', { ...keyless, credentials }), strictly({ status: 422, errors }));
  await send('PUT', 'upstreams/braces', keyless);
  t.match(await send('PATCH', 'upstreams/braces', { credentials }), strictly({ status: 422, errors }));
});

t.test('a PUT of an edited GET states no default that had no effect', async (t) => {
  for (const [at, [kind, stored, edit, field, value]] of (
    [
      ['upstreams', keyless, { idempotency_header: 'Key' }, 'key_ttl_s', 86_400],
      ['upstreams', keyless, { gateway: true }, 'rewrite_urls', false],
      ['rate_limits', { limit: null, max_in_flight: 2, queues }, { limit: 100 }, 'per', 1],
    ] as const
  ).entries()) {
    const path = `${kind}/edited${at}`;
    await send('PUT', path, stored);
    const { status: _, ...shown } = await send('GET', path);
    t.equal((await send('PUT', path, shown)).status, 200);
    const { errors } = await send('PUT', path, { ...shown, ...edit });
    t.strictSame(
      errors?.map(({ pointer }) => pointer),
      [`/${field}`],
    );
    await send('PUT', path, { ...shown, ...edit, [field]: value });
    t.equal((await send('GET', path))[field], value);
  }
});

t.test('a worker warns of a secret that is not set, and an account of a secret in its address', async (t) => {
  const upstream = await send('PUT', 'upstreams/shop', {
    ...keyless,
    accounts: 'required',
    headers: { a: '${API_KEY}' },
  });
  t.match(upstream.warnings.join(), /API_KEY is not set/);
  const { status, ...account } = await send('PUT', 'upstreams/shop/accounts/a', {
    base_url: `${base_url}/\${A}`,
  });
  t.match(account.warnings.join(), /plain text/);
  t.equal((await send('PUT', 'upstreams/shop/accounts/a', account)).status, 200, 'the response can be sent back');
});

t.test('a change is refused only for a fault that it introduces', async (t) => {
  const bucket = { limit: 60, per: 60, burst: 5, algorithm: 'token_bucket', queues };
  const changes: Array<[kind: string, stored: object, method: 'PUT' | 'PATCH', body: object, refusedAt?: string]> = [
    ['upstreams', keyed, 'PUT', { base_url }, '/idempotency_header'],
    ['upstreams', keyed, 'PUT', { base_url, idempotency_header: 'Other' }],
    ['upstreams', keyless, 'PATCH', { timeout_ms: 9 }],
    ['upstreams', keyless, 'PATCH', { idempotency_header: 'off' }, '/idempotency_header'],
    ['upstreams', keyless, 'PATCH', { idempotency_header: 'Key' }, '/key_ttl_s'],
    ['upstreams', keyless, 'PUT', { base_url, idempotency_header: 'Key' }, '/key_ttl_s'],
    ['upstreams', keyless, 'PATCH', { idempotency_header: 'Key', key_ttl_s: 86_400 }],
    ['upstreams', keyless, 'PATCH', { gateway: true }, '/rewrite_urls'],
    ['upstreams', { ...keyless, gateway: true, rewrite_urls: true }, 'PUT', { ...keyless, gateway: true }],
    ['rate_limits', { limit: 5, per: 60, queues }, 'PUT', { limit: 6, queues }],
    ['rate_limits', { limit: null, max_in_flight: 2, queues }, 'PATCH', { limit: 60 }, '/per'],
    ['rate_limits', bucket, 'PATCH', { algorithm: 'fixed_window' }, '/burst'],
  ];
  for (const [at, [kind, stored, method, body, refusedAt]] of changes.entries()) {
    t.equal((await send('PUT', `${kind}/kept${at}`, stored)).status, 201);
    const { status, errors } = await send(method, `${kind}/kept${at}`, body);
    t.strictSame([status, errors?.[0].pointer], [refusedAt ? 422 : 200, refusedAt], JSON.stringify([stored, body]));
  }
});

t.test('a stored fault is a warning, and its definition can still be changed', async (t) => {
  await send('PUT', 'upstreams/word', keyless);
  await database.query(
    `update sluice.upstreams set definition = definition || '{"idempotency_header": "off"}' where name = 'word'`,
  );
  t.match(await send('PATCH', 'upstreams/word', { timeout_ms: 9 }), strictly({ status: 200, warnings: [/"off"/] }));
  t.equal((await send('PATCH', 'upstreams/word', { idempotency_header: 'none' })).status, 422);
});

t.test('a PUT that omits them keeps a pause, the lifetime of keys, rewrite_urls and a period', async (t) => {
  await send('PUT', 'upstreams/deployed', { ...keyed, gateway: true, rewrite_urls: true, paused: true });
  const deployed = { base_url, idempotency_header: 'Key', gateway: true };
  t.has(await send('PUT', 'upstreams/deployed', deployed), { paused: true, key_ttl_s: 300, rewrite_urls: true });
  t.has(await send('PUT', 'upstreams/deployed', { ...deployed, paused: false }), { paused: false });
  await send('PUT', 'queues/deployed', { paused: true });
  t.has(await send('PUT', 'queues/deployed', { weight: 2 }), { paused: true, weight: 2 });
  await send('PUT', 'rate_limits/deployed', { limit: 5, per: 60, queues });
  t.has(await send('PUT', 'rate_limits/deployed', { limit: 6, queues }), { limit: 6, per: 60 });
});

t.test('a config file stops the start with all its new faults', async (t) => {
  const upstreams = { filed: { base_url, idempotency_header: 'Key' } };
  const file = { upstreams, rate_limits: { filed: { limit: 5, burst: 2, queues } } };
  const refusal = await applyConfigFile(definitionDependencies(database), file).catch((error) => error);
  t.strictSame(
    refusal.errors.map(({ pointer }) => pointer),
    ['/upstreams/filed/key_ttl_s', '/rate_limits/filed/per', '/rate_limits/filed/burst'],
  );
  t.equal((await send('GET', 'upstreams/filed')).status, 404);
});

t.test('a change that takes an upstream out of a limit says so', async (t) => {
  for (const name of ['first', 'second']) await send('PUT', `upstreams/${name}`, keyless);
  const cover = async (...upstreams: string[]) =>
    (await send('PUT', 'rate_limits/both', { limit: 2, per: 60, upstreams })).warnings?.join();
  t.equal(await cover('first'), undefined);
  t.match(await cover('second'), /removed first from "upstreams"/);
  t.equal(await cover('first', 'second'), undefined);
});

t.test('no preset has an error, also for the gateway', async (t) => {
  for (const preset of listPresets()) {
    const secrets = new Set(preset.secrets);
    for (const { definitions } of [preset, forGateway(preset)]) {
      t.strictSame(checkConfigFile(definitions, { secrets }), [], preset.name);
    }
  }
});

t.test('a PATCH of a rate limit changes only what it names', async (t) => {
  const daily = { limit: 9, algorithm: 'calendar_window', calendar: 'day', timezone: 'Europe/Paris', queues };
  const stored = await send('PUT', 'rate_limits/daily', daily);
  const patched = await send('PATCH', 'rate_limits/daily', { limit: 20 });
  t.strictSame(patched, { ...stored, status: 200, limit: 20, updated_at: patched.updated_at });
  const sliding = await send('PATCH', 'rate_limits/daily', { algorithm: 'sliding_window', per: 60 });
  t.strictSame([sliding.limit, sliding.per, sliding.calendar], [20, 60, undefined]);
  t.equal((await send('PATCH', 'rate_limits/daily', { limit: null })).limit, null);
  t.equal((await send('PATCH', 'rate_limits/none', { limit: 1 })).status, 404);
});

t.test('an unset secret has one warning, however often it is used', async (t) => {
  const headers = { 'x-first': '${TOKEN}'.repeat(50), 'x-second': '${TOKEN}${OTHER}' };
  const warnings = findWarnings('upstreams', { ...keyless, headers }, { readSecret: () => undefined });
  t.strictSame(
    warnings.map(({ pointer }) => pointer),
    ['/headers/x-first', '/headers/x-second'],
  );
});

t.test('only a new base_url has a longest length', async (t) => {
  const long = { base_url: `${base_url}/`.padEnd(8193, 'a') };
  const refused = { status: 422, errors: [{ pointer: '/base_url', message: /at most 8192/ }] };
  t.match(await send('PUT', 'upstreams/long', { ...keyless, ...long }), strictly(refused));
  t.match(
    await send('PUT', 'upstreams/long', { ...keyless, accounts: 'required', base_url: long.base_url.slice(0, -1) }),
    strictly({ status: 201 }),
  );
  t.match(await send('PUT', 'upstreams/long/accounts/a', long), strictly(refused));
  t.strictSame(newAddressIssues(long, long), []);
});

t.test('a stated number of attempts or throttles says how soon jobs give up', async (t) => {
  const cases = [
    [{}, []],
    [{ max_attempts: 5, max_throttles: 100 }, [/5 times, with pauses of up to 7.5 s/, /more than 100 times/]],
    [{ max_attempts: 5, max_throttles: 100, for_s: 0 }, []],
    [{ max_attempts: 25, max_throttles: 8_640, for_s: 3_600 }, []],
  ] as const;
  for (const [retry, expected] of cases) {
    const { warnings = [], ...shown } = await send('PUT', 'upstreams/stated', { ...keyed, retry });
    t.hasStrict(shown.retry, { max_attempts: null, max_throttles: null, ...retry });
    t.match(warnings, strictly([...expected]), JSON.stringify(retry));
    t.strictSame((await check(t, { upstreams: { stated: { ...keyed, retry } } })).warnings, warnings);
  }
});
