/** Draws a small scenario in which most calls meet a fault. Its definition may be of little use, but states nothing false. */
import { outboundKey } from '../../../../src/engine/decisions/requests/outbound-key.ts';
import { Dice } from '../dice.ts';
import type { Call, EvidenceScenario, Fault, Search } from './scenario.ts';

export function drawEvidence(seed: number): EvidenceScenario {
  const dice = new Dice(seed);
  const asksWith = dice.pick([['lookups'], ['lookups'], ['lookups', 'reconcile'], ['reconcile']] as const);
  const tenants = dice.several(1, 2, () => dice.pick(['default', 'north', 'south']));
  const search = drawSearch(dice, asksWith);
  const lateS = asksWith.includes('lookups') ? dice.pick([0, 0, 40]) : 0;
  const hasAbsence = dice.next() < 0.9;
  const calls = drawCalls(dice, tenants, lateS);
  return {
    seed,
    tenants,
    asksWith,
    search,
    calls,
    upstream: {
      retry: {
        ...(dice.next() < 0.75 ? { for_s: 86_400 } : { max_attempts: dice.int(1, 3) }),
        // Fewer requests make a seed cheaper.
        ...dice.maybe(0.8, { base_ms: 20_000 }),
        ...(!hasAbsence && { max_throttles: 25 }),
      },
      ...dice.maybe(0.5, { outage: { failures: 2, ...dice.maybe(0.5, { probe_path: '/health' }) } }),
    },
    definitions: {
      'queues/default': { ...dice.maybe(calls.some(({ isOrdered }) => isOrdered) ? 0 : 0.4, { ordering: 'fifo' }) },
      ...dice.maybe(0.2, {
        'rate-limits/quota': { limit: 2, per: 10, by_partition: dice.next() < 0.5, upstreams: ['api'] },
      }),
    },
    ...(hasAbsence && { absentAfterS: search.lagS + lateS }),
    ...dice.maybe(0.3, { hasHostPerShop: true }),
    ...dice.maybe(0.25, {
      outage: {
        ...drawFault(dice, lateS),
        fromS: dice.pick([0, 0.1, 5]),
        forS: dice.pick([10, 10, 60, 60, 400]),
        hits: dice.pick(['all', 'all', 'calls', 'searches']),
      },
    }),
    ...dice.maybe(0.35, {
      lostLeases: dice.several(1, 2, () => ({
        request: dice.int(1, 8),
        ...dice.maybe(0.5, { frozenS: dice.pick([10, 15.1, 17, 90]) }),
      })),
    }),
    ...dice.maybe(0.2, { cancelsAtS: [dice.pick([0.22, 1, 10])] }),
  };
}

/** `reconcile` declares that any listed order is the job's own, and that a missing one will never appear. */
function drawSearch(dice: Dice, asksWith: EvidenceScenario['asksWith']): Search {
  const loose = asksWith.includes('reconcile') ? [] : (['fuzzy', 'fuzzy', 'unfiltered', 'forbidden'] as const);
  const replies = [429, 401, 500, 503, 'reset', 'timeout', 'no connection', 'page'] as const;
  return {
    kind: dice.pick(['exact', 'exact', 'exact', 'single', ...loose]),
    lagS: asksWith.includes('lookups') ? dice.pick([0, 3, 20]) : 0,
    faults: dice.several(0, 3, () => dice.maybe(0.6, { reply: dice.pick(replies) }) ?? null),
  };
}

/** Tenants use the same keys, so a search with the wrong credentials finds the order of another shop. */
function drawCalls(dice: Dice, tenants: readonly string[], lateS: number): Call[] {
  const prefix = dice.pick(['key-', 'key-', 'Nr. ü&+#/']);
  const writesHashes = dice.next() < 0.15;
  const counts = new Map<string, number>();
  let atS = 0;
  return dice.several(1, 4, (nth) => {
    const shop = dice.int(0, tenants.length - 1);
    const tenant = tenants[shop]!;
    counts.set(tenant, (counts.get(tenant) ?? 0) + 1);
    const key = `${prefix}${counts.get(tenant)}`;
    if (nth > 0) atS += dice.pick([0, 0, 0, 1, 30]);
    return {
      kind: dice.pick(['order', 'order', 'order', 'refund', 'stock']),
      atS,
      shop,
      key,
      faults: dice.several(0, 2, () => drawFault(dice, lateS)),
      ...(writesHashes && { reference: outboundKey({ tenant, key, keySource: 'given' }) }),
      ...dice.maybe(0.4, { isOrdered: true }),
    };
  });
}

function drawFault(dice: Dice, lateS: number): Fault {
  if (dice.next() < 0.25) return { reply: dice.pick([429, 503, 'no connection']) };
  return {
    reply: dice.pick(['reset', 'timeout', 500, 502, 504]),
    ...dice.maybe(0.6, { appliesAfterS: dice.pick([0, lateS]) }),
  };
}
