/**
 * Draws a few jobs for a bulk endpoint. The definition may leave out what would help, but states nothing false.
 * The API hides an effect only behind a status that leaves it open, so never behind a 403 or a 429.
 */
import { Dice } from '../dice.ts';
import type { Endpoint, Fault, Job, PackScenario } from './scenario.ts';

export function drawPacks(seed: number): PackScenario {
  const dice = new Dice(seed);
  if (dice.next() < 0.02) return { ...changingRecord(12, 2), seed, endpoint: drawEndpoint(dice, [400, 409, 422]) };
  const isPatient = dice.next() < 0.5;
  // Under `for_s`, a job that always gets a 500 would make a seed expensive.
  const endpoint = drawEndpoint(dice, [400, 403, 409, 422, ...(isPatient ? [] : [500])]);
  const { kind, refusal, reorders, isTerse } = endpoint;
  const tooLarge = dice.pick([{ reply: 413 }, { reply: 504 }, { reply: 'timeout', applies: 'all' }]);
  const refusals = [...new Set([refusal, 409])].filter((status) => status < 500);
  const slowness = dice.maybe(0.15, { slow: { ...tooLarge, above: dice.int(1, 2) } });
  const jobs = drawJobs(dice, endpoint);
  const writes = dice.pick(['create', 'create', 'upsert', 'value']);
  // A sealed pack of creates that is too slow is repeated for all of this time.
  const forS = slowness && endpoint.keyTtlS && writes === 'create' ? 200 : 3600;
  return {
    seed,
    endpoint: { ...endpoint, ...slowness },
    jobs,
    writes,
    matchesBy: dice.pick(['key', 'index', 'echo', reorders ? 'echo' : 'position']),
    entry: {
      max_items: dice.pick([2, 4, 4]),
      ...(kind === 'all or nothing' && dice.maybe(0.5, { split_on: refusals })),
      ...(kind === 'one status' && !isTerse && dice.maybe(0.3, { statuses: [200, ...refusals] })),
    },
    upstream: {
      retry: { max_attempts: dice.pick([2, 2, 3]), base_ms: 20_000, ...(isPatient && { for_s: forS }) },
      // Two sealed packs that always fail look like an outage, which would last for a day.
      outage: { max_s: 300, ...dice.maybe(0.3, { failures: 2 }) },
    },
    ...dice.maybe(0.15, {
      outage: { reply: dice.pick([429, 502, 503, 'no connection']), fromS: dice.pick([0, 0.1]), forS: 40 },
    }),
    ...dice.maybe(0.1, { quota: { periodS: dice.pick([10, 100]) } }),
    ...dice.maybe(0.1, { lostLeases: [{ request: dice.int(1, 2), ...dice.maybe(0.5, { frozenS: 17 }) }] }),
  };
}

/** Between two calls, a new value of one refused record arrives, and so many good records. */
export function changingRecord(rounds: number, good: number): PackScenario {
  const periodS = 10;
  const round = (atS: number) => [{ atS, record: 'refused', flaw: 'invalid' }, ...Array(good).fill({ atS })];
  return {
    seed: 1,
    endpoint: { kind: 'all or nothing', refusal: 400 },
    jobs: Array.from({ length: rounds }, (_, nth) => round(Math.max(0, nth - 0.5) * periodS)).flat(),
    writes: 'value',
    matchesBy: 'key',
    entry: { max_items: 100 },
    upstream: { retry: {} },
    quota: { periodS, currentFromS: 0.75 * rounds * periodS },
  };
}

function drawEndpoint(dice: Dice, refusals: readonly number[]): Endpoint {
  const refusal = dice.pick(refusals);
  return {
    kind: dice.pick(['all or nothing', 'partial', 'one status']),
    refusal,
    ...(refusal !== 403 && dice.maybe(0.3, { isTerse: true })),
    ...dice.maybe(0.25, { reorders: true }),
    // The short time has passed when the person comes.
    ...dice.maybe(0.5, { keyTtlS: dice.pick([150, 86_400]) }),
  };
}

function drawJobs(dice: Dice, endpoint: Endpoint): Job[] {
  const isOrdered = dice.next() < 0.3;
  const lateS = dice.pick([0, 0, 0.1, 5]);
  return dice.several(2, 4, (nth) => ({
    atS: nth < 2 ? 0 : lateS,
    ...dice.maybe(0.25, { flaw: dice.pick(['invalid', endpoint.refusal === 409 ? 'invalid' : 'exists']) }),
    ...(isOrdered && { record: `shared-${nth % 2}` }),
    ...dice.maybe(0.25, { faults: dice.several(1, 2, () => drawFault(dice, endpoint)) }),
  }));
}

function drawFault(dice: Dice, { kind }: Endpoint): Fault {
  if (kind !== 'all or nothing' && dice.next() < 0.35)
    return { reply: kind === 'partial' ? 'busy' : dice.pick([401, 408, 429, 500, 503]), applies: 'all but the last' };
  if (dice.next() < 0.35) return { reply: dice.pick([401, 403, 429, 500, 503, 'reset', 'no connection']) };
  return { reply: dice.pick(['reset', 'timeout', 'short', 500, 502]), applies: 'all' };
}
