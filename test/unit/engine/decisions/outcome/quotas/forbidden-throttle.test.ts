import t from 'tap';
import { readAnswer } from '../../../../../../src/engine/decisions/outcome/meaning.ts';
import { upstream } from '../../../../../support/claimed-job.ts';

function meaningOf(content: object | string, { headers = {}, definition = {}, status = 403 } = {}) {
  const excerpt = typeof content === 'string' ? content : JSON.stringify(content);
  const answer = { status, headers, excerpt, body: Buffer.from(excerpt), complete: true, truncated: false, sha256: '' };
  return readAnswer(answer, upstream(definition), 0).meaning;
}

t.test('a 403 is a throttle if its code or message says that a rate limit was exceeded', async (t) => {
  for (const body of [
    { message: 'API rate limit exceeded for this user' },
    { message: 'You have exceeded a secondary rate limit' },
    { error: { code: 403, message: 'Forbidden', errors: [{ reason: 'userRateLimitExceeded' }] } },
    [{ errorCode: 'RATE_LIMITED' }],
    { errors: ['Too many requests'] },
    '403 Forbidden (Rate Limit Exceeded)',
  ]) {
    t.equal(meaningOf(body), 'throttle', JSON.stringify(body));
  }
  t.equal(meaningOf('', { headers: { 'retry-after': '3' } }), 'throttle');
});

t.test('another 403 fails, and the definition has the last word', async (t) => {
  for (const body of [
    '',
    { message: 'Your plan does not include VIP contacts' },
    { message: 'You may not change the rate limit' },
    { message: 'Corporate Limited is not your company' },
    { input: { title: 'rate limit exceeded' } },
  ]) {
    t.equal(meaningOf(body), 'fail', JSON.stringify(body));
  }
  const said = 'Rate limit exceeded';
  t.equal(meaningOf('', { headers: { 'retry-after': '0' } }), 'fail');
  t.equal(meaningOf(said, { status: 400 }), 'fail');
  t.equal(meaningOf(said, { definition: { retry_statuses: [403] } }), 'retry');
  t.equal(meaningOf(said, { definition: { retry_statuses: [500] } }), 'throttle');
  t.equal(meaningOf(said, { definition: { success_statuses: [403] } }), 'success');
  t.equal(meaningOf(said, { definition: { rules: [{ status: 403, then: 'fail' }] } }), 'fail');
});
