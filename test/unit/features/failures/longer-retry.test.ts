import t from 'tap';
import { longerRetryAdvice } from '../../../../src/clients/commands/rule-advice.ts';
import type { FailureGroup as Shown } from '../../../../src/clients/library/index.ts';
import { longerRetryFor } from '../../../../src/features/failures/longer-retry.ts';
import type { FailureGroup } from '../../../../src/features/failures/queries.ts';

const retryFor = (more: Partial<FailureGroup>) =>
  longerRetryFor({ reason: 'attempts_exhausted', status: 503, forSeconds: 0, ...more } as FailureGroup);

t.test('jobs that failed while the API was unavailable get a day', async (t) => {
  for (const more of [
    { status: 500 },
    { status: null, message: 'connect ECONNREFUSED' },
    { status: 200, code: 'unavailable' as const },
    { reason: 'throttled_too_long' },
    { forSeconds: 86_399 },
  ])
    t.strictSame(retryFor(more), { for_s: 86_400 }, JSON.stringify(more));
});

t.test('jobs that more time would not save get nothing', async (t) => {
  for (const more of [
    { status: 501 },
    { status: 409 },
    { status: null, message: 'CERT_HAS_EXPIRED' },
    { reason: 'outcome_unknown' },
    { reason: 'throttled_too_long', status: 429 },
    { forSeconds: 86_400 },
    { forSeconds: null },
  ])
    t.equal(retryFor(more), null, JSON.stringify(more));
});

t.test('the commands print the proposal', async (t) => {
  const advice = (retry: Shown['retry']) =>
    longerRetryAdvice({ upstream: 'shop', retry } as Shown, { batchId: 'B', isLocal: false });
  t.match(advice({ for_s: 86_400 })[0], /shop was unavailable.*"retry": \{"for_s":86400\}/);
  t.strictSame(advice(null), []);
});
