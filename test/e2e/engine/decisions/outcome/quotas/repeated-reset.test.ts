/** Flask-Limiter puts Retry-After on every response, where it only repeats the reset of the quota. */
import t, { type Test } from 'tap';
import { decideSettlement } from '../../../../../../src/engine/decisions/outcome/settle.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { recordingServer } from '../../../../../support/vault-api.ts';
import { numberOf, useStage } from '../../targets/cases-stage.ts';

const date = 'Mon, 02 Mar 2026 09:00:00 GMT';

type Limiter = Partial<Record<'remaining' | 'resetSeconds' | 'retryAfter', number>>;

function limiterHeaders({ remaining = 990, resetSeconds = 3_600, retryAfter = resetSeconds - 1 }: Limiter = {}) {
  return {
    date,
    'x-ratelimit-limit': '1000',
    'x-ratelimit-remaining': String(remaining),
    'x-ratelimit-reset': String(Date.parse(date) / 1000 + resetSeconds),
    'retry-after': String(retryAfter),
  };
}

/** The API refuses the sixth of 40 records. */
async function setup(t: Test, status: number, headers: Record<string, string>) {
  const api = await recordingServer(t, (call) =>
    numberOf(call) === 5 ? { status, headers, body: { error: 'Not your record' } } : { headers: limiterHeaders() },
  );
  const stage = await useStage(t, api.url);
  const id = await stage.addJobs('record', 40);
  await stage.work({ concurrency: 1 });
  const isPaused = async () => (await stage.upstream()).cooldowns.length > 0;
  await eventually('the end, or a pause', async () => (await stage.batch(id)).status === 'completed' || isPaused());
  const { jobs } = await stage.batch(id);
  const { body } = await stage.get<{ items: { rule: object | null }[] }>(`/v1/batches/${id}/failures`);
  return { jobs, rules: body.items.map(({ rule }) => rule) };
}

for (const status of [403, 404, 422]) {
  t.test(`a ${status} for one record pauses no other, and earns no rule`, async (t) => {
    const { jobs, rules } = await setup(t, status, limiterHeaders());
    t.has(jobs, { succeeded: 39, failed: 1 });
    t.same(rules, [null]);
  });
}

t.test('a 422 with its own Retry-After still earns a rule', async (t) => {
  const { rules } = await setup(t, 422, limiterHeaders({ retryAfter: 60 }));
  t.same(rules, [{ status: 422, header: { 'retry-after': '*' }, then: 'throttle' }]);
});

function settle(status: number, headers: Record<string, string>, excerpt = '') {
  const answer = { status, headers, body: Buffer.from(excerpt), complete: true, excerpt, truncated: false, sha256: '' };
  const result = { kind: 'answered', answer, sentAfterMs: 1 } as const;
  return decideSettlement(claimedJob(), upstream(), result, { random01: 0.5, nowWallMs: 0 });
}

t.test('a 403 is a throttle unless its Retry-After is the reset of a quota with calls left', async (t) => {
  const isThrottle = (headers: Record<string, string>): boolean => settle(403, headers).throttle !== null;
  t.same(
    [3_597, 3_598, 3_601, 3_602].map((retryAfter) => isThrottle(limiterHeaders({ retryAfter }))),
    [true, false, false, true],
  );
  t.notOk(isThrottle(limiterHeaders({ resetSeconds: 30 * 86_400 })), 'a monthly quota');
  t.notOk(isThrottle({ ...limiterHeaders(), 'retry-after': 'Mon, 02 Mar 2026 10:00:00 GMT' }), 'a date');
  t.ok(isThrottle(limiterHeaders({ retryAfter: 60 })), "GitHub's secondary limit");
  t.ok(isThrottle(limiterHeaders({ remaining: 0 })), 'no call is left');
  t.ok(isThrottle(limiterHeaders({ remaining: 99 })), 'the call may cost more points than are left');
  t.notOk(isThrottle(limiterHeaders({ remaining: 100 })));
  t.ok(
    isThrottle(limiterHeaders({ resetSeconds: 2, retryAfter: 2 })),
    "a burst limit's wait can equal a reset by chance",
  );
  t.notOk(isThrottle(limiterHeaders({ resetSeconds: 3, retryAfter: 3 })));
  t.ok(isThrottle({ ...limiterHeaders(), ratelimit: '"burst";r=0;t=3600' }), 'another quota is empty');
});

t.test('only a throttle keeps the wait of such a Retry-After', async (t) => {
  t.equal(settle(403, limiterHeaders(), '{"error":"Rate limit exceeded"}').throttle?.delayMs, 3_599_000);
  t.equal(settle(429, limiterHeaders()).throttle?.delayMs, 3_599_000);
  for (const status of [408, 500, 503]) t.has(settle(status, limiterHeaders()), { throttle: null, retryAfterMs: null });
});
