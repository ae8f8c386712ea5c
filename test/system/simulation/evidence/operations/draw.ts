/** Draws a few jobs for an API that answers 202. The definition may leave out what would help, but states nothing false. */
import { Dice } from '../../dice.ts';
import { bulkEndpoints, type CallFault, type Job, type OperationScenario } from './scenario.ts';

type Setting = Pick<OperationScenario, 'tenants' | 'endpoint' | 'writes' | 'isFifo'>;

const questionReplies = [429, 429, 401, 403, 404, 500, 503, 'reset', 'timeout', 'no connection', 'page'] as const;

export function drawOperations(seed: number): OperationScenario {
  const dice = new Dice(seed);
  const endpoint = dice.next() < 0.4 ? 'single' : dice.pick(bulkEndpoints);
  const writes = dice.pick(['create', 'create', 'create', 'value']);
  const setting = {
    tenants: dice.several(1, 2, () => dice.pick(['default', 'north'])),
    endpoint,
    writes,
    isFifo: endpoint === 'single' && writes === 'create' && dice.next() < 0.35,
  };
  const recovery = dice.pick(['person', 'lookups', 'lookups', 'keys']);
  // The other times grow with this one, so that a long seed costs few requests too.
  const longestS = dice.pick([4, 4, 60, 60, 60, 600, 600, 3600, 10_800]);
  const isImpatient = writes === 'create' && recovery !== 'keys' && dice.next() < 0.3;
  return {
    seed,
    ...setting,
    recovery,
    jobs: drawJobs(dice, setting, longestS),
    follow: {
      get: dice.pick(['/tasks/{/id}', '{header:location}']),
      every_s: dice.next() < 0.1 ? 1 : longestS / 4,
      // Beside lookups, `for_s` states that no operation takes longer.
      for_s: longestS * dice.pick([1.5, 3, 3, recovery === 'lookups' ? 1 : 0.5]),
    },
    upstream: {
      retry: { base_ms: 20_000, ...(isImpatient ? { max_attempts: dice.int(1, 2) } : { for_s: 86_400 }) },
      ...dice.maybe(0.5, { outage: { failures: 2 } }),
    },
    questionFaults: dice.several(0, 4, () => dice.maybe(0.5, { reply: dice.pick(questionReplies) }) ?? null),
    limits: [
      dice.maybe(0.35, { limit: 2, per: dice.pick([10, longestS]) }),
      dice.maybe(0.2, { limit: 100, per: 1, max_in_flight: 1 }),
    ]
      .filter((limit) => limit !== undefined)
      .map((limit) => ({ ...limit, by_partition: dice.next() < 0.5 })),
    ...dice.maybe(0.3, { hasHostPerShop: true }),
    ...dice.maybe(0.3, { token: { lifeS: Math.max(45, longestS * 0.6), isLifeStated: dice.next() < 0.5 } }),
    ...dice.maybe(0.3, {
      outage: {
        reply: dice.pick([429, 500, 502, 503, 'no connection']),
        fromS: dice.pick([0.1, longestS / 4, longestS]),
        forS: dice.pick([10, 60, 200]),
        methods: dice.pick([['GET', 'POST'], ['GET', 'POST'], ['GET'], ['POST']]),
      },
    }),
    ...dice.maybe(0.3, {
      lostLeases: dice.several(1, 2, () => ({
        request: dice.int(1, 8),
        ...dice.maybe(0.5, { frozenS: dice.pick([10, 15.1, 17, 90]) }),
      })),
    }),
  };
}

function drawJobs(dice: Dice, { tenants, endpoint, writes, isFifo }: Setting, longestS: number): Job[] {
  const isOrdered = writes === 'value' || (!isFifo && dice.next() < 0.4);
  let atS = 0;
  return dice.several(2, 4, (nth) => {
    if (nth > 0) atS += dice.pick([0, 0, 0, 0, 0.1, longestS / 3]);
    return {
      atS,
      shop: dice.pick([0, 0, tenants.length - 1]),
      takesS: dice.pick([1, longestS / 2, longestS]),
      ...dice.maybe(0.25, { flaw: dice.pick(['invalid', endpoint.startsWith('lists') ? 'busy' : 'invalid']) }),
      ...dice.maybe(0.06, { vanishes: dice.pick(['applied', 'dropped']) }),
      ...(isOrdered && { record: dice.pick(['first', 'second']) }),
      ...dice.maybe(0.2, { faults: dice.several(1, 2, () => drawFault(dice)) }),
      ...dice.maybe(0.25, {
        act: {
          afterS: dice.pick([0.1, 0.5, longestS / 4 + 0.3, longestS * 0.7, longestS * 2]),
          ...dice.pick([{ kind: 'erase' }, { kind: 'cancel', retriesAfterS: dice.pick([0, 1, longestS * 2]) }]),
        },
      }),
    };
  });
}

/** The 202 of a fault names no operation. */
function drawFault(dice: Dice): CallFault {
  if (dice.next() < 0.35) return { reply: dice.pick([429, 503, 'no connection', 'reset']) };
  return { reply: dice.pick(['reset', 'reset', 'timeout', 502, 504, 202]), isAccepted: true };
}
