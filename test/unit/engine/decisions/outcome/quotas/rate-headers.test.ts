/** What the rate-limit headers of real APIs say, and what is ignored. */
import t from 'tap';
import { readQuota } from '../../../../../../src/engine/decisions/outcome/quotas/rate-headers.ts';
import type { RateHeaderForm } from '../../../../../../src/engine/model/definitions/definitions.ts';

const nowMs = Date.parse('2026-12-01T10:00:30Z');
const date = 'Tue, 01 Dec 2026 10:00:00 GMT';

/** Calls left, calls of a full quota, and seconds until the reset. */
function read(form: RateHeaderForm, headers: Record<string, string | string[]>, cost = 100): number[] | null {
  const quota = readQuota(form, headers, { nowMs, capMs: 86_400_000, cost });
  return quota === null ? null : [quota.calls, quota.size ?? -1, quota.resetMs / 1000];
}

t.test('each form is read', (t) => {
  const ietf = { 'ratelimit-policy': '"minute";q=100;w=60, "day";q=5000;w=86400' };
  t.same(read('ietf', { ratelimit: '"default";r=0;t=3' }), [0, -1, 3]);
  t.same(read('ietf', { ...ietf, ratelimit: '"day"; r=49; t=9000, "minute";r=50;t=7' }), [49, 5000, 9000]);
  t.same(read('ietf', { ...ietf, ratelimit: '"minute";r=50' }), [50, 100, 60], 'the length of the window is known');
  t.same(read('ietf', { 'ratelimit-remaining': '5', 'ratelimit-reset': '4', 'ratelimit-limit': '9' }), [5, 9, 4]);
  t.same(read('delta', { 'x-ratelimit-remaining': '7', 'x-ratelimit-reset': '1.5' }), [7, -1, 1.5]);
  const at = String(Date.parse('2026-12-01T10:00:20Z') / 1000);
  t.same(
    read('epoch', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': at, date }),
    [0, -1, 20],
    'by its own clock',
  );
  t.same(read('epoch', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': `${at}000`, date }), [0, -1, 20]);
  const openai = { 'x-ratelimit-remaining-requests': '59', 'x-ratelimit-reset-requests': '1s' };
  t.same(read('openai', openai), [59, -1, 1]);
  const tokens = { 'x-ratelimit-remaining-tokens': '1490', 'x-ratelimit-limit-tokens': '150000' };
  t.same(read('openai', { ...openai, ...tokens, 'x-ratelimit-reset-tokens': '6m0s' }), [14, 1500, 360]);
  t.same(read('openai', { ...openai, 'x-ratelimit-reset-requests': '20ms' }), [59, -1, 0.02]);
  const anthropic = {
    'anthropic-ratelimit-requests-remaining': '4',
    'anthropic-ratelimit-requests-reset': '2026-12-01T10:01:00Z',
    'anthropic-ratelimit-output-tokens-remaining': '0',
    'anthropic-ratelimit-output-tokens-reset': '2026-12-01T12:00:15+02:00',
  };
  t.same(read('anthropic', { ...anthropic, date }), [0, -1, 15]);
  t.end();
});

t.test('invalid values count as absent, whatever their length', (t) => {
  for (const reset of ['', '-3', '1e3', 'soon', '0', '٣', '1'.repeat(400), '9'.repeat(100_000)]) {
    t.equal(read('delta', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': reset }), null, reset.slice(0, 9));
    t.equal(read('epoch', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': reset }), null);
    t.equal(read('openai', { 'x-ratelimit-remaining-requests': '0', 'x-ratelimit-reset-requests': reset }), null);
    t.equal(read('ietf', { ratelimit: `"default";r=0;t=${reset}` }), null);
  }
  t.equal(read('ietf', { ratelimit: '"'.repeat(100_000) }), null);
  t.equal(read('delta', { 'x-ratelimit-remaining': ['0', '1'], 'x-ratelimit-reset': '3' }), null);
  t.equal(
    read('anthropic', {
      'anthropic-ratelimit-requests-remaining': '0',
      'anthropic-ratelimit-requests-reset': '2026-13-01T00:00:00Z',
    }),
    null,
  );
  t.equal(read('off', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': '3' }), null);
  t.end();
});

t.test('the IETF drafts are read, also on repeated lines and with several policies', async (t) => {
  for (const form of ['ietf', 'auto'] as const) {
    t.same(read(form, { ratelimit: 'limit=60, remaining=12, reset=3' }), [12, 60, 3]);
    t.same(read(form, { ratelimit: ['limit=60', 'remaining=12', 'reset=3'] }), [12, 60, 3]);
    const two = ['limit=900, remaining=800, reset=50', 'limit=60, remaining=2, reset=3'];
    t.same(read(form, { ratelimit: two }), [2, 60, 3]);
    const policies = { 'ratelimit-policy': ['"b, c;d";q=10;w=1', '"a";q=500;w=60;pk=:YQ==:'] };
    t.same(read(form, { ...policies, ratelimit: ['"a";r=400;t=9', '"b, c;d";r=4;t=1'] }), [4, 10, 1]);
    t.same(read(form, { 'ratelimit-policy': 'quota;q=100;w=1', ratelimit: 'quota;r=7;t=1' }), [7, 100, 1]);
    const draft6 = { 'ratelimit-limit': '10, 10;w=1, 50;w=60', 'ratelimit-remaining': '9', 'ratelimit-reset': '1' };
    t.same(read(form, draft6), [9, 10, 1]);
    const lines = {
      'ratelimit-limit': ['90', '5'],
      'ratelimit-remaining': ['70', '1'],
      'ratelimit-reset': ['40', '2'],
    };
    t.same(read(form, lines), [1, 5, 2]);
  }
});

t.test('of several quotas, each keeps its own reset and unit', async (t) => {
  const policies = { 'ratelimit-policy': '"s";q=20;w=1, "m";q=100;w=60, "b";q=900;qu="content-bytes";w=9' };
  const left = (ratelimit: string) => read('ietf', { ...policies, ratelimit });
  t.same(left('"s";r=0;t=1, "m";r=0;t=40'), [0, 100, 40], 'two empty quotas last until the later reset');
  t.same(left('"s";r=0;t=1, "m";r=3;t=40'), [0, 3, 1], 'the longer quota holds after the reset of the shorter one');
  t.same(left('"s";r=9;t=1, "b";r=5;t=8'), [9, 20, 1], 'bytes are not calls');
  t.same(left('"s";r=9;t=1, "b";r=0;t=8'), [0, -1, 8]);
  t.equal(read('ietf', { 'ratelimit-policy': '"c";q=5;qu="concurrent-requests"', ratelimit: '"c";r=0;t=60' }), null);
});

t.test('a delay above 10^9 is a time, in seconds or milliseconds', async (t) => {
  const at = String(Date.parse('2026-12-01T10:00:20Z') / 1000);
  for (const reset of [at, `${at}000`, '2026-12-01T10:00:20Z']) {
    for (const form of ['delta', 'auto'] as const) {
      t.same(read(form, { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': reset, date }), [0, -1, 20]);
    }
    t.same(read('ietf', { 'ratelimit-remaining': '0', 'ratelimit-reset': reset, date }), [0, -1, 20]);
  }
  t.equal(read('delta', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': '1000000001', date }), null, 'it is past');
});

t.test('"auto" reads whichever form a response has', async (t) => {
  t.same(read('auto', { 'x-ratelimit-remaining': '7', 'x-ratelimit-reset': '30' }), [7, -1, 30]);
  t.same(read('auto', { 'x-ratelimit-remaining-tokens': '250', 'x-ratelimit-reset-tokens': '6s' }), [2, -1, 6]);
  const anthropic = {
    'anthropic-ratelimit-requests-remaining': '4',
    'anthropic-ratelimit-requests-reset': '2026-12-01T10:01:00Z',
  };
  t.same(read('auto', { ...anthropic, date }), [4, -1, 60]);
  const both = { ratelimit: '"a";r=3;t=1', 'x-ratelimit-reset': '2' };
  t.same(read('auto', { ...both, 'x-ratelimit-remaining': '3' }), [3, -1, 1], 'one quota in two forms');
  t.same(read('auto', { ...both, 'x-ratelimit-remaining': '1' }), [1, -1, 2], 'two quotas');
  t.equal(read('auto', { date, 'content-type': 'text/plain' }), null);
});

t.test('"auto" asks again with one call after five minutes if the reset is hours away', async (t) => {
  const empty = { 'x-ratelimit-limit': '50', 'x-ratelimit-remaining': '0' };
  for (const reset of ['60000', '999999999', '99999999999', '999999999999999']) {
    t.same(read('auto', { ...empty, 'x-ratelimit-reset': reset }), [0, 1, 300], reset);
  }
  t.same(read('auto', { ...empty, 'x-ratelimit-reset': '3600' }), [0, 50, 3600]);
  t.same(read('delta', { ...empty, 'x-ratelimit-reset': '60000' }), [0, 50, 60_000], 'a named form is trusted');
});

t.test('`X-Rate-Limit-…` is read, with a time as Okta and X send it, or with a delay', async (t) => {
  const at = String(Date.parse('2026-12-01T10:00:20Z') / 1000);
  const headers = { 'x-rate-limit-limit': '600', 'x-rate-limit-remaining': '598', date };
  for (const form of ['auto', 'epoch', 'delta'] as const) {
    t.same(read(form, { ...headers, 'x-rate-limit-reset': at }), [598, 600, 20], form);
  }
  t.same(read('auto', { ...headers, 'x-rate-limit-reset': '850' }), [598, 600, 850]);
});

t.test('the text of a header is reduced to ASCII, which every database can store', async (t) => {
  const quota = readQuota('ietf', { ratelimit: '"Ł";r=5;t=3' }, { nowMs, capMs: 86_400_000, cost: 1 });
  t.equal(quota?.header, 'RateLimit: "?";r=5;t=3');
});

t.test('a quota with room is valid without a wait', async (t) => {
  t.same(read('ietf', { ratelimit: '"a";r=2;t=0' }), [2, -1, 0]);
});

t.test('draft 12 is read, and its window is not that of the policy', async (t) => {
  const policy = { 'ratelimit-policy': '"default";q=100;w=60' };
  for (const form of ['ietf', 'auto'] as const) {
    t.same(read(form, { ratelimit: '"default";a=0;w=30' }), [0, -1, 30]);
    t.same(read(form, { ...policy, ratelimit: '"default";a=5;w=30' }), [5, 100, 30]);
    t.same(read(form, { ...policy, ratelimit: '"default";a=5' }), [5, 100, 60]);
    t.same(read(form, { ratelimit: ['"day";a=900;w=3000', '"burst";a=2;w=1'] }), [2, -1, 1]);
    t.same(read(form, { ratelimit: '"default";r=5;t=7;w=60' }), [5, -1, 7], 'an earlier draft with a comment');
    t.equal(read(form, { ...policy, ratelimit: '"default";a=0;w=soon' }), null);
  }
});

t.test(
  'a response with an Age reports its quota, because proxies also put that header on live responses',
  async (t) => {
    const reset = '2026-12-01T10:01:00Z';
    for (const [form, headers] of [
      ['ietf', { ratelimit: '"default";r=0;t=30' }],
      ['delta', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': '30' }],
      ['epoch', { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': reset }],
      ['openai', { 'x-ratelimit-remaining-requests': '0', 'x-ratelimit-reset-requests': '30s' }],
      ['anthropic', { 'anthropic-ratelimit-requests-remaining': '0', 'anthropic-ratelimit-requests-reset': reset }],
    ] as const) {
      for (const age of ['0', '1', '600']) {
        t.same(read(form, { ...headers, age }), [0, -1, 30], `${form}, Age: ${age}`);
        t.same(read('auto', { ...headers, age }), [0, -1, 30]);
      }
    }
  },
);
