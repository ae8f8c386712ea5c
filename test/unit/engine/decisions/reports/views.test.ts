/** Every obstacle through every view. Each member of `Obstacle` needs a row here. */
import t from 'tap';
import { causeOf } from '../../../../../src/engine/decisions/reports/cause.ts';
import {
  type Condition,
  limitCondition,
  sampledCondition,
  unfinishedCondition,
  upstreamCondition,
} from '../../../../../src/engine/decisions/reports/condition.ts';
import { isOfSingleJobs, type Obstacle } from '../../../../../src/engine/decisions/reports/obstacle.ts';
import {
  heldByOf,
  type UpstreamState,
  upstreamState,
  type WindowState,
  windowState,
} from '../../../../../src/engine/decisions/reports/states.ts';
import { hasEta, traitsOf, traitsTable } from '../../../../../src/engine/decisions/reports/traits.ts';
import type { OverviewProblem as Problem } from '../../../../../src/features/advice/schemas.ts';
import { explainWait, type WaitKind } from '../../../../../src/features/jobs/explain.ts';
import { examples, exampleNow as now } from '../../../../support/obstacles.ts';
import { problemOf } from '../../../../support/overview-problems.ts';
import { strictly } from '../../../../support/patterns.ts';

type Row = readonly [
  batch: Condition['state'],
  explain: WaitKind | null,
  problem: Problem['kind'] | null,
  upstream: UpstreamState,
  window: WindowState,
  hasEta: boolean,
];

const members: Record<Obstacle['is'], Row> = {
  commits_hang: ['waiting', 'slot', 'commits_hang', 'open', 'open', false],
  disk_full: ['waiting', null, 'database', 'open', 'open', false],
  outcomes_unwritten: ['waiting', null, 'unwritten_outcomes', 'open', 'open', false],
  restored: ['paused', 'upstream_paused', 'paused', 'paused', 'paused', false],
  no_workers: ['waiting', 'slot', 'no_workers', 'open', 'open', false],
  no_slots: ['processing', 'slot', null, 'open', 'open', true],
  overload: ['processing', 'pace', null, 'open', 'open', true],
  unreadable: ['waiting', 'slot', 'unreadable_definition', 'open', 'open', false],
  missed_permits: ['waiting', 'window', 'not_starting', 'open', 'open', false],
  process_limit: ['processing', 'window', null, 'open', 'open', true],
  paused: ['paused', 'upstream_paused', 'paused', 'paused', 'open', false],
  stop: ['stopped', 'stopped', 'stopped', 'stopped', 'open', false],
  checking: ['processing', 'stopped', null, 'open', 'open', true],
  no_token: ['waiting', 'token', 'no_token', 'open', 'open', false],
  unsent: ['outage', null, 'cannot_connect', 'open', 'open', false],
  outage: ['outage', 'cooldown', 'cooling', 'cooling', 'cooling', false],
  cooldown: ['cooling', 'cooldown', 'cooling', 'cooling', 'cooling', true],
  probing: ['probing', 'cooldown', null, 'probing', 'probing', true],
  pace: ['slowed', 'pace', 'slowed', 'slowed', 'open', true],
  concurrency: ['slowed', 'pace', 'slowed', 'slowed', 'open', true],
  full: ['exhausted', 'window', null, 'open', 'exhausted', true],
  lost_zone: ['processing', null, 'unknown_time_zone', 'open', 'open', false],
  in_flight: ['processing', 'window', null, 'open', 'open', true],
  saved: ['processing', 'window', null, 'open', 'open', true],
  retry_debt: ['processing', 'retries', null, 'open', 'open', true],
  order: ['processing', 'fifo', null, 'open', 'open', true],
  failing: ['processing', null, 'failing', 'open', 'open', true],
};

const account = { partitions: 1, partition_keys: ['acme'] };
const revoked = { ...examples.stop, ...account, refused: true, of_account: true };
const soon = new Date(now.getTime() + 500).toISOString();
const even = { ...examples.pace, status: null, until: soon };

const variants: ReadonlyArray<readonly [string, Obstacle, Row]> = [
  ['a revoked grant', revoked, ['stopped', 'stopped', 'stopped', 'open', 'open', false]],
  [
    'a paused queue',
    { ...examples.paused, kind: 'queue', name: 'default' },
    ['paused', 'queue_paused', 'paused', 'open', 'open', false],
  ],
  [
    'a limit of 0',
    { ...examples.paused, kind: 'limit', name: 'ten', is_zero: true },
    ['paused', 'window', 'paused', 'open', 'paused', false],
  ],
  [
    'a first token',
    { ...examples.no_token, failures: 0, error: null },
    ['processing', 'token', null, 'open', 'open', true],
  ],
  [
    'a window that opens at once',
    { ...examples.full, until: soon },
    ['processing', 'window', null, 'open', 'exhausted', true],
  ],
  ['an even pace', even, ['processing', 'pace', null, 'open', 'open', true]],
  [
    'a refused connection',
    { ...examples.unsent, error: 'ECONNREFUSED' },
    ['processing', null, null, 'open', 'open', true],
  ],
];

const limit = { name: 'ten', by_partition: true, upstreams: ['api'] };
const jobs = { scheduled: 0, ready: 1, running: 0, succeeded: 0, failed: 0, held: 0, cancelled: 0, expired: 0 };
const job = {
  nowUs: now.getTime() * 1000,
  batchId: 'b-1',
  state: 'ready',
  reason: null,
  queue: 'default',
  upstream: 'api',
  partitionKey: null,
  cost: 1,
  costs: {},
  costFactors: {},
  calls: 0,
  dueAtUs: null,
  lease: null,
  ahead: { count: 0, cost: 0 },
  fifo: null,
  windows: [],
} as const;

t.test('each row of the table has an example, and its views here', async (t) => {
  const reasons = Object.keys(traitsTable).sort();
  t.strictSame(Object.keys(examples).sort(), reasons);
  t.strictSame(Object.keys(members).sort(), reasons);
  for (const [reason, { is }] of Object.entries(examples)) t.equal(is, reason);
});

const rows = Object.values(examples).map((obstacle) => [obstacle.is, obstacle, members[obstacle.is]] as const);

for (const [name, obstacle, expected] of [...rows, ...variants]) {
  t.test(`the views agree about ${name}`, async (t) => {
    const obstacles = [obstacle];
    const batch = unfinishedCondition('processing', jobs, obstacles, now);
    const [wait] = explainWait({ ...job, obstacles }).waitingOn;
    const problem = problemOf(obstacle, now);
    const upstream = upstreamState(obstacles, 'api', now);
    t.strictSame(
      [
        batch.state,
        wait?.kind ?? null,
        problem?.kind ?? null,
        upstream.state,
        windowState(obstacles, limit, now),
        hasEta(obstacles),
      ],
      expected,
    );

    const { blocks, ends } = traitsOf(obstacle);
    t.strictSame(sampledCondition('processing', true, obstacles, now), batch, 'a list says what a single read says');
    t.equal(heldByOf(obstacles) !== null, batch.state === 'stopped', 'held_by is set for a stopped batch');
    if (blocks) t.ok(wait, 'explain names what blocks');
    if (ends !== 'itself')
      t.ok(problem !== null && batch.cause !== null, 'what has no end is a problem and a condition');
    if (problem?.needs_action && !isOfSingleJobs(obstacle))
      t.equal(hasEta(obstacles), false, 'work that needs a person has no ETA');

    const sentence = causeOf(obstacle, now).slice(0, -1);
    for (const text of [batch.cause, problem?.title])
      if (text != null) t.equal(text.slice(0, sentence.length), sentence);
    if (wait) t.ok(wait.detail.startsWith(causeOf({ ...obstacle, until: null }, now)), 'explain has the same words');
    const ofWindow = limitCondition(obstacles, limit, now, { isOneWindow: true });
    const isOfLimit = obstacle.kind === 'upstream' || obstacle.kind === 'limit' || obstacle.is === 'restored';
    if (isOfLimit && batch.state !== 'processing') t.strictSame(ofWindow, batch);
    else t.equal(ofWindow.state, 'open');
    if (obstacle.kind === 'upstream') {
      const cause = obstacle === even ? null : batch.cause;
      const isOpen = obstacle === revoked || batch.state === 'processing';
      t.strictSame(upstreamCondition(obstacles, 'api', now), isOpen ? { ...batch, state: 'open', cause } : batch);
    }
    if (batch.until === null) return;
    const times = [new Date(wait!.untilUs! / 1000).toISOString(), problem?.until, upstream.until];
    t.strictSame([...new Set(times.filter((time) => time != null))], [batch.until], 'all name the same end');
  });
}

t.test('a ramp hides a lack of slots only while it holds calls back', async (t) => {
  for (const room of [0, 5]) {
    const obstacles = [{ ...examples.probing, room }, examples.no_slots];
    const cause = room === 0 ? /step by step/ : /All 8 worker slots/;
    t.match(upstreamCondition(obstacles, 'api', now).cause, strictly(cause));
    t.match(unfinishedCondition('processing', jobs, obstacles, now).cause, strictly(cause));
  }
});

t.test('an obstacle is not the condition of a batch whose last jobs are running', async (t) => {
  const running = { ...jobs, scheduled: 0, ready: 0, running: 1 };
  t.equal(unfinishedCondition('processing', running, [examples.paused], now).state, 'processing');
});

t.test('a stop says whether and when Sluice tries again', async (t) => {
  const textsOf = (until: string | null) => {
    const stop = { ...examples.stop, until, has_untried: false };
    const batch = unfinishedCondition('processing', jobs, [stop], now);
    const problems = [stop, { ...stop, ...account, of_account: true }].map((each) => problemOf(each, now)!);
    t.strictSame([batch.state, batch.until, problems[0]!.needs_action], ['stopped', null, true]);
    const advice = problems.flatMap((each) => [each.advice, each.cure!.advice]);
    return [batch.cause, upstreamCondition([stop], 'api', now).cause, ...advice];
  };
  for (const text of textsOf('2026-09-21T14:30:00Z')) t.match(text, /Sluice tries again at 14:30 UTC\./);
  for (const text of textsOf('2026-09-21T14:00:00Z')) t.match(text, /Sluice tries again as soon as/);
  for (const text of textsOf(null)) t.notMatch(text, /tries again/);
});

t.test('an even pace is named only if nothing else is, or beside failing jobs', async (t) => {
  const views = (obstacles: readonly Obstacle[]) => [
    unfinishedCondition('processing', jobs, obstacles, now),
    sampledCondition('processing', true, obstacles, now),
    limitCondition(obstacles, limit, now, { backlogAt: now }),
  ];
  for (const other of [...Object.values(examples), { ...examples.full, until: soon }]) {
    const expected = views([other]).map((each) => ({ ...each, cause: each.cause ?? causeOf(even, now) }));
    if (isOfSingleJobs(other)) expected[0]!.cause = `${causeOf(even, now)} ${expected[0]!.cause}`;
    t.strictSame(views([even, other]), expected, other.is);
  }
});

t.test('a near time has its seconds', async (t) => {
  const causeUntil = (until: string) => causeOf({ ...examples.cooldown, until }, new Date('2026-09-21T18:00:13Z'));
  t.match(causeUntil('2026-09-21T18:00:43Z'), /until 18:00:43 UTC/);
  t.match(causeUntil('2026-09-21T18:30:43Z'), /until 18:30 UTC/);
});

t.test('a stop by a 402 does not blame the credentials', async (t) => {
  for (const of_account of [false, true]) {
    const { advice, cure } = problemOf({ ...examples.stop, ...account, status: 402, of_account }, now)!;
    t.notMatch(advice, /credentials/);
    t.equal(cure?.label, 'Resume');
  }
});

t.test('a cooldown names "even" only for the pace of its own upstream', async (t) => {
  const causeWith = (name: string) =>
    unfinishedCondition('processing', jobs, [examples.cooldown, { ...examples.pace, name, could_be_even: true }], now)
      .cause;
  t.match(causeWith('api'), /cooling.*"even" on api/);
  t.notMatch(causeWith('other'), /"even"/);
});
