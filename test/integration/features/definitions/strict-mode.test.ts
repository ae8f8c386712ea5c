/** The response, the log and `sluice check` give the same warnings, and strict mode refuses the faults that a change introduces. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { checkCommand } from '../../../../src/cli/check.ts';
import { applyConfigFile } from '../../../../src/features/config-file/apply-config-file.ts';
import { listPresets } from '../../../../src/features/definitions/presets.ts';
import { strictIssuesOfFile } from '../../../../src/features/definitions/strict-mode.ts';
import { findWarnings, newAddressIssues } from '../../../../src/features/definitions/warnings.ts';
import { createTestApp } from '../../../support/app.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { definitionDependencies } from '../../../support/definitions.ts';
import { strictly } from '../../../support/patterns.ts';
import { printedBy } from '../../../support/printed.ts';
import { thisFile } from '../../../support/this-file.ts';

const { database } = await createTestDatabase(thisFile);
const apps = {
  usual: await createTestApp(thisFile, database, { readSecret: () => undefined }),
  strict: await createTestApp(thisFile, database, { strict: true }),
};
const base_url = 'https://api.example.test';
const keyless = { base_url, idempotency_header: null };
const queues = ['default'];

async function send(mode: keyof typeof apps, method: 'GET' | 'PUT' | 'PATCH', path: string, payload?: object) {
  const response = await apps[mode].app.inject({ method, url: `/admin/${path.replace('_', '-')}`, payload });
  return { status: response.statusCode, ...response.json() };
}

async function check(t: Test, file: object, ...options: string[]) {
  const path = join(t.testdir({ 'sluice.json': JSON.stringify(file, null, 1) }), 'sluice.json');
  let error: Error | undefined;
  const printed = await printedBy(t, () =>
    checkCommand()
      .parseAsync([path, '--skip-secrets', ...options], { from: 'user' })
      .catch((thrown: Error) => {
        error = thrown;
      }),
  );
  return { error, warnings: [...printed.matchAll(/ warning: (.*) \(line \d+\)$/gm)].map(([, message]) => message) };
}

const bothForms = /"idempotency_header": null.*"idempotency_header": "Idempotency-Key"/;
const bulk = { method: 'POST', path: '/bulk', items: '', max_items: 50, unlisted: 'success' };
const lookup = { method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}' };
const ofPut = { ...lookup, method: 'PUT' };
const rules = [{ status: 202, then: 'follow', follow: { get: '/tasks/{/id}', rules: [{ then: 'success' }] } }];
const cases: Array<[kind: string, definition: object, warning?: RegExp, refusedAt?: string]> = [
  ['upstreams', keyless],
  ['upstreams', { base_url }, bothForms, '/idempotency_header'],
  ['upstreams', { base_url, idempotency_header: 'None' }, bothForms, '/idempotency_header'],
  ['upstreams', { ...keyless, on_unknown: 'resend' }, /twice.*"lookups"/],
  ['upstreams', { ...keyless, reconcile: { path: '/orders/{key}' } }, /every call.*"lookups"/],
  ['upstreams', { ...keyless, retry_statuses: [502, 503] }, /twice.*after a 502, /],
  ['upstreams', { ...keyless, retry_statuses: [503, 524] }, /twice.*after a 524, /],
  ['upstreams', { ...keyless, retry_statuses: [409, 503] }],
  ['upstreams', { ...keyless, rules: [{ status: '5xx', then: 'retry' }] }, /rule 0 .* 500 or 502 or 504/],
  ['upstreams', { ...keyless, rules: [{ status: 500, contains: 'locked', then: 'retry' }] }],
  ['upstreams', { base_url, idempotency_header: 'Key', retry_statuses: [502], on_unknown: 'resend' }],
  ['upstreams', { ...keyless, headers: { Authorization: 'Bearer $TOKEN' } }, /headers.Authorization.*\$\{NAME\}/],
  ['upstreams', { ...keyless, headers: { Authorization: 'Bearer ' } }, /token is missing/],
  ['upstreams', { ...keyless, credentials: { type: 'bearer', token: '{{token}}' } }, /credentials.token/],
  ['upstreams', { ...keyless, headers: { 'x-password': 'a$BC' } }],
  ['upstreams', { ...keyless, base_url: `${base_url}/?key=\${API_KEY}` }, /plain text/],
  ['upstreams', { ...keyless, packs: [bulk] }, /hold 50 jobs/],
  ['upstreams', { ...keyless, rules, lookups: [lookup] }, /no "rules".*POST \/orders/, '/lookups/0'],
  ['upstreams', { ...keyless, rules, lookups: [{ ...lookup, rules: [{ then: 'success' }] }] }],
  ['upstreams', { ...keyless, lookups: [lookup, ofPut] }, /PUT \/orders.*"on_unknown": "hold"/],
  ['upstreams', { base_url, idempotency_header: 'Key', lookups: [ofPut] }, /"on_unknown": "hold"/],
  ['upstreams', { ...keyless, lookups: [ofPut], on_unknown: 'hold' }],
  [
    'upstreams',
    { ...keyless, lookups: [{ ...ofPut, path: '/bulk' }], packs: [{ ...bulk, method: 'PUT', max_items: 1 }] },
  ],
  ['rate_limits', { limit: 60, per: 60, queues }],
  ['rate_limits', { limit: 60, queues }, /"per": 60/, '/per'],
  ['rate_limits', { limit: 60, scope: 'process', queues }, /"per": 60/, '/per'],
  ['rate_limits', { limit: 0, queues }],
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
      const before = apps.usual.logLines().length;
      const { status, warnings = [] } = await send('usual', 'PUT', `${kind}/usual${at}`, definition);
      t.equal(status, 201);
      t.equal(warnings.length, warning ? 1 : 0);
      if (warning) t.match(warnings[0], new RegExp(warning));
      const logged = apps.usual.logLines().slice(before);
      t.strictSame(
        logged.filter(({ level }) => level === 40).map(({ msg }) => msg),
        warnings,
      );
      const file = { [kind]: { one: definition } };
      t.strictSame(await check(t, file), { error: undefined, warnings });

      const strict = await send('strict', 'PUT', `${kind}/strict${at}`, definition);
      t.strictSame([strict.status, strict.errors?.[0].pointer], [refusedAt ? 422 : 201, refusedAt]);
      t.equal((await check(t, file, '--strict')).error === undefined, refusedAt === undefined);
      if (refusedAt === undefined) return;
      t.match(strict.detail, new RegExp(warning!));
      t.equal((await send('strict', 'GET', `${kind}/strict${at}`)).status, 404);
    },
  );
}

t.test('a worker warns of a secret that is not set, and an account of a secret in its address', async (t) => {
  const upstream = await send('usual', 'PUT', 'upstreams/shop', { ...keyless, headers: { a: '${API_KEY}' } });
  t.match(upstream.warnings.join(), /API_KEY is not set/);
  const { status, ...account } = await send('usual', 'PUT', 'upstreams/shop/accounts/a', {
    base_url: `${base_url}/\${A}`,
  });
  t.match(account.warnings.join(), /plain text/);
  t.equal(
    (await send('usual', 'PUT', 'upstreams/shop/accounts/a', account)).status,
    200,
    'the response can be sent back',
  );
});

t.test('strict mode keeps a stored value, and refuses a change to a fault', async (t) => {
  const burst = { limit: 60, per: 60, burst: 5, queues };
  const changes: Array<[kind: string, stored: object, method: 'PUT' | 'PATCH', body: object, status: number]> = [
    ['upstreams', { base_url }, 'PUT', { base_url, timeout_ms: 9 }, 200],
    ['upstreams', keyless, 'PUT', { base_url }, 422],
    ['upstreams', keyless, 'PATCH', { timeout_ms: 9 }, 200],
    ['upstreams', keyless, 'PATCH', { idempotency_header: 'off' }, 422],
    ['upstreams', { base_url, idempotency_header: 'off' }, 'PATCH', { timeout_ms: 9 }, 200],
    ['upstreams', { base_url, idempotency_header: 'off' }, 'PATCH', { idempotency_header: 'none' }, 422],
    ['rate_limits', { limit: 5, per: 60, queues }, 'PUT', { limit: 6, queues }, 200],
    ['rate_limits', burst, 'PATCH', { limit: 20 }, 200],
    ['rate_limits', burst, 'PATCH', { burst: 6 }, 422],
    ['rate_limits', { ...burst, algorithm: 'token_bucket' }, 'PATCH', { algorithm: 'fixed_window' }, 422],
  ];
  for (const [at, [kind, stored, method, body, status]] of changes.entries()) {
    await send('usual', 'PUT', `${kind}/kept${at}`, stored);
    t.equal((await send('strict', method, `${kind}/kept${at}`, body)).status, status, JSON.stringify([stored, body]));
  }
});

t.test('a config file stops a strict start with all its new faults, but not with stored ones', async (t) => {
  const deps = definitionDependencies(database);
  const file = { upstreams: { filed: { base_url } }, rate_limits: { filed: { limit: 5, burst: 2, queues } } };
  const refusal = await applyConfigFile({ ...deps, strict: true }, file).catch((error) => error);
  t.strictSame(
    refusal.errors.map(({ pointer }) => pointer),
    ['/upstreams/filed/idempotency_header', '/rate_limits/filed/per', '/rate_limits/filed/burst'],
  );
  t.equal((await send('usual', 'GET', 'upstreams/filed')).status, 404);
  await applyConfigFile(deps, file);
  file.rate_limits.filed.limit = 6;
  t.strictSame((await applyConfigFile({ ...deps, strict: true }, file)).overwritten, ['/rate_limits/filed']);
});

t.test('a change that takes an upstream out of a limit says so', async (t) => {
  for (const name of ['first', 'second']) await send('usual', 'PUT', `upstreams/${name}`, keyless);
  const cover = async (...upstreams: string[]) =>
    (await send('strict', 'PUT', 'rate_limits/both', { limit: 2, per: 60, upstreams })).warnings?.join();
  t.equal(await cover('first'), undefined);
  t.match(await cover('second'), /removed first from "upstreams"/);
  t.equal(await cover('first', 'second'), undefined);
});

t.test('strict mode accepts every preset', async (t) => {
  t.strictSame(
    listPresets().flatMap(({ definitions }) => strictIssuesOfFile(definitions)),
    [],
  );
});

t.test('a PATCH of a rate limit changes only what it names', async (t) => {
  const daily = { limit: 9, algorithm: 'calendar_window', calendar: 'day', timezone: 'Europe/Paris', queues };
  const stored = await send('strict', 'PUT', 'rate_limits/daily', daily);
  const patched = await send('strict', 'PATCH', 'rate_limits/daily', { limit: 20 });
  t.strictSame(patched, { ...stored, status: 200, limit: 20, updated_at: patched.updated_at });
  const sliding = await send('strict', 'PATCH', 'rate_limits/daily', { algorithm: 'sliding_window', per: 60 });
  t.strictSame([sliding.limit, sliding.per, sliding.calendar], [20, 60, undefined]);
  t.equal((await send('strict', 'PATCH', 'rate_limits/daily', { limit: null })).limit, null);
  t.equal((await send('strict', 'PATCH', 'rate_limits/none', { limit: 1 })).status, 404);
});

t.test('a patch that gives a limit its first size warns of the missing period', async (t) => {
  for (const mode of ['usual', 'strict'] as const) {
    const path = `rate_limits/slots-${mode}`;
    await send(mode, 'PUT', path, { limit: 0, max_in_flight: 2, queues });
    t.match(await send(mode, 'PATCH', path, { limit: 60 }), strictly({ status: 200, per: 1, warnings: [/no "per"/] }));
    t.notOk((await send(mode, 'PATCH', path, { limit: 70 })).warnings?.length);
  }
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
  t.match(await send('usual', 'PUT', 'upstreams/long', long), strictly(refused));
  t.match(
    await send('usual', 'PUT', 'upstreams/long', { base_url: long.base_url.slice(0, -1) }),
    strictly({ status: 201 }),
  );
  t.match(await send('usual', 'PUT', 'upstreams/long/accounts/a', long), strictly(refused));
  t.strictSame(newAddressIssues(long, long), []);
});
