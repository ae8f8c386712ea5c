/** What the responses of token endpoints mean. */
import t from 'tap';
import { readTokenResponse } from '../../../../../../src/engine/decisions/outcome/accounts/token-response.ts';
import { strictly } from '../../../../../support/patterns.ts';

const context = {
  hasConsent: true,
  mayRefuse: true,
  secrets: ['the-refresh-token'],
  nowWallMs: 0,
  retryAfterCapMs: 60_000,
};

function read(status: number, content: object | string, headers: Record<string, string> = {}, more: object = {}) {
  const excerpt = typeof content === 'string' ? content : JSON.stringify(content);
  const answer = { status, headers, body: Buffer.from(excerpt), excerpt, complete: true, truncated: false, sha256: '' };
  return readTokenResponse({ kind: 'answered', answer, sentAfterMs: 0 }, { ...context, ...more });
}

t.test('a token is refreshed before it is given up, and given up before it expires', async (t) => {
  const times = (expires_in: unknown) => read(200, { access_token: 'a', expires_in });
  t.match(times(10), strictly({ usableForMs: 8_000, refreshAfterMs: 6_000 }));
  t.match(times('3600'), strictly({ usableForMs: 3_570_000, refreshAfterMs: 3_270_000 }));
  t.match(times(1), strictly({ usableForMs: 500, refreshAfterMs: 375 }));
  for (const none of [undefined, null, 0, '0', -1, 'never', {}]) {
    t.strictSame(times(none), { kind: 'success', accessToken: 'a', usableForMs: null, refreshAfterMs: null });
  }
  t.match(
    read(200, 'access_token=a%2Bb&refresh_token=r'),
    strictly({ accessToken: 'a+b', refreshToken: 'r' }),
    'as a form',
  );
});

t.test('an error means the same with the status 200, and repeats no credential', async (t) => {
  for (const status of [200, 400]) {
    const result = read(status, { error: 'invalid_grant', error_description: 'the-refresh-token\u0000 is unknown' });
    t.match(result, strictly({ kind: 'refused', error: /needs new consent.*invalid_grant: \*{8}\ufffd is unknown/ }));
    t.match(
      read(status, { error: 'invalid_client' }),
      strictly({ kind: 'refused', error: /^The token endpoint refused/ }),
    );
    t.match(read(status, { error: 'temporarily_unavailable' }), strictly({ kind: 'delayed' }));
  }
  t.match(read(302, ''), strictly({ kind: 'delayed', error: /redirects are not followed/ }));
});

t.test('a status that says that there is no token endpoint blames token_url', async (t) => {
  for (const status of [302, 404, 405])
    t.match(read(status, ''), strictly({ kind: 'delayed', error: /Correct token_url/ }));
  t.match(read(404, { error: 'invalid_client' }), strictly({ error: /refused the credentials/ }));
});

t.test('a 5xx, a 429 and a response without a token only delay', async (t) => {
  t.match(read(500, { error: 'invalid_grant' }), strictly({ kind: 'delayed' }));
  t.match(read(429, '', { 'retry-after': '7' }), strictly({ kind: 'delayed', waitMs: 7_000 }));
  for (const value of ['2026-01-01T00:00:07Z', '1767225607']) {
    const headers = { 'retry-after': value, date: 'Thu, 01 Jan 2026 00:00:00 GMT' };
    t.match(read(429, '', headers), strictly({ kind: 'delayed', waitMs: 7_000 }), value);
  }
  t.match(read(200, '<html>'), strictly({ kind: 'delayed' }));
  t.match(read(200, { access_token: 'a\nb', refresh_token: 'r' }), strictly({ kind: 'delayed', refreshToken: 'r' }));
});

t.test("the errors of the standard stop only if they are confirmed, and providers' own errors never do", async (t) => {
  const said = (error: string, error_description?: string) => ({ error, error_description });
  const forms: [provider: string, status: number, body: object | string, 'delay' | 'consent' | 'correct'][] = [
    ['Google', 400, said('invalid_grant', 'Token has been expired or revoked.'), 'consent'],
    ['Google', 401, said('unauthorized_client', 'Unauthorized'), 'correct'],
    ['Google', 400, said('invalid_scope'), 'correct'],
    ['Google', 400, said('internal_failure'), 'delay'],
    ['Google', 403, said('rate_limit_exceeded'), 'delay'],
    ['Google', 403, { error: { code: 403, message: 'Quota exceeded' } }, 'delay'],
    ['Salesforce', 400, said('invalid_grant', 'expired access/refresh token'), 'consent'],
    ['Salesforce', 400, said('unsupported_grant_type', 'grant type not supported'), 'correct'],
    ['Salesforce', 400, said('unknown_error', 'retry your request'), 'delay'],
    ['Microsoft', 400, said('invalid_grant', 'The refresh token has expired'), 'consent'],
    ['Microsoft', 400, said('invalid_request', 'Request is ambiguous'), 'correct'],
    ['Microsoft', 400, said('temporarily_unavailable'), 'delay'],
    ['Microsoft', 400, said('interaction_required'), 'delay'],
    ['Zoho', 200, said('invalid_client'), 'correct'],
    ['Zoho', 200, said('invalid_code'), 'delay'],
    ['Zoho', 200, said('Access Denied', 'You have made too many requests continuously.'), 'delay'],
    ['Zoho', 400, said('Access Denied', 'You have made too many requests continuously.'), 'delay'],
    ['Intuit', 400, said('invalid_grant', 'Incorrect or invalid refresh token'), 'consent'],
    ['GitHub', 200, 'error=bad_refresh_token', 'consent'],
    ['Slack', 200, { ok: false, error: 'invalid_refresh_token' }, 'consent'],
    ['a firewall', 403, '<html>Forbidden</html>', 'delay'],
    ['a gateway', 401, '', 'delay'],
  ];
  const expected = {
    delay: { kind: 'delayed', error: /^The token endpoint answered/ },
    consent: { kind: 'refused', error: /needs new consent/ },
    correct: { kind: 'refused', error: /Correct them/ },
  };
  for (const [provider, status, body, meaning] of forms) {
    const results = [read(status, body, {}, { mayRefuse: false }), read(status, body)];
    t.match(
      results,
      strictly([{ kind: 'delayed', status }, expected[meaning]]),
      `${provider}: ${JSON.stringify(body)}`,
    );
  }
  t.match(
    read(400, said('invalid_grant'), {}, { hasConsent: false }),
    strictly(expected.correct),
    'a grant without consent',
  );
  t.match(read(403, '', { 'retry-after': '7' }), strictly({ waitMs: 7_000 }));
});
