import t from 'tap';
import { decideLookup } from '../../../../../src/engine/decisions/outcome/lookups/decide-lookup.ts';
import { decidePathProbe } from '../../../../../src/engine/decisions/outcome/outages/path-probe.ts';
import { decideSettlement, refuseLateResend } from '../../../../../src/engine/decisions/outcome/settle.ts';
import { boundsDoubts, retryForSeconds } from '../../../../../src/engine/model/definitions/retry-time.ts';
import type { CallResult } from '../../../../../src/engine/model/jobs/outcome.ts';
import { claimedJob, upstream } from '../../../../support/claimed-job.ts';

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
const forADay = { retry: { for_s: 86_400 } };
const noTime = { retry: { for_s: 0 } };
const context = { random01: 0.5, nowWallMs: 0 };
const noConnection = { kind: 'not_sent', code: 'ECONNREFUSED', error: 'refused' } as const;
const timeout = { kind: 'no_answer', reason: 'timeout', error: 'timeout', sentAfterMs: 1 } as const;
const order = { path: '/orders', body: '{"ref":"a"}' };
const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}', absent_after_s: 0 }];
const maintenance = { rules: [{ status: 200, then: 'unavailable' }] };

function answered(status: number, headers = {}): CallResult {
  const body = { body: Buffer.alloc(0), complete: true, excerpt: '', truncated: false, sha256: '' };
  return { kind: 'answered', answer: { status, headers, ...body }, sentAfterMs: 1 };
}

/** `scheduled`, `ready`, or the reason for which the job has failed or is held. */
function fate(result: CallResult, job: object, definition: Record<string, unknown>, decide = decideSettlement) {
  const { next } = decide(claimedJob(job), upstream(definition), result, context);
  return next.kind === 'done' || next.kind === 'held' ? next.reason : next.kind;
}

/** The start times of the calls of a job that always gets this result. */
function callsUntilEnd(result: CallResult, definition: Record<string, unknown>, random01: number): number[] {
  const starts = [0];
  for (;;) {
    const ageMs = starts.length === 1 ? null : starts.at(-1)!;
    const job = claimedJob({ attemptsUsed: starts.length - 1, failingAgeMs: ageMs, firstSentAgeMs: ageMs });
    const { next } = decideSettlement(job, upstream(definition), result, { ...context, random01 });
    if (next.kind === 'done') return starts;
    if (next.kind !== 'scheduled') throw new Error(`the job is ${next.kind}`);
    starts.push(starts.at(-1)! + next.delayMs);
  }
}

t.test('a job that always fails tries for a day, with growing pauses, and then fails', async (t) => {
  for (const result of [answered(500), answered(503), timeout, noConnection]) {
    for (const random01 of [0.01, 0.5, 0.99]) {
      const starts = callsUntilEnd(result, {}, random01);
      t.ok(starts.at(-1)! > dayMs - 15 * minuteMs && starts.at(-1)! <= dayMs, 'its last call is at the end of the day');
      t.ok(starts.length < 400, `${starts.length} calls`);
      const wrongPauses = starts.slice(4, -1).filter((ageMs, at) => {
        const pauseMs = starts[at + 5]! - ageMs;
        const isLongEnough = pauseMs >= Math.min(ageMs / 20, 15 * minuteMs) - 1;
        return !isLongEnough || pauseMs > Math.min(Math.max(ageMs / 10, 30_000), 15 * minuteMs);
      });
      t.strictSame(wrongPauses, []);
    }
    t.equal(callsUntilEnd(result, noTime, 0.5).length, 5, 'without a time, its attempts end it');
  }
});

t.test('a time only adds: attempts are used after it, and a longer Retry-After wins', async (t) => {
  t.equal(fate(answered(500), { attemptsUsed: 2, failingAgeMs: hourMs }, { retry: { for_s: 1 } }), 'scheduled');
  const job = claimedJob({ attemptsUsed: 9, failingAgeMs: minuteMs });
  const { next } = decideSettlement(job, upstream(forADay), answered(500, { 'retry-after': '3600' }), context);
  t.equal(next.kind === 'scheduled' && next.delayMs, hourMs);
});

t.test('a time never makes a repeat safe', async (t) => {
  const once = { retry: { for_s: 86_400, max_attempts: 1 } };
  t.equal(fate(answered(500), { attemptsUsed: 4, maxAttempts: 5 }, forADay), 'attempts_exhausted', 'own attempts');
  for (const result of [answered(500), answered(503), timeout]) t.equal(fate(result, {}, once), 'attempts_exhausted');
  t.equal(fate(noConnection, {}, once), 'scheduled', 'a call that never left is repeated');
  t.equal(fate(answered(200), {}, { ...once, ...maintenance }), 'scheduled');
  t.equal(fate(answered(502), {}, { ...forADay, idempotency_header: null }), 'outcome_unknown');
  const old = { attemptsUsed: 50, failingAgeMs: 2 * hourMs, firstSentAgeMs: 2 * hourMs };
  t.equal(fate(answered(500), old, { ...forADay, key_ttl_s: 3_600 }), 'outcome_unknown');
  t.equal(fate(answered(500), { ...old, supersede: true }, { ...forADay, key_ttl_s: 3_600 }), 'scheduled');
});

t.test('a job whose key and time have both run out fails, and is not held', async (t) => {
  const late = { failingAgeMs: dayMs + 1, firstSentAgeMs: dayMs + 1 };
  t.equal(refuseLateResend(claimedJob(late), upstream(forADay))?.next.kind, 'done');
  t.equal(refuseLateResend(claimedJob(late), upstream(noTime))?.next.kind, 'held');
  t.equal(fate(answered(500), late, forADay), 'attempts_exhausted', 'also if an outage gave its attempts back');
});

t.test('a 503 and an `unavailable` do not start the age of a key', async (t) => {
  const shortKey = { key_ttl_s: 1, retry: { base_ms: 10_000 } };
  t.equal(fate(answered(500), {}, shortKey), 'outcome_unknown');
  t.equal(fate(answered(503), {}, shortKey), 'scheduled');
  t.equal(fate(answered(200), {}, { ...shortKey, ...maintenance, idempotency_header: null }), 'scheduled');
});

t.test('a time outlasts the usual throttles, and a stated number only for a failing job', async (t) => {
  const job = { throttles: 100, failingAgeMs: hourMs };
  t.equal(fate(answered(503, { 'retry-after': '30' }), job, forADay), 'ready');
  t.equal(fate(answered(503, { 'retry-after': '30' }), job, noTime), 'throttled_too_long');
  t.equal(fate(answered(429, { 'retry-after': '30' }), job, forADay), 'scheduled');
  t.equal(fate(answered(429, { 'retry-after': '30' }), { throttles: 100 }, forADay), 'ready');
  const stated = { retry: { max_throttles: 7 } };
  t.equal(fate(answered(429), { throttles: 7 }, stated), 'throttled_too_long');
  t.equal(fate(answered(429), { ...job, throttles: 7 }, stated), 'scheduled');
  t.equal(fate(answered(429), { throttles: 100, maxAttempts: 5 }, forADay), 'throttled_too_long');
});

t.test('lookups go on while the API is down and the job has time', async (t) => {
  const job = { ...order, outcomeUnknown: true, reconcileFailures: 100, failingAgeMs: hourMs };
  t.equal(fate(answered(502), job, { ...forADay, lookups }, decideLookup), 'scheduled');
  t.equal(fate(answered(408), job, { ...forADay, lookups }, decideLookup), 'scheduled');
  t.equal(fate(answered(502), job, { ...noTime, lookups }, decideLookup), 'outcome_unknown');
  t.equal(fate(answered(400), job, { ...forADay, lookups }, decideLookup), 'outcome_unknown');
});

t.test('the probe of a path passes with any response that does not say that the API is down', async (t) => {
  const probe = (result: CallResult, definition = {}) => {
    const { verdict, next, outcome, charge } = decidePathProbe(claimedJob(), upstream(definition), result, context);
    t.strictSame([next.kind, outcome, charge], ['ready', null, 'none']);
    return verdict;
  };
  for (const result of [answered(408), answered(500), answered(503), timeout, noConnection])
    t.equal(probe(result), 'failed');
  t.equal(probe(answered(200), maintenance), 'failed');
  t.equal(probe(answered(429)), 'throttled');
  for (const status of [200, 301, 401, 404]) t.equal(probe(answered(status)), 'passed');
});

t.test(
  'an omitted time is a day, unless the attempts are stated, and bounds doubts if each repeat can take effect',
  async (t) => {
    const keyless = { idempotency_header: null };
    for (const [definition, seconds, isBound] of [
      [{}, 86_400, false],
      [keyless, 86_400, false],
      [{ on_unknown: 'resend', retry_statuses: [500] }, 86_400, false],
      [{ ...keyless, on_unknown: 'hold', retry_statuses: [409, 499] }, 86_400, false],
      [{ retry: { max_attempts: null, base_ms: 1 } }, 86_400, false],
      [{ retry: { max_attempts: 5 } }, 0, false],
      [{ retry: { max_attempts: 4 } }, 0, false],
      [{ retry: { max_attempts: 6 } }, 0, false],
      [{ ...keyless, on_unknown: 'resend' }, 86_400, true],
      [{ ...keyless, retry_statuses: [409, 500] }, 86_400, true],
      [{ ...keyless, rules: [{ status: '5xx', then: 'retry' }] }, 86_400, true],
      [{ ...keyless, rules: [{ status: 500, method: 'GET', then: 'retry' }] }, 86_400, false],
      [{ ...keyless, rules: [{ status: 500, contains: 'locked', then: 'retry' }] }, 86_400, false],
      [{ ...keyless, on_unknown: 'resend', retry: { max_attempts: 2, for_s: 7 } }, 7, false],
      [noTime, 0, false],
    ] as const) {
      const terms = upstream(definition);
      t.strictSame([retryForSeconds(terms), boundsDoubts(terms)], [seconds, isBound], JSON.stringify(definition));
    }
  },
);

t.test('under `resend`, only its attempts bound a call that can take effect twice', async (t) => {
  const resend = { idempotency_header: null, on_unknown: 'resend' };
  const last = { attemptsUsed: 4, failingAgeMs: minuteMs };
  for (const result of [answered(500), timeout]) {
    t.equal(fate(result, last, resend), 'attempts_exhausted');
    t.equal(fate(result, { ...last, attemptsUsed: 3 }, resend), 'scheduled');
    t.equal(fate(result, { ...last, method: 'PUT' }, resend), 'scheduled');
    t.equal(fate(result, { ...last, supersede: true }, resend), 'scheduled');
    t.equal(fate(result, last, { ...resend, ...forADay }), 'scheduled', 'a stated time applies');
  }
  for (const result of [answered(503), noConnection]) t.equal(fate(result, last, resend), 'scheduled');
  t.equal(fate(answered(200), last, { ...resend, ...maintenance }), 'scheduled');
  t.equal(fate(answered(200), last, { ...resend, rules: [{ status: 200, then: 'retry' }] }), 'attempts_exhausted');
  const searched = { ...resend, lookups };
  const lost = { ...order, ...last, attemptsUsed: 5, outcomeUnknown: true };
  t.equal(fate(answered(404), lost, searched, decideLookup), 'attempts_exhausted', 'whatever a lookup says');
  t.equal(fate(answered(502), { ...lost, reconcileFailures: 100 }, searched, decideLookup), 'scheduled');
});
