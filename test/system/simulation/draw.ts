/** Draws the scenario of a seed. Most are short and disorderly. Four in twenty are contests of backlogs. */
import { Dice } from './dice.ts';
import {
  capacityOf,
  type Event,
  type Limit,
  type Outcome,
  refillMs,
  type Scenario,
  type Submission,
} from './scenario.ts';

const outcomes: Outcome[] = ['success', 'failure', 'retry', 'throttle', 'bare_throttle', 'never_left', 'hold', 'stop'];
const algorithms = ['sliding_window', 'fixed_window', 'token_bucket'] as const;

export function drawScenario(seed: number): Scenario {
  const dice = new Dice(seed);
  const special = {
    0: drawShares,
    3: drawHeldBack,
    7: drawStopInOrder,
    10: drawCrowd,
    13: drawRush,
    19: drawSteadyRate,
  }[seed % 20];
  if (special !== undefined) return { seed, ...special(dice) };
  const drawn = drawDisorder(dice);
  return { seed, ...drawn, ...dice.maybe(0.2, { paced: [dice.pick(drawn.upstreams)] }) };
}

/** The disorder of a seed, in which the first limit has partitions, and accounts size the limits and change their sizes. */
export function drawWithAccounts(seed: number): Scenario {
  const dice = new Dice(seed);
  const { upstreams, limits, events, ...rest } = drawDisorder(dice);
  const { scope: _, ...first } = limits.l0!;
  const keys = ['x', 'x', 'y'];
  const sizings = dice.several(1, 5, (): Event => {
    const limit = dice.pick([0, dice.int(1, 3), dice.int(1, 20), dice.int(1, 20)]);
    const burst = dice.int(1, 12);
    const names = ['l0', dice.pick(Object.keys(limits))];
    return {
      atMs: dice.pick([0, dice.int(0, 3000), dice.int(0, 20_000)]),
      kind: 'size',
      upstream: dice.pick(upstreams),
      partitionKey: dice.pick(keys),
      sizes: Object.fromEntries(
        names.map((name) => [name, dice.pick([{ limit }, { limit }, { limit, burst }, { burst }])]),
      ),
      ...dice.maybe(limit === 0 ? 1 : 0.2, { forMs: dice.int(1, 6000) }),
    };
  });
  const keyed = events.map((event) =>
    event.kind === 'submit' ? { partitionKey: dice.pick(keys), ...event, count: 2 * event.count } : event,
  );
  const l0 = { ...first, by_partition: true };
  return { ...rest, seed, upstreams, limits: { ...limits, l0 }, events: [...sizings, ...keyed] };
}

type Drawn = Omit<Scenario, 'seed'>;

function drawDisorder(dice: Dice): Drawn {
  const upstreams = dice.several(1, 2, (nth) => `u${nth}`);
  const queueNames = dice.several(1, 2, (nth) => `q${nth}`);
  const queues: Scenario['queues'] = Object.fromEntries(
    queueNames.map((name) => [
      name,
      { ...dice.maybe(0.3, { weight: dice.pick([0.5, 2, 3]) }), ...dice.maybe(0.25, { ordering: 'fifo' }) },
    ]),
  );
  const coverage = () =>
    dice.pick([{ upstreams }, { upstreams: [dice.pick(upstreams)] }, { queues: [dice.pick(queueNames)] }]);
  const limitNames = dice.several(1, 3, (nth) => `l${nth}`);
  const limits = Object.fromEntries(limitNames.map((name) => [name, { ...drawLimit(dice), ...coverage() }]));
  const workers = dice.several(1, 3, () => dice.pick([1, 2, 4, 16]));
  const spanMs = dice.pick([100, 3000, 20_000]);
  const cost = () => dice.pick([1, 2, 2, 3, 4, 6]);

  const events = dice.several(2, 6, (id): Event => {
    const queue = dice.pick(queueNames);
    return {
      atMs: dice.pick([0, dice.int(0, spanMs)]),
      kind: 'submit',
      id,
      count: dice.int(1, 5),
      tenant: dice.pick(['a', 'b', 'c']),
      upstream: dice.pick(upstreams),
      queue,
      ...dice.maybe(0.5, { partitionKey: dice.pick(['x', 'y']) }),
      ...dice.maybe(queues[queue]!.ordering === 'fifo' ? 0 : 0.2, { priority: dice.pick([-5, 100]) }),
      ...dice.maybe(0.4, { cost: cost() }),
      ...dice.maybe(0.3, { costs: { [dice.pick(limitNames)]: cost() } }),
      ...dice.maybe(0.5, { estimate: cost() }),
      ...dice.maybe(0.5, { actual: dice.int(0, 8) }),
      ...dice.maybe(0.15, { runInMs: dice.int(1, 5000) }),
      ...dice.maybe(0.15, { expiresInMs: dice.int(1, 8000) }),
      ...dice.maybe(0.6, { callMs: dice.pick([5, 50, 300, 1500]) }),
      ...dice.maybe(0.4, { outcomes: dice.several(1, 3, () => dice.pick(outcomes)) }),
    };
  });
  const submissions = events.length;
  const disturbances = dice.several(0, 3, (): Event => {
    const atMs = dice.int(0, spanMs + 3000);
    const name = dice.pick(limitNames);
    const { upstreams: overUpstreams = [], queues: overQueues = [] } = limits[name]!;
    const paused = dice.pick([
      { of: 'upstreams', name: dice.pick(upstreams) },
      { of: 'queues', name: dice.pick(queueNames) },
      { of: 'limits', name },
    ]);
    const to = { ...drawLimit(dice), ...dice.pick([{ upstreams: overUpstreams, queues: overQueues }, coverage()]) };
    return dice.pick<Event>([
      { atMs, kind: 'cancel', submission: dice.int(0, submissions - 1), count: dice.int(1, 5) },
      { atMs, kind: 'pause', ...paused, forMs: dice.int(1, 6000) },
      { atMs, kind: 'change', name, to },
      { atMs, kind: 'crash', worker: dice.int(0, workers.length - 1) },
    ]);
  });
  return { upstreams, queues, limits, workers, events: [...events, ...disturbances] };
}

/** Disorder at tens of calls a second, so that refusals and changes meet booked calls. */
function drawRush(dice: Dice): Drawn {
  const drawn = drawDisorder(dice);
  const faster = ({ max_in_flight: _, ...limit }: Limit): Limit => ({
    ...limit,
    per: 1,
    ...dice.maybe(limit.calendar ? 0 : 0.6, {
      algorithm: 'token_bucket',
      limit: dice.int(20, 60),
      burst: dice.int(3, 6),
    }),
  });
  const events = drawn.events.map((event): Event => {
    const atMs = event.atMs % 500;
    if (event.kind === 'change') return { ...event, atMs, to: faster(event.to) };
    return event.kind === 'submit' ? { ...event, atMs, count: 2 * event.count } : { ...event, atMs };
  });
  const limits = Object.fromEntries(Object.entries(drawn.limits).map(([name, limit]) => [name, faster(limit)]));
  return { ...drawn, limits, events, workers: drawn.workers.map(() => 16), ...dice.maybe(0.3, { paced: ['u0'] }) };
}

/** Backlogs under a limit whose room returns several times in each beat. */
function drawSteadyRate(dice: Dice): Drawn {
  const total = dice.pick([20, 30]);
  const kind = dice.pick([{ algorithm: 'sliding_window' }, { algorithm: 'token_bucket', burst: dice.pick([2, 20]) }]);
  const byPartition = dice.maybe(0.3, { by_partition: true });
  const differsIn = dice.pick(byPartition ? ['tenant', 'queue'] : ['tenant', 'queue', 'partitionKey']);
  const job = {
    kind: 'submit',
    upstream: 'u0',
    tenant: 'a',
    queue: 'q0',
    partitionKey: 'x',
    count: 5 * total,
  } as const;
  const events = dice.several(
    1,
    3,
    (id): Event => ({
      ...job,
      id,
      [differsIn]: `q${id}`,
      atMs: id * dice.int(0, 300),
      callMs: dice.pick([5, 50, 150]),
    }),
  );
  return {
    upstreams: ['u0'],
    ...dice.maybe(0.4, { paced: ['u0'] }),
    queues: { q0: {}, q1: {}, q2: {} },
    limits: { shared: { limit: total, per: 1, ...kind, ...byPartition, upstreams: ['u0'] } },
    workers: dice.several(1, 3, () => 32),
    events,
    contest: { untilMs: 4000, rates: { total, usable: events.map(() => null), leastUsed: 0.88 } },
  };
}

function drawLimit(dice: Dice): Limit {
  const size = { limit: dice.int(3, 10), per: dice.pick([1, 1, 2, 2, 2, 5, 60]) };
  const burst = dice.maybe(0.85, { burst: dice.int(3, 10) });
  if (dice.next() < 0.15) return { ...size, algorithm: 'token_bucket', ...burst, scope: 'process' };
  const algorithm = dice.next() < 0.06 ? 'calendar_window' : dice.pick(algorithms);
  return {
    ...size,
    algorithm,
    ...(algorithm === 'token_bucket' && burst),
    ...(algorithm === 'calendar_window' && { calendar: 'hour', per: 1 }),
    ...dice.maybe(0.3, { by_partition: true }),
    ...dice.maybe(0.15, { shares_cooldown: true }),
    ...dice.maybe(0.2, { max_in_flight: dice.int(1, 3), ...dice.maybe(0.3, { limit: null }) }),
    ...dice.maybe(0.2, { cost_from: { add: ['/estimate'] } }),
    ...dice.maybe(0.2, { settle_from: ['/actual'] }),
  };
}

function drawWindow(dice: Dice, limit: number): Limit {
  const algorithm = dice.pick(algorithms);
  return { limit, per: 2, algorithm, ...(algorithm === 'token_bucket' && { burst: limit }) };
}

/** Tenants with backlogs under one limit, which differ in everything that must not matter, and in weight. */
function drawShares(dice: Dice): Drawn {
  const upstreams = dice.several(1, 2, (nth) => `u${nth}`);
  const queues = { q0: {}, q1: {}, heavy: { weight: dice.pick([2, 3]) } };
  const byPartition = dice.maybe(0.3, { by_partition: true });
  const window = drawWindow(dice, dice.int(5, 10));
  const inProcess = window.algorithm === 'token_bucket' && dice.maybe(byPartition ? 0 : 0.3, { scope: 'process' });
  const shared = { ...window, ...byPartition, ...inProcess, upstreams };
  const wide = dice.maybe(0.4, {
    wide: { ...drawWindow(dice, 1000), ...dice.maybe(0.5, { by_partition: true }), upstreams },
  });
  const total = 100;
  let id = 0;
  const events = dice.several(2, 3, (nth) => {
    const own = dice.pick([['q0'], ['q1'], ['q0', 'q1'], ['heavy']]);
    const cost = dice.pick([1, 2, 3, 5]);
    const costs = dice.pick([{ cost }, { costs: { shared: cost } }, { cost: 7, costs: { shared: cost, wide: 40 } }]);
    const atMs = dice.pick([0, 0, dice.int(0, 8000)]);
    const lanes = dice.pick([1, 1, 2, 5]);
    const callMs = dice.pick([1, 1, 30]);
    return dice.several(
      lanes,
      lanes,
      (lane): Event => ({
        atMs,
        kind: 'submit',
        id: id++,
        count: Math.ceil(total / cost / lanes),
        tenant: `t${nth}`,
        upstream: dice.pick(upstreams),
        queue: dice.pick(own),
        partitionKey: byPartition ? 'x' : `k${lane}`,
        ...costs,
        callMs,
      }),
    );
  });
  return {
    upstreams,
    queues,
    limits: { shared, ...wide },
    // With two upstreams, each could use only one of two slots, and that would be a second bottleneck.
    workers: dice.several(1, inProcess ? 1 : 2, () => dice.pick([upstreams.length === 1 ? 2 : 16, 16])),
    events: events.flat(),
    contest: { untilMs: Math.round((total / capacityOf(shared)) * refillMs(shared)), bottleneck: 'shared' },
  };
}

/** Cheap jobs keep each limit used up, out of phase. Then a job comes that is expensive, or under all of them. */
function drawCrowd(dice: Dice): Drawn {
  const queueNames = dice.several(1, 2, (nth) => `q${nth}`);
  const size = dice.int(3, 4);
  const limits = Object.fromEntries(
    queueNames.map((queue) => {
      const window = dice.pick<Limit>([
        drawWindow(dice, size),
        drawWindow(dice, size),
        { ...drawWindow(dice, size), by_partition: true },
        { ...drawWindow(dice, size), by_partition: true },
        { limit: null, per: 1, algorithm: 'sliding_window', max_in_flight: 1 },
        { limit: size, per: 2, algorithm: 'token_bucket', burst: size, scope: 'process' },
      ]);
      return [`of-${queue}`, { ...window, queues: [queue, 'all'] }];
    }),
  );
  const job = { kind: 'submit', upstream: 'u0', partitionKey: 'x', callMs: 470 } as const;
  const periods = 8 * queueNames.length;
  const crowd = queueNames.map(
    (queue, id): Event => ({
      ...job,
      atMs: id * dice.int(1, 1999),
      id,
      count: size * (periods + 2),
      tenant: 'crowd',
      queue,
    }),
  );
  const late: Event = {
    ...job,
    atMs: dice.int(2000, 3000),
    id: crowd.length,
    count: 2,
    tenant: dice.pick(['crowd', 'late', 'late']),
    queue: 'all',
    cost: dice.int(1, size),
  };
  return {
    upstreams: ['u0'],
    queues: Object.fromEntries([...queueNames, 'all'].map((name) => [name, {}])),
    limits,
    workers: dice.several(1, 2, () => 16),
    events: [...crowd, late],
    contest: { untilMs: periods * 2000 },
  };
}

/** A FIFO lane is stopped, and the job that tries next has any outcome. */
function drawStopInOrder(dice: Dice): Drawn {
  const drawn = drawDisorder(dice);
  const [first, ...rest] = drawn.events as [Event & Submission, ...Event[]];
  const { priority: _, ...plain } = first;
  const stopped = { ...plain, queue: 'ordered', count: dice.int(3, 6) };
  const tries = dice.several(1, 3, () => dice.pick<Outcome>([dice.pick(outcomes), 'broken']));
  const queues = { ...drawn.queues, ordered: { ordering: 'fifo' } } as const;
  return { ...drawn, queues, events: [{ ...stopped, outcomes: ['stop', ...tries] }, ...rest] };
}

/** Backlogs under one limit or at one pace. Some lanes can start only one call at a time, or only at their pace. */
function drawHeldBack(dice: Dice): Drawn {
  const kind = dice.pick(['order', 'order', 'pace', 'lanes of one queue', 'one pace']);
  const window = drawWindow(dice, dice.pick([12, 20]));
  const total = window.limit! / window.per;
  const untilMs = 16_000;
  const byPartition = dice.maybe(kind === 'lanes of one queue' ? 0 : 0.4, { by_partition: true });
  const limits: Record<string, Limit> = { shared: { ...window, ...byPartition, upstreams: ['u0', 'u1'] } };
  const tenants = dice.pick([
    ['a', 'a', 'a'],
    ['a', 'b', 'c'],
  ]);
  const paceOfU1 = dice.pick([1, 2, 10]);
  if (kind === 'pace' || kind === 'one pace') {
    // The pace is that of the tightest limit. A large burst keeps this limit from being a second bottleneck.
    const spread = { limit: paceOfU1, per: 1, algorithm: 'token_bucket', burst: 1000 } as const;
    limits.spread = { ...spread, ...(kind === 'one pace' && byPartition), upstreams: ['u1'] };
  }
  const lanes = dice.several(2, 3, (nth) => {
    const bulk = {
      upstream: 'u0',
      queue: `q${nth}`,
      tenant: tenants[nth]!,
      partitionKey: 'x',
      callMs: 20,
      usable: null,
    };
    const callMs = dice.pick([20, 60, 350, 900]);
    const ordered = { ...bulk, queue: `f${nth}`, callMs, usable: 1000 / callMs };
    if (kind === 'one pace')
      return { ...bulk, upstream: 'u1', queue: tenants[1] === 'a' ? bulk.queue : dice.pick(['q0', 'q1']) };
    if (kind === 'lanes of one queue') return { ...ordered, queue: 'f0', tenant: 'a', partitionKey: `k${nth}` };
    if (kind === 'pace') return nth === 1 ? { ...bulk, upstream: 'u1', usable: paceOfU1 } : bulk;
    return nth === 1 || (nth === 2 && dice.next() < 0.5) ? ordered : bulk;
  });
  return {
    upstreams: ['u0', 'u1'],
    paced: ['u1'],
    queues: Object.fromEntries(lanes.map(({ queue }) => [queue, queue.startsWith('f') ? { ordering: 'fifo' } : {}])),
    limits,
    workers: dice.several(1, 2, () => 16),
    events: lanes.map(({ usable: _, ...lane }, id) => ({
      ...lane,
      kind: 'submit',
      id,
      count: 190,
      atMs: dice.pick([0, dice.int(0, 1500)]),
    })),
    contest: {
      untilMs,
      rates: {
        total: kind === 'one pace' ? Math.min(total, paceOfU1) : total,
        usable: lanes.map(({ usable }) => usable),
      },
    },
  };
}
