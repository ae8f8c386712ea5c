/** Which jobs a crash can harm. */
import t from 'tap';
import { isUnsafeToRepeat } from '../../../../src/engine/worker/unsafe-to-repeat.ts';
import { claimedJob, upstream } from '../../../support/claimed-job.ts';

type Job = Parameters<typeof claimedJob>[0];
const isUnsafe = (job: Job, api = upstream()) => isUnsafeToRepeat(claimedJob({ method: 'POST', ...job }), api, 30);

t.test('a POST or PATCH is unsafe if the API may not know its key, also if it is resent', async (t) => {
  const withoutKeys = upstream({ idempotency_header: null, on_unknown: 'resend' });
  const mayIgnoreKeys = { ...upstream({ on_unknown: 'resend' }), mayIgnoreKeys: true };
  t.notOk(isUnsafe({}));
  for (const api of [withoutKeys, mayIgnoreKeys]) {
    t.ok(isUnsafe({}, api));
    t.ok(isUnsafe({ method: 'PATCH' }, api));
    t.notOk(isUnsafe({ method: 'PUT' }, api));
  }
});

t.test('a job is unsafe if a crash would hold it or spend its last attempt', async (t) => {
  t.ok(isUnsafe({ method: 'GET' }, upstream({ on_unknown: 'hold' })));
  t.ok(isUnsafe({ maxAttempts: 1 }));
  t.ok(isUnsafe({ maxAttempts: 3, attemptsUsed: 2 }));
  t.notOk(isUnsafe({ maxAttempts: 3, attemptsUsed: 1 }));
});

t.test('a job is unsafe if its key may be forgotten before another worker has it', async (t) => {
  const api = upstream({ key_ttl_s: 100, timeout_ms: 10_000 });
  t.notOk(isUnsafe({ firstSentAgeMs: 30_000 }, api));
  t.ok(isUnsafe({ firstSentAgeMs: 30_001 }, api));
  t.ok(isUnsafe({ firstSentAgeMs: null }, upstream({ key_ttl_s: 60, timeout_ms: 10_000 })));
});
