import t from 'tap';
import { checkDefinition } from '../../../../../src/engine/decisions/definitions/check-definition.ts';
import { decideLookup } from '../../../../../src/engine/decisions/outcome/lookups/decide-lookup.ts';
import { findRuling } from '../../../../../src/engine/decisions/outcome/rules.ts';
import { decideSettlement } from '../../../../../src/engine/decisions/outcome/settle.ts';
import { rulesSchema } from '../../../../../src/engine/model/definitions/rule.ts';
import { definitionsOf } from '../../../../support/api-presets.ts';
import { claimedJob, upstream } from '../../../../support/claimed-job.ts';
import { strictly } from '../../../../support/patterns.ts';

const context = { random01: 0.5, nowWallMs: 0 };

const answer = (status: number, body: unknown = '', headers: Record<string, string | string[]> = {}) => ({
  status,
  headers,
  excerpt: typeof body === 'string' ? body : JSON.stringify(body),
  truncated: false,
  sha256: '',
  body: Buffer.from(typeof body === 'string' ? body : JSON.stringify(body)),
  complete: true,
});

const settle = (rules: object[], given: ReturnType<typeof answer>, definition: object = {}) =>
  decideSettlement(
    claimedJob(),
    upstream({ ...definition, rules }),
    { kind: 'answered', answer: given, sentAfterMs: 1 },
    context,
  );

t.test('a rule matches if all its conditions do', async (t) => {
  const given = answer(
    403,
    { error: { code: 'quota/day', number: 17, fatal: false, none: null }, list: [{ id: 'a' }] },
    {
      'x-reason': ['other', 'limit-minute'],
    },
  );
  const matches = (conditions: object) =>
    findRuling(rulesSchema.parse([{ ...conditions, then: 'fail' }]), given) !== null;
  const yes = [
    {},
    { status: 403 },
    { status: [429, 403] },
    { status: '4xx' },
    { status: [500, '4xx'] },
    { header: { 'X-Reason': 'limit*' } },
    { body: { '/error/code': 'quota/day' } },
    { body: { '/error/code': 'quota*' } },
    { body: { '/error/code': '*' } },
    { body: { '/error/number': 17 } },
    { body: { '/error/number': '17' } },
    { body: { '/error/fatal': false, '/error/none': null } },
    { body: { '/list/0/id': 'a' } },
  ];
  for (const conditions of yes) t.ok(matches(conditions), JSON.stringify(conditions));
  const no = [
    { status: 404 },
    { status: '5xx' },
    { status: 403, header: { 'x-reason': 'limit' } },
    { header: { 'x-other': '*' } },
    { body: { '/error/code': 'quota' } },
    { body: { '/error': '*' } },
    { body: { '/error/absent': null } },
    { body: { '/list/1/id': 'a' } },
    { body: { '/error/code': 'quota*', '/error/number': 18 } },
  ];
  for (const conditions of no) t.notOk(matches(conditions), JSON.stringify(conditions));
});

t.test('the first rule that matches decides, before the usual meaning of the status', async (t) => {
  const rules = [
    { status: 409, then: 'success' },
    { status: 200, body: { '/ok': false }, then: 'fail' },
    { status: 200, body: { '/ok': false }, then: 'stop' },
  ];
  t.match(
    settle(rules, answer(409)),
    strictly({ rule: 0, next: { kind: 'done', state: 'succeeded' }, outcome: 'success' }),
  );
  t.match(
    settle(rules, answer(200, { ok: false })),
    strictly({ rule: 1, next: { state: 'failed' }, outcome: 'rejected' }),
  );
  t.match(settle(rules, answer(200, { ok: true })), strictly({ rule: null, next: { state: 'succeeded' } }));
  t.match(settle(rules, answer(404)), strictly({ rule: null, next: { state: 'failed' } }));
});

t.test('each meaning has the same effect as the status that usually has it', async (t) => {
  const same = (then: string, usual: number) => {
    const { rule, ...settlement } = settle([{ then }], answer(299, '{}'));
    const { rule: none, serverError: _, ...expected } = settle([], answer(usual, '{}'));
    t.match([rule, none], strictly([0, null]));
    t.same(settlement, expected, then);
  };
  same('success', 200);
  same('fail', 422);
  same('retry', 500);
  same('throttle', 429);
  const stopBy = (more: object) => settle([{ status: 401, then: 'stop', ...more }], answer(401, '{}')).next;
  t.strictSame(stopBy({ probe_s: 60 }), settle([], answer(401, '{}')).next);
  t.strictSame(stopBy({}), { kind: 'stopped' }, 'but without probe_s, a stop waits for a person');
});

t.test('retry_after: seconds or a pointer; a longer Retry-After header goes before it', async (t) => {
  const waitMs = (retry_after: unknown, body: unknown, headers = {}) =>
    settle([{ then: 'throttle', retry_after }], answer(200, body, headers)).throttle?.delayMs;
  t.equal(waitMs(30, ''), 30_000);
  t.equal(waitMs(0.5, ''), 500);
  t.equal(waitMs('/wait', { wait: 64.57 }), 64_570, 'seconds, not milliseconds (Javacord/Javacord#783)');
  t.equal(waitMs('/wait', { wait: '12' }), 12_000);
  for (const wait of [-1, 'soon', null, {}, undefined]) t.equal(waitMs('/wait', { wait }), null, String(wait));
  t.equal(waitMs(30, '', { 'retry-after': '60' }), 60_000);
  t.equal(waitMs(30, '', { 'retry-after': '5' }), 30_000);
  const retried = settle([{ then: 'retry', retry_after: 7 }], answer(400));
  t.has(retried.next, { kind: 'scheduled', delayMs: 7_000, reason: null });
});

t.test('a body that broke off is no success, whatever a rule says of its status', async (t) => {
  const broken = { kind: 'answered', answer: answer(200), sentAfterMs: 1, bodyTimedOut: true } as const;
  const settlement = decideSettlement(claimedJob(), upstream({ rules: [{ then: 'success' }] }), broken, context);
  t.match(settlement, strictly({ outcome: 'timeout', outcomeUnknown: true }));
});

t.test('a throttle in a 200 does not tell that a call was applied', async (t) => {
  const asked = upstream({
    lookups: [{ method: 'POST', path: '/charges', key: '/ref', get: '/charges/{key}' }],
    rules: [
      { body: { '/throttled': true }, then: 'throttle' },
      { body: { '/stopped': true }, then: 'stop' },
      { body: { '/failed': true }, then: 'fail' },
    ],
  });
  const ask = (body: object) =>
    decideLookup(
      claimedJob({ path: '/charges', body: '{"ref":"a"}', outcomeUnknown: true }),
      asked,
      { kind: 'answered', answer: answer(200, { ref: 'a', ...body }), sentAfterMs: 1 },
      context,
    );
  t.match(ask({}), strictly({ verdict: 'applied' }));
  t.match(
    ask({ throttled: true }),
    strictly({
      verdict: 'throttled',
      next: { kind: 'scheduled' },
    }),
  );
  t.match(ask({ stopped: true }), strictly({ verdict: 'unclear', reception: 'refused' }));
  t.match(ask({ failed: true }), strictly({ verdict: 'unclear', next: { kind: 'scheduled' } }));
});

t.test('each fault in a rule has its pointer', async (t) => {
  const none = { upstreams: new Set<string>(), queues: new Set<string>() };
  const faults = (rules: unknown) =>
    checkDefinition('upstreams', 'u', { base_url: 'https://api.example.test', idempotency_header: null, rules }, none, {
      secrets: new Set(),
    }).map(({ pointer, code }) => `${pointer} ${code}`);
  t.same(faults([{ then: 'stop' }, { status: [403, '5xx'], header: {}, body: { '/a': 'x' }, then: 'retry' }]), []);
  t.same(faults([{ status: 429 }]), ['/rules/0/then required']);
  t.same(
    faults([
      { then: 'ignore', status: 42, body: { 'error/code': 'x' }, header: { a: 1 }, retry_after: -1 },
      { then: 'fail', statuses: 1 },
    ]).sort(),
    [
      '/rules/0/body/error~1code invalid',
      '/rules/0/header/a invalid',
      '/rules/0/retry_after invalid',
      '/rules/0/status invalid',
      '/rules/0/then invalid',
      '/rules/1/statuses unknown_field',
    ],
  );
  t.same(faults(Array(51).fill({ then: 'fail' })), ['/rules invalid']);
});

t.test('a segment * in a pointer matches any member or index', async (t) => {
  const rules = [{ body: { '/data/*/userErrors/*/message': '*' }, then: 'fail' }];
  const outcome = (data: unknown) => settle(rules, answer(200, { data })).outcome;
  t.equal(outcome({ productUpdate: { userErrors: [{ message: 'Title is blank' }] } }), 'rejected');
  t.equal(outcome({ a: null, b: { userErrors: [] }, c: { userErrors: [{}, { message: 'No' }] } }), 'rejected');
  t.equal(outcome({ productUpdate: { userErrors: [] } }), 'success');
  t.equal(outcome({ productUpdate: { deeper: { userErrors: [{ message: 'No' }] } } }), 'success');
  t.equal(outcome('text'), 'success');
});

t.test('retry_after finds its wait behind a segment *', async (t) => {
  const rules = [{ status: 429, then: 'throttle', retry_after: '/details/*/wait' }];
  t.equal(settle(rules, answer(429, { details: [{}, { wait: 7 }] })).retryAfterMs, 7_000);
});

t.test('retry_after reads a text with a unit', async (t) => {
  const rules = [{ status: 429, then: 'throttle', retry_after: '/retryDelay' }];
  const waitOf = (retryDelay: string) => settle(rules, answer(429, { retryDelay })).retryAfterMs;
  t.same(['5s', '1m30s', '250ms', '1.1s', '0.5m', '2 seconds', '7'].map(waitOf), [5e3, 9e4, 250, 1_100, 3e4, 2e3, 7e3]);
  t.same(['s', '-5s', '5 sheep', '5s!', ''].map(waitOf), [null, null, null, null, null]);
});

t.test('a valid retry-after-ms takes precedence over Retry-After', async (t) => {
  const waitOf = (status: number, headers: Record<string, string | string[]>) =>
    settle([], answer(status, '', headers)).throttle?.delayMs;
  t.equal(waitOf(429, { 'retry-after-ms': '5000' }), 5_000);
  t.equal(waitOf(503, { 'retry-after-ms': '1500.2', 'retry-after': '60' }), 1_501);
  t.equal(waitOf(429, { 'retry-after-ms': ['20', '30'] }), 30);
  t.equal(waitOf(429, { 'retry-after-ms': '0', 'retry-after': '30' }), 30_000, 'unless it is 0');
  t.equal(waitOf(503, { 'retry-after-ms': '0.0', 'retry-after': '30' }), 30_000);
  t.equal(waitOf(429, { 'retry-after-ms': 'soon', 'retry-after': '2' }), 2_000);
  t.equal(waitOf(429, { 'retry-after-ms': '9'.repeat(400) }), upstream({}).retry.retry_after_cap_s * 1000);
  t.equal(waitOf(429, { 'retry-after': '5s' }), null, 'the header itself has no unit');
});

/** The result of `{ empty: true }` and of `{ empty: false }`. */
const emptyAndNot = (pointer: string, body: unknown) =>
  [true, false].map(
    (empty) => settle([{ body: { [pointer]: { empty } }, then: 'fail' }], answer(200, body)).rule === 0,
  );

t.test('a value is empty if it is missing, null, or a text, list or object without content', async (t) => {
  for (const a of [undefined, null, '', [], {}]) t.same(emptyAndNot('/a', { a }), [true, false], JSON.stringify(a));
  for (const a of [0, false, ' ', [null], { b: null }])
    t.same(emptyAndNot('/a', { a }), [false, true], JSON.stringify(a));
  t.same(emptyAndNot('/a/b', { a: 'text' }), [true, false]);
});

t.test('the pointer "" is the whole body, and a body that is not complete JSON is neither empty nor not', async (t) => {
  for (const body of ['[]', ' { }\n', 'null']) t.same(emptyAndNot('', body), [true, false], body);
  t.same(emptyAndNot('', '[1]'), [false, true]);
  for (const body of ['', '[', '{"a":[1', '<html>']) {
    t.same([...emptyAndNot('', body), ...emptyAndNot('/a', body)], [false, false, false, false], body);
  }
});

t.test(
  'empty behind a segment * holds if it holds for any member; without members, the value is missing',
  async (t) => {
    const of = (results: unknown) => emptyAndNot('/results/*/id', { results });
    t.same(of([{ id: 1 }, { id: 2 }]), [false, true]);
    t.same(of([{ id: 1 }, {}]), [true, true]);
    t.same(of([{ id: null }, 'text']), [true, false]);
    for (const none of [[], {}, null, undefined]) t.same(of(none), [true, false], JSON.stringify(none));
  },
);

t.test('retry_after_ms counts milliseconds, unless the text has a unit', async (t) => {
  const rules = [{ status: 429, then: 'throttle', retry_after_ms: '/retry_after_ms' }];
  const waitOf = (retry_after_ms: unknown) => settle(rules, answer(429, { retry_after_ms })).retryAfterMs;
  t.same([4_800, '4800', 4_800.2, '0.5', 1e-7, '5s', '250ms'].map(waitOf), [4_800, 4_800, 4_801, 1, 1, 5_000, 250]);
  t.same([-1, 'soon', '', null, [], undefined].map(waitOf), Array(6).fill(null));
  t.equal(waitOf(1e30), upstream({}).retry.retry_after_cap_s * 1000);
  t.equal(settle([{ then: 'throttle', retry_after_ms: 1_500 }], answer(200)).throttle?.delayMs, 1_500);
  t.equal(settle(rules, answer(429, { retry_after_ms: 10 }, { 'retry-after': '2' })).retryAfterMs, 2_000);
});

t.test('in a rule with both waits, retry_after applies if retry_after_ms finds none', async (t) => {
  const rules = [{ then: 'throttle', retry_after: 30, retry_after_ms: '/ms' }];
  const waitOf = (ms: unknown) => settle(rules, answer(429, { ms })).retryAfterMs;
  t.same([200, 'soon', undefined].map(waitOf), [200, 30_000, 30_000]);
});

t.test('under the preset for Meta, a stop by a 401 still ends by itself', async (t) => {
  const rules = definitionsOf('meta').upstreams.meta!.rules as object[];
  for (const code of [102, 190])
    t.strictSame(settle(rules, answer(401, { error: { code } })).next, { kind: 'stopped', probeSeconds: 60 });
});

t.test('only a stop may have probe_s', async (t) => {
  const { error } = rulesSchema.safeParse(['stop', 'retry'].map((then) => ({ status: 402, then, probe_s: 60 })));
  t.strictSame(
    error?.issues.map(({ path }) => path),
    [[1, 'probe_s']],
  );
});
