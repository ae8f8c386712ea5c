/** What a job waits for, from facts alone: each cause by itself, several at once, and how long a window takes for a place. */

import t from 'tap';
import { causeOf } from '../../../../src/engine/decisions/reports/cause.ts';
import { type RateLimit, rateLimitSchema } from '../../../../src/engine/model/definitions/definitions.ts';
import { emptyWindow, rollWindow, type WindowState } from '../../../../src/engine/model/windows/rate-window.ts';
import { explainWait, type WaitFacts, type WindowFacts } from '../../../../src/features/jobs/explain.ts';
import { chargeWindow } from '../../../support/charge-window.ts';
import { exampleNow, examples } from '../../../support/obstacles.ts';
import { containing, strictly } from '../../../support/patterns.ts';

const second = 1_000_000;
const nowUs = 1_790_000_000 * second;

const queuePaused = { ...examples.paused, kind: 'queue', name: 'default' } as const;
const limitPaused = { ...examples.paused, kind: 'limit', name: 'ten' } as const;
const at = (us: number) => new Date(us / 1000).toISOString();

function facts(overrides: Partial<WaitFacts> = {}): WaitFacts {
  return {
    nowUs,
    batchId: 'b-1',
    state: 'ready',
    reason: null,
    queue: 'default',
    upstream: 'api',
    cost: 1,
    costs: {},
    costFactors: {},
    calls: 0,
    partitionKey: null,
    obstacles: [],
    dueAtUs: null,
    lease: null,
    ahead: { count: 0, cost: 0 },
    fifo: null,
    windows: [],
    ...overrides,
  };
}

function ruleOf(definition: Partial<RateLimit>): RateLimit {
  return rateLimitSchema.parse({ limit: 10, per: 60, upstreams: ['api'], ...definition });
}

/** A window in which so much was admitted just now. */
function used(rule: RateLimit, cost: number): WindowState {
  return chargeWindow(rollWindow(emptyWindow(rule, nowUs), rule, nowUs), rule, nowUs, cost);
}

function windowOf(definition: Partial<RateLimit>, more: Partial<WindowFacts> & { cost?: number } = {}): WindowFacts {
  const rule = ruleOf(definition);
  const { cost = 0, ...rest } = more;
  return { name: 'ten', partitionKey: null, rule, stored: used(rule, cost), ...rest };
}

function kinds(overrides: Partial<WaitFacts>): string[] {
  return explainWait(facts(overrides)).waitingOn.map(({ kind }) => kind);
}

t.test('slots: taken ones are waited for, by a job that is runnable all the same', async (t) => {
  const { runnable, waitingOn } = explainWait(facts({ obstacles: [examples.no_slots] }));
  t.equal(runnable, true);
  t.match(
    waitingOn,
    strictly([{ kind: 'slot', name: null, untilUs: null, detail: causeOf(examples.no_slots, exampleNow) }]),
  );
  const none = explainWait(facts({ obstacles: [examples.no_workers] }));
  t.match(none, strictly({ runnable: true, waitingOn: [{ kind: 'slot', detail: /No worker is running/ }] }));
  t.same(kinds({ obstacles: [queuePaused, examples.no_workers] }), ['queue_paused'], 'not what it waits for');
});

t.test('cooldowns: until their time, and after it while the ramp is full', async (t) => {
  const cooldown = { ...examples.cooldown, partitions: 1, partition_keys: ['a'], until: at(nowUs + 1000) };
  t.match(
    explainWait(facts({ obstacles: [cooldown] })),
    strictly({
      runnable: false,
      waitingOn: [{ kind: 'cooldown', name: 'api', partitionKey: 'a', untilUs: nowUs + 1000, detail: /429/ }],
    }),
  );
  const failover = { ...examples.cooldown, reason: 'failover', status: null, is_failover: true } as const;
  t.match(explainWait(facts({ obstacles: [failover] })).waitingOn[0]!.detail, /may have forgotten calls/);
  t.same(kinds({ obstacles: [{ ...examples.probing, room: 1 }] }), [], 'a probe may go');
  t.match(
    explainWait(facts({ obstacles: [examples.probing] })).waitingOn,
    strictly([{ kind: 'cooldown', untilUs: null }]),
  );
});

t.test('windows: used up, paused, of limit 0, too full for its cost, or with enough calls in flight', async (t) => {
  t.same(kinds({ windows: [windowOf({}, { cost: 9 })] }), [], 'one is left');
  const { runnable, waitingOn } = explainWait(facts({ windows: [windowOf({}, { cost: 10, partitionKey: 'a' })] }));
  t.equal(runnable, false);
  t.match(
    waitingOn,
    strictly([
      { kind: 'window', name: 'ten', partitionKey: 'a', detail: 'the rate limit ten (10 per 60 s) has 0 left' },
    ]),
  );
  t.ok(waitingOn[0]!.untilUs! > nowUs + 60 * second && waitingOn[0]!.untilUs! < nowUs + 62 * second);
  const bucket = windowOf({ algorithm: 'token_bucket', limit: 3, per: 2, burst: 8 }, { cost: 8 });
  t.match(
    explainWait(facts({ windows: [bucket] })).waitingOn,
    strictly([{ detail: containing('(8 at once, then 3 per 2 s) has 0 left') }]),
  );
  const daily = windowOf({ algorithm: 'calendar_window', calendar: 'day' }, { cost: 10 });
  t.match(
    explainWait(facts({ windows: [daily] })).waitingOn,
    strictly([{ detail: containing('(10 per day) has 0 left') }]),
  );
  t.match(
    explainWait(facts({ windows: [windowOf({})], obstacles: [limitPaused] })).waitingOn,
    strictly([{ kind: 'window', untilUs: null, detail: /paused/ }]),
  );
  t.match(
    explainWait(facts({ windows: [windowOf({ limit: 0 })], obstacles: [{ ...limitPaused, is_zero: true }] })).waitingOn,
    strictly([{ kind: 'window', untilUs: null, detail: /0/ }]),
  );
  t.match(
    explainWait(facts({ cost: 3, windows: [windowOf({}, { cost: 8 })] })).waitingOn,
    strictly([{ kind: 'window', detail: 'the rate limit ten (10 per 60 s) has 2 left, but this job needs 3' }]),
  );
  t.match(
    explainWait(facts({ cost: 11, windows: [windowOf({})] })).waitingOn,
    strictly([{ kind: 'window', untilUs: null, detail: /fail/ }]),
  );
  t.match(
    explainWait(facts({ obstacles: [examples.in_flight] })).waitingOn,
    strictly([{ kind: 'window', untilUs: null, detail: /in flight/ }]),
  );
  t.same(kinds({ windows: [windowOf({ max_in_flight: 2 })] }), []);
  t.same(kinds({ windows: [windowOf({ limit: null, max_in_flight: 2 })], ahead: { count: 9, cost: 9 } }), []);
  t.same(kinds({ windows: [windowOf({}, { stored: null })] }), [], 'one that nothing was admitted through');
});

t.test(
  'a window that those before it will use up is waited for; slots come first where the window is open',
  async (t) => {
    const ahead = { count: 10, cost: 10 };
    const windows = [windowOf({}, { cost: 0 })];
    const full = [examples.no_slots];
    t.match(
      explainWait(facts({ windows, ahead })),
      strictly({
        runnable: false,
        position: 11,
        waitingOn: [
          { kind: 'window', detail: containing('(10 per 60 s) has 10 left, and it waits behind 10 jobs of its lane') },
        ],
      }),
    );
    t.same(kinds({ windows, ahead, obstacles: full }), ['slot', 'window']);
    t.same(
      kinds({ windows: [windowOf({}, { cost: 10 })], ahead, obstacles: [...full, examples.full] }),
      ['window'],
      'slots are not the matter',
    );
    t.same(kinds({ windows, ahead: { count: 9, cost: 9 }, obstacles: full }), ['slot']);
  },
);

t.test('a stopped lane tells which answer stopped it, and what to do', async (t) => {
  const stop = { ...examples.stop, partition_keys: ['acct_1'], since: '2026-01-01T00:00:00.123456+00:00' };
  const { runnable, waitingOn } = explainWait(facts({ partitionKey: 'acct_1', obstacles: [stop] }));
  t.equal(runnable, false);
  t.match(waitingOn, strictly([{ kind: 'stopped', name: 'api', partitionKey: 'acct_1', untilUs: null }]));
  for (const part of ['j-1', '401', 'bad key', '2026-01-01T00:00:00.123Z', 'POST /v1/batches/b-1/resume']) {
    t.ok(waitingOn[0]!.detail.includes(part), part);
  }
  t.match(
    explainWait(facts({ obstacles: [examples.checking] })).waitingOn,
    strictly([{ kind: 'stopped', detail: /One more call checks .* Job j-1 / }]),
  );
  t.same(kinds({ state: 'scheduled', dueAtUs: nowUs + second, obstacles: [stop] }), ['scheduled', 'stopped']);
  t.same(
    kinds({ state: 'held', reason: 'outcome_unknown', obstacles: [stop] }),
    ['held'],
    'a held job does not wait for the lane',
  );
});

t.test('the advice names the account that needs credentials, and the queue that is paused', async (t) => {
  const detailOf = (overrides: Partial<WaitFacts>) => explainWait(facts(overrides)).waitingOn[0]!.detail;
  const stop = { ...examples.stop, of_account: true, partition_keys: ['a/1'] };
  const detail = detailOf({ partitionKey: 'a/1', obstacles: [stop] });
  t.ok(detail.includes('New credentials continue its jobs (PATCH /admin/upstreams/api/accounts/a%2F1)'), detail);
  t.equal(detailOf({ obstacles: [queuePaused] }), 'The queue default is paused. Resume it.');
});

t.test('scheduled, running, ended', async (t) => {
  t.match(
    explainWait(facts({ state: 'scheduled', dueAtUs: nowUs + second })),
    strictly({
      runnable: false,
      position: 1,
      waitingOn: [{ kind: 'scheduled', untilUs: nowUs + second, detail: /run_at/ }],
    }),
  );
  t.match(
    explainWait(facts({ state: 'scheduled', dueAtUs: nowUs + second, calls: 2 })).waitingOn,
    strictly([{ detail: /backoff/ }]),
  );
  t.match(
    explainWait(facts({ state: 'scheduled', dueAtUs: nowUs + second, reason: 'missing_secret' })).waitingOn,
    strictly([{ detail: /missing_secret/ }]),
  );
  const cooling = (us: number) => [queuePaused, { ...examples.cooldown, until: at(us) }];
  const due = { state: 'scheduled', dueAtUs: nowUs + second } as const;
  t.same(kinds({ ...due, obstacles: cooling(nowUs + 2 * second) }), ['scheduled', 'queue_paused', 'cooldown']);
  t.same(kinds({ ...due, obstacles: cooling(nowUs + 1000) }), ['scheduled', 'queue_paused'], 'over by then');
  t.same(
    kinds({ ...due, obstacles: [examples.full], windows: [windowOf({}, { cost: 10 })] }),
    ['scheduled'],
    'who knows of the window then',
  );

  const lease = { workerId: 'w', expiresAtUs: nowUs + second };
  t.match(
    explainWait(facts({ state: 'running', lease })),
    strictly({
      runnable: false,
      position: null,
      waitingOn: [{ kind: 'lease', name: 'w', untilUs: nowUs + second, detail: /under way/ }],
    }),
  );
  t.match(
    explainWait(facts({ state: 'running', lease: { ...lease, expiresAtUs: nowUs } })).waitingOn,
    strictly([{ detail: /lost/ }]),
  );
  t.match(
    explainWait(facts({ state: 'failed', reason: 'attempts_exhausted' })),
    strictly({
      runnable: false,
      position: null,
      waitingOn: [{ kind: 'ended', name: 'failed', detail: /attempts_exhausted/ }],
    }),
  );
});

t.test('the calls before a job count for a period and the slack, not for their permits', async (t) => {
  const windows = [windowOf({ per: 1 })];
  const { waitingOn } = explainWait(facts({ windows, ahead: { count: 1_000, cost: 1_000 } }));
  t.equal((waitingOn[0]!.untilUs! - nowUs) / second, 103);
});
