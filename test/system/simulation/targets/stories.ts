/** Adds to a scenario of seconds what takes minutes: long calls, quotas, an API that comes and goes, bad rows, and live calls. */
import type { Dice } from '../dice.ts';
import { type Jobs, liveQueue, placeOf, type TargetScenario, type Trouble } from './scenario.ts';

interface Story extends Partial<Pick<TargetScenario, 'troubles' | 'limits'>> {
  readonly events: readonly Jobs[];
  readonly definition?: Partial<TargetScenario['definition']>;
}

/** @param jobs one good job at the start @param at its target */
type DrawStory = (dice: Dice, jobs: Jobs, at: string) => Story;

const longCallsMs = [3000, 20_000, 60_000];

/** The story takes the place of most other jobs and troubles, which keeps the run short. */
export function withStory(dice: Dice, scenario: TargetScenario): TargetScenario {
  const { bad: _, once: __, ...last } = scenario.events.at(-1)!;
  const jobs = { ...last, atMs: 0, count: 1 };
  const draw = dice.pick([longCalls, quotaOfMinute, comesAndGoes, badRows]);
  const story = draw(dice, jobs, placeOf(scenario, jobs).target);
  const others = scenario.events
    .slice(0, dice.int(0, 2))
    .map((each) => ({ ...each, ...dice.maybe(0.2, { callMs: dice.pick(longCallsMs) }) }));
  const live = dice.several(0, 2, (): Jobs => {
    const atMs = dice.pick([dice.int(0, 3000), dice.int(3000, 30_000)]);
    return { ...jobs, atMs, queue: liveQueue, live: true, callMs: dice.pick([40, 40, 20_000]) };
  });
  const { definition } = scenario;
  return {
    ...scenario,
    definition: {
      ...definition,
      ...dice.maybe(0.4, { pace: 'off' }),
      outage: { ...definition.outage, max_s: 120 },
      ...story.definition,
    },
    queues: { ...scenario.queues, [liveQueue]: {} },
    limits: { ...scenario.limits, ...story.limits },
    workers: scenario.workers.map((slots) => dice.pick([slots, 32])),
    events: [...story.events, ...others, ...live].map((each, id) => ({ ...each, id })),
    troubles: [...(story.troubles ?? []), ...scenario.troubles.slice(0, dice.pick([0, 0, 1]))],
  };
}

const longCalls: DrawStory = (dice, jobs, at) => {
  const callMs = dice.pick(longCallsMs);
  const reply = { status: 429, ...dice.maybe(0.7, { retryAfterS: dice.pick([1, 1, 60]) }) };
  return {
    events: [
      { ...jobs, callMs, count: dice.pick([1, 1, 3]) },
      { ...jobs, callMs, count: dice.int(2, 4), atMs: 400 },
    ],
    troubles: [{ kind: 'throttle', at, fromMs: 0, forMs: 300, reply }],
  };
};

const quotaOfMinute: DrawStory = (dice, jobs, at) => {
  const [own, others] = [dice.int(1, 3), dice.pick([0, 0, 2, 30])];
  const tells = dice.pick(['Retry-After', 'Retry-After', 'Retry-After', 'headers', 'nothing']);
  const size = own + Math.ceil(others / 2);
  const stated = { limit: size, per: 60, algorithm: 'sliding_window', upstreams: [jobs.upstream] } as const;
  return {
    events: [{ ...jobs, count: dice.int(9, 12), ...dice.maybe(0.25, { callMs: 20_000 }) }],
    troubles: [{ kind: 'quota', at, fromMs: -dice.int(0, 50_000), forMs: 180_000, size, perS: 60, others, tells }],
    limits: { ...dice.maybe(0.2, { stated }) },
    definition: tells === 'headers' ? { rate_headers: 'delta' } : {},
  };
};

const comesAndGoes: DrawStory = (dice, jobs, at) => {
  const reply = { status: dice.pick([502, 502, 503, 504, 'no connection', 500]) };
  const [afterMs, forMs] = [dice.pick([1000, 3000]), dice.pick([5000, 20_000])];
  const down: Trouble = { kind: 'outage', at, fromMs: 0, forMs: afterMs, reply };
  return {
    events: [{ ...jobs, count: dice.int(6, 9) }],
    troubles: [
      down,
      { ...down, fromMs: afterMs, forMs, ...dice.pick([{ spares: 1 }, { spares: 1 }, { fromMs: 2 * afterMs }]) },
    ],
  };
};

const badRows: DrawStory = (dice, jobs) => {
  const bad = { ...jobs, count: dice.int(2, 4), bad: { status: dice.pick([500, 504, 504, 429]) } };
  const good = { ...jobs, count: dice.int(1, 3) };
  const later = { ...jobs, atMs: dice.int(2000, 30_000) };
  return {
    events: dice.pick([
      [bad, good],
      [good, bad],
      [bad, later],
    ]),
  };
};
