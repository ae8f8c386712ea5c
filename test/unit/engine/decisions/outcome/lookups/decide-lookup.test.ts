import * as fc from 'fast-check';
import t from 'tap';
import { decideLookup } from '../../../../../../src/engine/decisions/outcome/lookups/decide-lookup.ts';
import { decideSettlement, refuseLateResend } from '../../../../../../src/engine/decisions/outcome/settle.ts';
import type { SettledCall, SettledJob, Settlement } from '../../../../../../src/engine/decisions/outcome/settlement.ts';
import type { Upstream } from '../../../../../../src/engine/model/definitions/definitions.ts';
import {
  type CallResult,
  cancelledCode,
  type UpstreamAnswer,
} from '../../../../../../src/engine/model/jobs/outcome.ts';
import { isLegalTransition } from '../../../../../../src/engine/model/jobs/state-machine.ts';
import { claimedJob, upstream } from '../../../../../support/claimed-job.ts';
import { strictly } from '../../../../../support/patterns.ts';

const context = { random01: 0.5, nowWallMs: Date.parse('2026-01-01T00:00:00Z') };
const lookups = [{ method: 'POST', path: '/charges', key: '/ref', get: '/charges/{key}', absent_after_s: 0 }];
const askable = (more: Record<string, unknown> = {}) => upstream({ lookups, retry: { for_s: 0 }, ...more });
const record = '{"ref":"a"}';
const charge = (more: Partial<SettledJob>) => claimedJob({ method: 'POST', path: '/charges', body: record, ...more });
const unknown = { outcomeUnknown: true, firstSentAgeMs: 1_000, attemptsUsed: 1 };

function answered(status: number, headers: UpstreamAnswer['headers'] = {}, excerpt = ''): CallResult {
  const body = { body: Buffer.from(record), complete: true, excerpt, truncated: false, sha256: '00'.repeat(32) };
  const answer = { status, headers, ...body };
  return { kind: 'answered', answer, sentAfterMs: 5 };
}

function noAnswer(reason: 'timeout' | 'reset' | 'aborted' = 'reset'): CallResult {
  return { kind: 'no_answer', reason, error: `it was a ${reason}`, sentAfterMs: 5 };
}

const refusedConnection: CallResult = { kind: 'not_sent', code: 'ECONNREFUSED', error: 'connect ECONNREFUSED' };

function ask(
  result: SettledCall,
  job: Partial<SettledJob> = {},
  definition: Upstream = askable(),
  random = context,
): Settlement {
  return decideLookup(charge({ ...unknown, ...job }), definition, result, random);
}

const held = { kind: 'held', reason: 'outcome_unknown' } as const;
const ready = { kind: 'ready' } as const;
const scheduled = (delayMs: number) => ({ kind: 'scheduled', delayMs, reason: null }) as const;
const exhausted = { kind: 'done', state: 'failed', reason: 'attempts_exhausted', evidence: null } as const;

t.test('a job whose key may be forgotten searches before its call', async (t) => {
  const hour = { key_ttl_s: 3600 };
  t.equal(refuseLateResend(charge({ firstSentAgeMs: 3_600_000 }), askable(hour)), null, 'on the edge');
  const late = charge({ firstSentAgeMs: 3_600_001 });
  t.hasStrict(refuseLateResend(late, askable(hour)), { asksFirst: true, next: { kind: 'ready' } });
  t.hasStrict(refuseLateResend(late, upstream(hour)), { next: { kind: 'held' } }, 'without a lookup');
});

t.test('applied ends the job as succeeded by what the upstream said, and charges nothing', async (t) => {
  t.same(ask(answered(200), { attemptsUsed: 5, reconcileFailures: 7 }), {
    next: { kind: 'done', state: 'succeeded', reason: null, evidence: 'reconciled' },
    outcome: null,
    charge: 'none',
    throttle: null,
    rule: null,
    retryAfterMs: null,
    retryAfterCapped: false,
    answeredWithoutThrottle: true,
    effect: 'none',
    outcomeUnknown: false,
    verdict: 'applied',
    reception: 'answered',
    record: Buffer.from(record),
    error: null,
  });
});

t.test(
  'absent makes the outcome known and the job due at once, whatever on_unknown and the age of its key',
  async (t) => {
    for (const definition of [askable(), askable({ on_unknown: 'hold' }), askable({ key_ttl_s: 1 })]) {
      const settlement = ask(answered(404), {}, definition);
      t.same(settlement.next, ready);
      t.equal(settlement.outcomeUnknown, false);
      t.equal(settlement.verdict, 'absent');
      t.equal(settlement.charge, 'none');
      t.equal(settlement.outcome, null);
    }
  },
);

t.test('absent, where the call that did not work was the last: the attempts are exhausted', async (t) => {
  t.same(ask(answered(404), { attemptsUsed: 5 }).next, exhausted);
  t.same(ask(answered(404), { attemptsUsed: 4 }).next, ready, 'one is left');
  t.same(ask(answered(404), { attemptsUsed: 1, maxAttempts: 1 }).next, exhausted, "the item's own maximum");
  t.same(ask(answered(200), { attemptsUsed: 5 }).next.kind, 'done', 'applied needs no attempt');
});

t.test('a 401 stops no lane, and the outcome is as unknown as before', async (t) => {
  const settlement = ask(answered(401), { reconcileFailures: 2, attemptsUsed: 1 });
  t.match(
    settlement,
    strictly({
      next: scheduled(1500),
      verdict: 'unclear',
      outcome: null,
      charge: 'none',
      outcomeUnknown: true,
      effect: 'none',
    }),
  );
  t.type(settlement.error, 'string');
});

t.test('any other answer, and none, is asked again after a backoff and charges nothing', async (t) => {
  const ends: SettledCall[] = [
    answered(500),
    answered(403),
    answered(302),
    noAnswer('timeout'),
    noAnswer('reset'),
    refusedConnection,
    { kind: 'lease_expired' },
  ];
  for (const end of ends) {
    const settlement = ask(end);
    t.same(settlement.next, scheduled(375), JSON.stringify(end));
    t.equal(settlement.verdict, 'unclear');
    t.equal(settlement.charge, 'none');
    t.equal(settlement.outcome, null);
    t.equal(settlement.outcomeUnknown, true, 'still');
    t.equal(settlement.effect, 'none');
    t.type(settlement.error, 'string');
  }
  t.same(ask(answered(500), { reconcileFailures: 2, attemptsUsed: 0 }).next, scheduled(1500), 'by failures in a row');
  t.same(ask(answered(500, { 'retry-after': '7' })).next, scheduled(7000), 'as it was told');
  t.same(ask(noAnswer('aborted')).next, ready, 'handed back by a drain');
  t.equal(ask(noAnswer('aborted')).verdict, 'unclear', 'it was sent, so it is on record');
});

t.test('the tenth lookup in a row that tells nothing holds the job', async (t) => {
  for (const end of [answered(500), noAnswer(), noAnswer('aborted'), answered(403), refusedConnection]) {
    t.not(ask(end, { reconcileFailures: 8 }).next.kind, 'held', 'the ninth');
    t.same(ask(end, { reconcileFailures: 9 }).next, held, 'the tenth');
  }
  t.same(ask(answered(404), { reconcileFailures: 9 }).next, ready, 'an answer is an answer');
});

t.test('429, and 503 that names a time, is a throttle: a cooldown, which costs the job nothing', async (t) => {
  const settlement = ask(answered(429, { 'retry-after': '30' }));
  t.equal(settlement.isUncounted, true);
  t.same(settlement.throttle, { delayMs: 30_000, header: '30' });
  t.equal(settlement.verdict, 'throttled');
  t.equal(settlement.charge, 'none', 'no throttle of the job');
  t.equal(settlement.answeredWithoutThrottle, false);
  t.equal(settlement.outcomeUnknown, true);
  t.same(ask(answered(429)).throttle, { delayMs: null, header: null });
  t.equal(ask(answered(503, { 'retry-after': '2' })).throttle?.delayMs, 2000);
  t.equal(ask(answered(503)).throttle, null, 'without a time it is a failure');
});

t.test('a spent quota brings the job no nearer to a hold for a day, whatever its attempts', async (t) => {
  const spent = answered(403, {}, 'Daily quota exceeded');
  const after = (ageMs: number) => ({
    reconcileFailures: 9,
    failingAgeMs: ageMs,
    lastCall: { ageMs, isRetried: false, isRepeatable: null },
  });
  for (const [job, retry] of [
    [{}, { max_attempts: 3 }],
    [{}, { for_s: 60 }],
    [{ maxAttempts: 1 }, {}],
  ] as const) {
    const askAfter = (ageMs: number) => ask(spent, { ...job, ...after(ageMs) }, askable({ retry }));
    t.hasStrict(askAfter(86_000_000), {
      next: scheduled(900_000),
      isUncounted: true,
      code: 'unavailable',
      throttle: null,
    });
    t.same(askAfter(86_400_000).next, held);
  }
  t.same(ask(answered(403), after(60_000)).next, held, 'a plain 403');
  const down = askable({ rules: [{ status: 403, then: 'unavailable' }] });
  t.same(ask(spent, after(60_000), down).next, held, 'a rule says that the API is down');
});

t.test('what surely never left through us is as if it had not been claimed', async (t) => {
  for (const end of [
    { kind: 'permit_expired' } as const,
    { kind: 'not_sent', code: cancelledCode, error: 'given up' } as const,
  ]) {
    const settlement = ask(end, { reconcileFailures: 100 });
    t.same(settlement.next, ready);
    t.equal(settlement.verdict, undefined, 'nothing was asked');
    t.equal(settlement.outcomeUnknown, true);
  }
});

t.test('a job whose call got no answer is not held but asked about, also after its last attempt', async (t) => {
  const settle = (job: Partial<SettledJob>, definition: Upstream, end: SettledCall = noAnswer()) =>
    decideSettlement(charge(job), definition, end, context).next;
  t.same(settle({}, askable({ on_unknown: 'hold' })), scheduled(250));
  t.same(settle({}, upstream({ on_unknown: 'hold' })), held, 'the control');
  t.same(settle({ attemptsUsed: 4 }, askable({ on_unknown: 'hold' })), scheduled(4000));
  t.same(settle({ attemptsUsed: 4 }, upstream({ retry: { for_s: 0 } })), exhausted, 'the control');
  t.same(settle({}, askable({ on_unknown: 'hold' }), { kind: 'lease_expired' }), scheduled(250));
  const late = { firstSentAgeMs: 2000 };
  t.same(settle(late, askable({ key_ttl_s: 1 }), answered(500)).kind, 'scheduled', 'asked before it is sent that late');
  t.same(settle(late, upstream({ key_ttl_s: 1 }), answered(500)), held, 'the control');
  t.same(settle(late, askable({ key_ttl_s: 1 }), answered(429)).kind, 'scheduled');
  t.same(settle(late, upstream({ key_ttl_s: 1 }), answered(429)), held, 'the control');
  t.same(settle({ attemptsUsed: 4 }, askable(), answered(500)), exhausted, 'a known failure is no reason to ask');
});

const anyEnd: fc.Arbitrary<SettledCall> = fc.oneof(
  fc.constantFrom<SettledCall>(
    { kind: 'permit_expired' },
    { kind: 'lease_expired' },
    refusedConnection,
    { kind: 'not_sent', code: cancelledCode, error: 'given up' },
    noAnswer('timeout'),
    noAnswer('reset'),
    noAnswer('aborted'),
  ),
  fc
    .tuple(fc.integer({ min: 100, max: 999 }), fc.option(fc.constantFrom('0', '3', 'x'), { nil: undefined }))
    .map(([status, header]) => answered(status, { 'retry-after': header })),
);

t.test('property: asking spends nothing, tells the truth about what is known, and every move is legal', async () => {
  await fc.assert(
    fc.property(
      fc.record({
        attemptsUsed: fc.nat(20),
        reconcileFailures: fc.nat(120),
        maxAttempts: fc.option(fc.integer({ min: 1, max: 20 })),
        firstSentAgeMs: fc.nat(200_000_000),
        outcomeUnknown: fc.boolean(),
      }),
      fc
        .record({ base_ms: fc.integer({ min: 1, max: 5000 }) })
        .map((retry) => askable({ retry: { ...retry, for_s: 0 } })),
      anyEnd,
      fc.double({ min: 0, max: 1, noNaN: true, maxExcluded: true }),
      (job, definition, end, random01) => {
        const settlement = ask(end, job, definition, { ...context, random01 });
        const { next, verdict } = settlement;
        const rules: Record<string, boolean> = {
          'nothing is charged and no attempt is recorded': settlement.charge === 'none' && settlement.outcome === null,
          'every move is legal': isLegalTransition('running', next.kind === 'done' ? next.state : next.kind),
          'an outcome becomes known by a verdict alone':
            settlement.outcomeUnknown === (job.outcomeUnknown && verdict !== 'applied' && verdict !== 'absent'),
          'success is applied': (next.kind === 'done' && next.state === 'succeeded') === (verdict === 'applied'),
          'what was sent is on record':
            verdict !== undefined ||
            end.kind === 'permit_expired' ||
            (end.kind === 'not_sent' && end.code === cancelledCode),
          'questions end':
            next.kind === 'held' ||
            (verdict !== 'unclear' && verdict !== 'throttled') ||
            settlement.reception === 'refused' ||
            job.reconcileFailures < 9,
        };
        for (const [rule, holds] of Object.entries(rules)) if (!holds) throw new Error(`broken: ${rule}`);
      },
    ),
    { numRuns: 1000 },
  );
});
