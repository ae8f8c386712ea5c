/** Calls, lookups, polls and token requests agree on the wait that a Retry-After asks for. */
import t from 'tap';
import { retryAfterMs } from '../../../../../src/clients/library/retries.ts';
import { readTokenResponse } from '../../../../../src/engine/decisions/outcome/accounts/token-response.ts';
import { readAnswer, readRetryAfter, requestedDelayMs } from '../../../../../src/engine/decisions/outcome/meaning.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { upstream } from '../../../../support/claimed-job.ts';

type Headers = Record<string, string>;

const nowMs = Date.parse('2026-03-02T09:00:00Z');
const dayMs = 86_400_000;

function answerOf(status: number, headers: Headers) {
  return { status, headers, body: Buffer.alloc(0), excerpt: '', complete: true, truncated: false, sha256: '' };
}

/** The waits of a call or a lookup, of a poll, and of a token request. */
function waits(status: number, headers: Headers): (number | null)[] {
  const answer = answerOf(status, headers);
  const context = { hasConsent: false, mayRefuse: false, secrets: [], nowWallMs: nowMs, retryAfterCapMs: dayMs };
  const token = readTokenResponse({ kind: 'answered', answer, sentAfterMs: 0 }, context);
  const ofCall = requestedDelayMs(readAnswer(answer, upstream(), nowMs).retryAfter);
  const ofPoll = ofCall ?? requestedDelayMs(readRetryAfter(answer, upstream(), nowMs));
  return [ofCall, ofPoll, ('waitMs' in token && token.waitMs) || null];
}

/** The headers that Flask-Limiter puts on every response. */
function limiter(remaining: number, resetS = 80_000, retryAfterS = resetS): Headers {
  return {
    'x-ratelimit-limit': '1000',
    'x-ratelimit-remaining': String(remaining),
    'x-ratelimit-reset': String(nowMs / 1000 + resetS),
    'retry-after': String(retryAfterS),
  };
}

const all = (ms: number | null) => [ms, ms, ms];

t.test('the reset of a quota with calls left is no wait', async (t) => {
  for (const status of [202, 404, 408, 409, 500, 503]) {
    for (const remaining of [990, 1]) t.same(waits(status, limiter(remaining)), all(null), `${status}, ${remaining}`);
  }
  t.equal(readAnswer(answerOf(503, limiter(990)), upstream(), nowMs).meaning, 'retry');
  t.equal(readAnswer(answerOf(413, limiter(990)), upstream(), nowMs).meaning, 'fail');
});

t.test('a true wait stays', async (t) => {
  t.same(waits(429, limiter(990)), all(80_000_000), 'a throttle');
  t.same(waits(500, limiter(0)), all(80_000_000), 'no call is left');
  t.same(waits(503, limiter(990, 80_000, 600)), all(600_000), 'before the reset');
  t.same(waits(503, limiter(990, 60, 600)), all(600_000), 'after the reset');
  t.same(waits(503, limiter(990, 30)), all(30_000), 'a short wait of a 503 may equal the reset by chance');
});

t.test('a rule keeps its own wait, and the header if it names a throttle', async (t) => {
  const waitBy = (status: number, rule: object) => {
    const reading = readAnswer(answerOf(status, limiter(990)), upstream({ rules: [{ status, ...rule }] }), nowMs);
    return requestedDelayMs(reading.retryAfter);
  };
  t.equal(waitBy(500, { then: 'throttle', retry_after: 5 }), 5_000);
  t.equal(waitBy(400, { then: 'throttle' }), 80_000_000);
});

t.test('milliseconds since 1970 are a time within 31 days of the response', async (t) => {
  const inMs = (ms: number) => ({ 'retry-after': String(nowMs + ms) });
  for (const status of [429, 503]) t.same(waits(status, inMs(1_500)), all(1_500));
  t.same(waits(202, inMs(1_500)), [null, 1_500, null], 'a followed call');
  t.same(waits(429, inMs(-1_500)), all(null), 'the past');
  t.same(waits(429, inMs(32 * dayMs)), all(dayMs));
  t.same(waits(429, inMs(-32 * dayMs)), all(dayMs));
});

t.test('the client library reads such times too', async (t) => {
  t.capture(systemClock, 'wallMs', () => nowMs);
  const values = [nowMs + 1_500, nowMs / 1000 + 2, nowMs - 1_500, nowMs + 32 * dayMs, 120];
  t.strictSame(values.map(String).map(retryAfterMs), [1_500, 2_000, 0, undefined, 120_000]);
});
