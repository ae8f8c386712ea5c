/** Draws the scenario of a seed: a few lanes with a few jobs, and troubles that meet them. */
import { Dice } from '../dice.ts';
import type { Limit } from '../scenario.ts';
import { baseUrl, type Jobs, type Place, placeOf, type Reply, type TargetScenario, type Trouble } from './scenario.ts';
import { withStory } from './stories.ts';

const throttles: Reply[] = [
  { status: 429 },
  { status: 429, retryAfterS: 1 },
  { status: 429, retryAfterS: 3 },
  { status: 503, retryAfterS: 2 },
];
const failures = ([500, 502, 503, 504, 'no connection', 'timeout'] as const).map((status): Reply => ({ status }));
const badReplies = [
  ...throttles,
  ...([400, 401, 401, 401, 500, 503, 'timeout'] as const).map((status) => ({ status })),
];
const addresses = [
  'https://one.example.test',
  'https://one.example.test/v2',
  'https://two.example.test',
  `${baseUrl}/v2`,
];

export function drawTargets(seed: number): TargetScenario {
  const dice = new Dice(-seed);
  if (seed % 20 === 4) return withBookings(dice, drawBriefTroubles(seed));
  return dice.next() < 0.6 ? withStory(dice, drawBriefTroubles(seed)) : drawBriefTroubles(seed);
}

/** An even pace books the calls, and a throttle arrives among them. */
function withBookings(dice: Dice, drawn: TargetScenario): TargetScenario {
  const { upstreams, definition, limits, events } = drawn;
  const spread: Limit = { limit: 40, per: 1, algorithm: 'sliding_window', upstreams };
  const reply = { status: 429, retryAfterS: 1 };
  return {
    ...drawn,
    definition: { ...definition, pace: 'even' },
    limits: { ...limits, spread },
    workers: drawn.workers.map(() => 16),
    events: events.map((jobs) => ({ ...jobs, atMs: jobs.atMs % 50 })),
    troubles: [{ kind: 'throttle', at: placeOf(drawn, dice.pick(events)).target, fromMs: 0, forMs: 500, reply }],
  };
}

/** Calls of milliseconds, and troubles of seconds. */
export function drawBriefTroubles(seed: number): TargetScenario {
  const dice = new Dice(seed);
  const upstreams = dice.next() < 0.15 ? ['u0', 'u1'] : ['u0'];
  const queues = Object.fromEntries(
    dice.several(1, 2, (nth) => [`q${nth}`, { ...dice.maybe(0.25, { ordering: 'fifo' }) }]),
  );
  const keys = ['a', 'b', 'c'].slice(0, dice.int(1, 3));
  const accounts = {
    ...dice.maybe(0.2, { '': { oauth: true } }),
    ...Object.fromEntries(
      keys
        .filter(() => dice.next() < 0.75)
        .map((key) => [
          key,
          { ...dice.maybe(0.6, { base_url: dice.pick(addresses) }), ...dice.maybe(0.3, { oauth: true }) },
        ]),
    ),
  };
  const limit = (): Limit => ({
    limit: dice.pick([null, null, 100, 3]),
    per: 1,
    algorithm: 'sliding_window',
    ...dice.pick([{ upstreams }, { upstreams }, { queues: ['q0'] }]),
  });
  const limits = {
    ...dice.maybe(0.55, { each: { ...limit(), by_partition: true, ...dice.maybe(0.15, { shares_cooldown: true }) } }),
    ...dice.maybe(0.2, { all: { ...limit(), ...dice.maybe(0.7, { shares_cooldown: true }) } }),
  };
  const lanes = dice.several(1, 4, (nth) => ({
    tenant: 'default',
    upstream: dice.pick(upstreams),
    queue: dice.pick(Object.keys(queues)),
    ...dice.maybe(0.9, { partitionKey: keys[nth % keys.length]! }),
  }));
  const drawJobs = (): Omit<Jobs, 'id'> => ({
    kind: 'submit',
    atMs: dice.pick([0, dice.int(0, 1500), dice.int(0, 6000)]),
    count: dice.int(1, 3),
    ...dice.pick(lanes),
    callMs: dice.pick([5, 5, 40, 300]),
  });
  const events = [
    ...dice.several(0, dice.pick([1, 1, 2]), () => ({ ...drawJobs(), count: 1, bad: dice.pick(badReplies) })),
    ...dice.several(3, 6, () => ({ ...drawJobs(), ...dice.maybe(0.12, { once: true }) })),
  ].map((jobs, id): Jobs => ({ ...jobs, id }));
  const hasTokens = Object.values(accounts).some(({ oauth }) => oauth);
  const scenario: TargetScenario = {
    seed,
    upstreams,
    definition: {
      ...dice.maybe(0.2, { pace: dice.pick(['even', 'off']) }),
      retry: { for_s: 0, max_attempts: dice.int(2, 3), max_throttles: 5, base_ms: dice.pick([100, 500]), cap_ms: 1000 },
      outage: { failures: dice.int(2, 4), max_s: dice.pick([2, 20, 20, 20]) },
    },
    accounts,
    tokens: { ...dice.maybe(0.4, { lifeS: dice.pick([4, 6]) }), ...dice.maybe(0.4, { endsOld: true }) },
    queues,
    limits,
    workers: dice.several(1, dice.pick([1, 2, 3]), () => dice.pick([1, 2, 4, 8])),
    events,
    troubles: dice.several(0, 3, () => {
      const jobs = dice.pick(events);
      const fromMs = Math.max(0, jobs.atMs + dice.pick([-500, 0, 20]));
      return drawTrouble(dice, placeOf({ upstreams, accounts, limits }, jobs), fromMs, hasTokens);
    }),
  };
  const readsHeaders = scenario.troubles.some(({ kind }) => kind === 'quota') && dice.next() < 0.8;
  if (!readsHeaders) return scenario;
  return { ...scenario, definition: { ...scenario.definition, rate_headers: dice.pick(['auto', 'delta'] as const) } };
}

function drawTrouble(dice: Dice, { target, origin, credentials }: Place, fromMs: number, hasTokens: boolean): Trouble {
  const span = { fromMs, forMs: dice.pick([dice.int(1, 500), dice.int(500, 3000)]) };
  const longSpan = { fromMs, forMs: dice.int(500, 8000) };
  const outage: Trouble = { kind: 'outage', at: dice.pick([target, origin]), ...longSpan, reply: dice.pick(failures) };
  const throttle: Trouble = { kind: 'throttle', at: target, ...span, reply: dice.pick(throttles) };
  const ofTokens: Trouble[] = [
    { kind: 'revocation', at: credentials, ...span },
    { kind: 'token error', at: credentials, ...span, status: dice.pick([400, 503]) },
  ];
  return dice.pick<Trouble>([
    outage,
    outage,
    throttle,
    throttle,
    { kind: 'quota', at: target, ...longSpan, size: dice.int(1, 4), perS: dice.int(1, 3), tells: 'headers' },
    { kind: 'lock', at: credentials, ...span, reply: { status: 401 } },
    ...(hasTokens ? ofTokens : []),
  ]);
}
