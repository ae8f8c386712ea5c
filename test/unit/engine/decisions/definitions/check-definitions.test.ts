import t from 'tap';
import {
  checkConfigFile,
  checkDefinitions,
} from '../../../../../src/engine/decisions/definitions/check-config-file.ts';
import { checkDefinition } from '../../../../../src/engine/decisions/definitions/check-definition.ts';
import { problemDocument } from '../../../../../src/http/problem-details.ts';
import type { Issue } from '../../../../../src/system/errors.ts';
import { containing } from '../../../../support/patterns.ts';

/** How a header refers to an environment variable. */
const ref = (name: string) => `\${${name}}`;
const secrets = new Set(['STRIPE_KEY', 'OTHER_KEY']);
const stripe = { base_url: 'https://api.example.test', idempotency_header: null };
const noNames = { upstreams: new Set<string>(), queues: new Set<string>() };

const codesOf = (issues: readonly Issue[]) => issues.map(({ pointer, code }) => `${pointer ?? ''} ${code}`);
const upstreamCodes = (upstream: unknown, options: object = {}) =>
  codesOf(checkDefinition('upstreams', 'stripe', upstream, noNames, { secrets, ...options }));
const limitCodes = (limit: object) =>
  codesOf(
    checkDefinition(
      'rate_limits',
      'l',
      { limit: 1, per: 1, upstreams: ['stripe'], ...limit },
      { ...noNames, upstreams: new Set(['stripe']) },
      { secrets },
    ),
  );

t.test('all faults come in one go, each with its pointer, code and words', async (t) => {
  const issues = checkConfigFile(
    {
      revision: -1,
      upstream: {},
      upstreams: {
        Stripe: { ...stripe, timeout: 5 },
        mail: { ...stripe, base_url: 'http://10.0.0.1', headers: { authorization: `Bearer ${ref('STRIPE_KEI')}` } },
      },
      rate_limits: {
        none: { limit: 1, per: 1 },
        both: { limit: -1, per: 0, upstreams: ['mail', 'gone'] },
        lost: { limit: 1, per: 1, upstreams: ['mial'], queues: ['defualt', 'default'] },
      },
      queues: { 'a/b': { ordering: 'lifo' } },
    },
    { secrets },
  );
  t.same(codesOf(issues), [
    '/revision invalid',
    '/upstream unknown_field',
    '/upstreams/Stripe invalid_name',
    '/upstreams/Stripe/timeout unknown_field',
    '/upstreams/mail/base_url base_url_private',
    '/upstreams/mail/headers/authorization secret_not_allowed',
    '/rate_limits/none limit_covers_nothing',
    '/rate_limits/both/limit invalid_limit',
    '/rate_limits/both/per invalid_period',
    '/rate_limits/both/upstreams/1 unknown_upstream',
    '/rate_limits/lost/upstreams/0 unknown_upstream',
    '/rate_limits/lost/queues/0 unknown_queue',
    '/queues/a~1b invalid_name',
    '/queues/a~1b/ordering invalid',
  ]);
  const messages = issues.map((issue) => issue.message).join('\n');
  for (const near of ['upstreams', 'timeout_ms', 'STRIPE_KEY', 'mail', 'default']) {
    t.match(messages, containing(`(did you mean "${near}"?)`), near);
  }
});

t.test('what is no object is a fault, not an exception', async (t) => {
  for (const input of [null, undefined, 1, 'x', [], true]) {
    t.same(codesOf(checkDefinitions(input, noNames, { secrets })), [' invalid'], JSON.stringify(input));
    t.not(checkDefinition('queues', 'q', input, noNames, { secrets }).length, 0, JSON.stringify(input));
    t.same(codesOf(checkConfigFile({ queues: input }, { secrets })), ['/queues invalid'], JSON.stringify(input));
  }
});

t.test('names: both sides of the rule', async (t) => {
  const codes = (name: string) => codesOf(checkDefinition('queues', name, {}, noNames, { secrets }));
  for (const name of ['a', '0', 'a.b_c-d', 'x'.repeat(63), 'constructor', 'a..b']) t.same(codes(name), [], name);
  for (const name of ['', 'A', '-a', '.a', '_a', 'a b', 'é', 'a/b', 'x'.repeat(64), '__proto__', 'a\n']) {
    t.same(codes(name), [' invalid_name'], JSON.stringify(name));
  }
});

// taskforcesh/bullmq#2403, OptimalBits/bull#998: a zero or absent period must never mean "no limit".
t.test('periods and limits: both sides of every bound', async (t) => {
  for (const per of [1, 60, 2_678_400]) t.same(limitCodes({ per }), [], String(per));
  for (const per of [0, -1, null, 0.5, 2_678_401, 1e12, '60', true]) {
    t.same(limitCodes({ per }), ['/per invalid_period'], JSON.stringify(per));
  }
  for (const limit of [0, 1, 2_147_483_647, null]) t.same(limitCodes({ limit }), [], String(limit));
  for (const limit of [-1, 1.5, 2_147_483_648, '5', undefined]) {
    t.same(limitCodes({ limit }), ['/limit invalid_limit'], String(limit));
  }
  for (const max_in_flight of [1, null]) t.same(limitCodes({ max_in_flight }), [], String(max_in_flight));
  t.same(limitCodes({ max_in_flight: 0 }), ['/max_in_flight invalid_limit']);
  t.same(limitCodes({ algorithm: 'token_bucket', burst: -1 }), ['/burst invalid_limit']);
});

// node-cron#563 and kin: a time zone must not be accepted and then ignored.
t.test('a field that the algorithm does not have is refused', async (t) => {
  t.same(limitCodes({ timezone: 'Europe/Berlin' }), ['/timezone unknown_field']);
});

t.test('a limit must cover something that exists, here or already stored', async (t) => {
  const known = { upstreams: new Set(['stored']), queues: new Map([['sms', {}]]) };
  const codes = (rate_limits: object) => codesOf(checkDefinitions({ rate_limits }, known, { secrets }));
  t.same(codes({ a: { limit: 1, per: 1, upstreams: ['stored'] }, b: { limit: 1, per: 1, queues: ['sms'] } }), []);
  t.same(codes({ a: { limit: 1, per: 1, upstreams: ['sms'], queues: ['stored'] } }), [
    '/rate_limits/a/upstreams/0 unknown_upstream',
    '/rate_limits/a/queues/0 unknown_queue',
  ]);
  t.same(codes({ a: { limit: 1, per: 1, upstreams: [], queues: [] } }), ['/rate_limits/a limit_covers_nothing']);
});

t.test('secrets: only listed names, and with a reader only those that are set', async (t) => {
  const codes = (value: string, options: object = {}) =>
    upstreamCodes({ ...stripe, headers: { 'x-key': value } }, options);
  t.same(codes(`${ref('STRIPE_KEY')}:${ref('OTHER_KEY')}`), []);
  t.same(codes(ref('PATH')), ['/headers/x-key secret_not_allowed']);
  t.same(codes(ref('PATH') + ref('HOME')).length, 2);
  t.same(codes('a ${ b'), ['/headers/x-key invalid']);
  t.same(codes(ref('not-a-name')), ['/headers/x-key invalid']);
  t.same(codes('$STRIPE_KEY and {braces}'), []);
  const readSecret = (name: string) => (name === 'STRIPE_KEY' ? 'sk' : undefined);
  t.same(codes(ref('STRIPE_KEY'), { readSecret }), []);
  t.same(codes(ref('OTHER_KEY'), { readSecret }), ['/headers/x-key missing_environment_variable']);
  t.same(codes(ref('PATH'), { readSecret }), ['/headers/x-key secret_not_allowed']);
});

t.test('addresses that are not public need allow_private_addresses', async (t) => {
  const hosts = [
    '127.0.0.1',
    'localhost:3000',
    'a.localhost',
    '0x7f.1',
    '2130706433',
    '[::1]',
    '[::ffff:8.8.8.8]',
    '10.1.2.3',
  ];
  hosts.push('192.168.1.1', '169.254.169.254', '100.64.0.1', 'LOCALHOST.', '[fe80::1]');
  for (const host of hosts) {
    t.same(upstreamCodes({ ...stripe, base_url: `http://${host}` }), ['/base_url base_url_private'], host);
    t.same(upstreamCodes({ ...stripe, base_url: `http://${host}`, allow_private_addresses: true }), [], host);
  }
  for (const host of [
    '8.8.8.8',
    '[2606:4700::1111]',
    'api.example.test',
    'localhost.example.test',
    '10.0.0.1.example.test',
  ]) {
    t.same(upstreamCodes({ ...stripe, base_url: `http://${host}` }), [], host);
  }
});

t.test('base_url: what could not be kept or called is refused', async (t) => {
  const bad = [
    'ftp://a.test',
    'a.test',
    '',
    'https://u:p@a.test',
    'https://u@a.test',
    'https://a.test/#x',
    'https://a.test/\u0000',
    'https://a.test/\ud800',
  ];
  for (const base_url of bad)
    t.same(upstreamCodes({ ...stripe, base_url }), ['/base_url invalid'], JSON.stringify(base_url));
  for (const base_url of [
    'http://a.test',
    'https://a.test:8443/v1/',
    'https://a.test/v1?tenant=1',
    'https://bücher.test',
  ]) {
    t.same(upstreamCodes({ ...stripe, base_url }), [], base_url);
  }
  t.same(upstreamCodes({ idempotency_header: null }), ['/base_url required']);
});

// nodejs/undici#5059 and CVE-2023-23936: a header that would split or reframe the request is refused when it is defined.
t.test('headers of an upstream cannot steer the connection or the service', async (t) => {
  const codes = (headers: object) => upstreamCodes({ ...stripe, idempotency_header: 'Idempotency-Key', headers });
  t.same(codes({ 'X-Api-Key': 'v', accept: 'text/plain; q=0.5' }), []);
  for (const name of [
    'Host',
    'content-length',
    'Transfer-Encoding',
    'connection',
    'Sluice-Job-Id',
    'idempotency-key',
  ]) {
    t.same(codes({ [name]: 'v' }), [`/headers/${name} invalid`], name);
  }
  for (const value of ['a\r\nb: c', 'a\nb', 'é', '\u0000', '\ud800', '😀']) {
    t.same(codes({ 'x-a': value }), ['/headers/x-a invalid'], JSON.stringify(value));
  }
  t.same(codes({ 'bad name': 'v' }), ['/headers/bad name invalid']);
  t.same(codes({ 'X-A': '1', 'x-a': '2' }), ['/headers/x-a invalid']);
  t.same(upstreamCodes({ ...stripe, idempotency_header: null, headers: { 'idempotency-key': 'fixed' } }), []);
  for (const idempotency_header of ['Host', 'Sluice-Attempt', '', 'a b']) {
    t.same(upstreamCodes({ ...stripe, idempotency_header }), ['/idempotency_header invalid'], idempotency_header);
  }
});

t.test('reconcile can only be null', async (t) => {
  t.same(upstreamCodes({ ...stripe, reconcile: null }), []);
  for (const reconcile of [{ path: '/{key}' }, {}, false])
    t.same(upstreamCodes({ ...stripe, reconcile }), ['/reconcile invalid']);
});

t.test('one wrong field does not hide what is wrong with the others', async (t) => {
  const headers = { host: 'x', 'x-a': ref('PATH') };
  t.same(upstreamCodes({ ...stripe, base_url: 'http://127.0.0.1', timeout_ms: 0, extra: 1, headers }), [
    '/timeout_ms invalid',
    '/extra unknown_field',
    '/base_url base_url_private',
    '/headers/host invalid',
    '/headers/x-a secret_not_allowed',
  ]);
  t.same(
    upstreamCodes({
      ...stripe,
      headers: { 'bad name': 'x' },
      allow_private_addresses: 'yes',
      base_url: 'http://127.0.0.1',
    }),
    ['/headers/bad name invalid', '/allow_private_addresses invalid', '/base_url base_url_private'],
  );
  t.same(limitCodes({ per: 0, upstreams: 'stripe' }), ['/per invalid_period', '/upstreams invalid']);
  t.same(limitCodes({ per: 0, upstreams: [] }), ['/per invalid_period', ' limit_covers_nothing']);
});

t.test('a message never repeats the value of a header', async (t) => {
  const issues = checkDefinition(
    'upstreams',
    's',
    { ...stripe, headers: { 'x-a': 'tópsecret-value', host: 'tópsecret-value', 'x-b': 17 } },
    noNames,
    { secrets },
  );
  t.not(issues.length, 0);
  t.notMatch(JSON.stringify(issues), 'psecret');
});

t.test('a limit with the scope process cannot estimate or correct costs', async (t) => {
  const costs = { cost_from: { add: ['/max'] }, settle_from: ['/used'] };
  t.same(limitCodes(costs), []);
  t.same(limitCodes({ ...costs, scope: 'process' }), ['/cost_from invalid', '/settle_from invalid']);
  t.same(limitCodes({ counts_throttles: false, scope: 'process' }), ['/counts_throttles invalid']);
});

t.test('rules and pointers cannot have characters that PostgreSQL refuses', async (t) => {
  for (const [text, issues] of [
    ['/\ud800', 1],
    ['/\0', 1],
    ['/😀', 0],
  ] as const) {
    for (const rule of [
      { body: { [text]: 1 } },
      { body: { '/a': text } },
      { header: { [text]: 'a' } },
      { retry_after: text },
    ]) {
      t.equal(upstreamCodes({ ...stripe, rules: [{ ...rule, then: 'retry' }] }).length, issues);
    }
    t.equal(limitCodes({ cost_from: { add: [text] } }).length, issues);
  }
});

t.test('a refusal is short, however many or long the wrong names are', async (t) => {
  const names = Array.from({ length: 5_000 }, (_, n) => `n${n}`);
  const long = 'a'.repeat(100_000);
  const crowded = { ...stripe, headers: { a: names.slice(0, 500).map(ref).join('') } };
  for (const [kind, definition] of [
    ['upstreams', crowded],
    ['upstreams', { ...stripe, headers: Object.fromEntries(names.map((name) => [name, ref(name)])) }],
    ['upstreams', { ...stripe, headers: { [long]: ref(long) } }],
    ['rate_limits', { limit: 1, per: 1, upstreams: names }],
  ] as const) {
    const issues = checkDefinition(kind, 'stripe', definition, noNames, { secrets });
    const { length } = JSON.stringify(problemDocument('invalid_definition', issues[0]!.message, 'id', issues));
    t.ok(length < 20_000, `${length} characters`);
  }
  t.equal(upstreamCodes(crowded).length, 5);
});
