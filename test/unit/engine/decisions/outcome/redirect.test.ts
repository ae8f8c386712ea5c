import t from 'tap';
import { messageOfAnswer } from '../../../../../src/engine/decisions/outcome/errors/upstream-message.ts';
import { namesLogin } from '../../../../../src/engine/decisions/outcome/redirect.ts';
import { decideSettlement } from '../../../../../src/engine/decisions/outcome/settle.ts';
import type { Method } from '../../../../../src/engine/model/jobs/job.ts';
import { claimedJob, upstream } from '../../../../support/claimed-job.ts';

function settle(
  status: number,
  method: Method,
  definition: object = {},
  headers: Record<string, string> = { location: '/orders/17' },
) {
  const answer = { status, headers, body: Buffer.alloc(0), complete: true, excerpt: '', truncated: false, sha256: '' };
  const settlement = decideSettlement(
    claimedJob({ method, path: '/orders', body: '{"ref":"a"}' }),
    upstream({ idempotency_header: null, ...definition }),
    { kind: 'answered', answer, sentAfterMs: 1 },
    { random01: 0.5, nowWallMs: 0 },
  );
  const { next, rule, outcome } = settlement;
  const state = next.kind === 'done' ? next.state : next.kind;
  return { ...settlement, state, message: messageOfAnswer(answer, rule, outcome) };
}

t.test('a 302 or 303 after a POST or PATCH is held where unknown outcomes are', async (t) => {
  const { next, outcome, outcomeUnknown } = settle(302, 'POST');
  t.same([next, outcome, outcomeUnknown], [{ kind: 'held', reason: 'outcome_unknown' }, 'unknown', true]);
  t.equal(settle(303, 'PATCH').state, 'held');
  t.equal(settle(303, 'POST', {}, {}).state, 'held', 'without a location');
  t.equal(settle(302, 'POST', { idempotency_header: 'Key', on_unknown: 'hold' }).state, 'held');
});

t.test('every other redirect fails', async (t) => {
  for (const status of [301, 304, 307, 308]) t.equal(settle(status, 'POST').state, 'failed', String(status));
  for (const method of ['GET', 'PUT', 'DELETE'] as const)
    t.equal(settle(302, method, { on_unknown: 'hold' }).state, 'failed', method);
  t.equal(settle(302, 'POST', { on_unknown: 'resend' }).state, 'failed');
  t.equal(settle(302, 'POST', { idempotency_header: 'Key' }).state, 'failed');
});

t.test('the message of a held redirect names the location, and proposes no rule', async (t) => {
  const { message, error } = settle(303, 'POST');
  t.match(message, /^Redirected to \/orders\/17\b.*may have taken effect/);
  t.equal(error, message, 'also if no answer is kept');
  t.notMatch(message, /success/);
  t.match(message, /responses\.md#redirects$/);
  t.equal(settle(303, 'GET').message, 'Redirected to /orders/17');
});

t.test('a definition that names the status decides, and a lookup asks the API', async (t) => {
  t.equal(settle(302, 'POST', { success_statuses: [200, 302] }).state, 'succeeded');
  const retried = settle(302, 'POST', { retry_statuses: [302] });
  t.same([retried.state, retried.outcomeUnknown], ['scheduled', false]);
  const asking = settle(302, 'POST', { lookups: [{ method: 'POST', path: '/orders', key: '/ref', get: '/{key}' }] });
  t.same([asking.state, asking.outcomeUnknown], ['scheduled', true]);
});

t.test('only whole words name a login', async (t) => {
  const logins = ['/login', '/wp-login.php', '/users/sign_in', '/Account/LogOn', '/oauth2/start', '/session/new'];
  t.same([...logins, '/thanks', '/authors', '/blog-index', '/lessons', '/sessions'].filter(namesLogin), logins);
});
