/**
 * Draws a quiet application with `for_s` of a day, and one outage. A run costs time for each call. So short outages are more
 * frequent than long ones, and have more events and accounts.
 */
import { Dice } from '../dice.ts';
import type { Reply } from '../targets/scenario.ts';
import { byPartition, type Event, forADay, hourS, probePath, type QuietScenario, withoutKeys } from './scenario.ts';

/** A seed gets the first size that divides it. */
const sizes = [
  { oneIn: 500, leastS: 5, mostS: 20, maxAccounts: 1000, maxEvents: 1000 },
  { oneIn: 50, leastS: 10 * hourS, mostS: 20 * hourS, maxAccounts: 2, maxEvents: 3 },
  { oneIn: 10, leastS: 600, mostS: 10 * hourS, maxAccounts: 2, maxEvents: 5 },
  { oneIn: 7, leastS: 5, mostS: 60, maxAccounts: 40, maxEvents: 40 },
  { oneIn: 1, leastS: 5, mostS: 600, maxAccounts: 4, maxEvents: 10 },
];

export function drawQuiet(seed: number, { hasKeys = true } = {}): QuietScenario {
  const dice = new Dice(seed);
  const between = (least: number, most: number) => Math.round(least * (most / least) ** dice.next());
  const size = sizes.find(({ oneIn }) => seed % oneIn === 0)!;
  const { maxAccounts, maxEvents } = size;
  const forS = between(size.leastS, size.mostS);
  const isCrowd = maxAccounts === 1000;
  const layout = dice.pick(isCrowd ? ['partitions', 'hosts'] : ['one target', 'partitions', 'hosts']);
  const accounts = isCrowd ? maxAccounts : between(1, maxAccounts);
  const order = dice.pick(['none', 'none', 'fifo', 'keys', 'supersede']);
  const count = isCrowd ? maxEvents : Math.max(accounts, between(1, maxEvents));
  const gapS = isCrowd ? 0 : dice.pick([0, 0.2, 1, 5, 60, forS / count, (1.5 * forS) / count]);
  const records = dice.int(1, 3);
  const events = Array.from({ length: count }, (_, nth): Event => {
    const account = nth % accounts;
    return {
      atS: Math.round(nth * gapS * 1000) / 1000,
      ...(layout !== 'one target' && { account }),
      ...((order === 'keys' || order === 'supersede') && { record: `order-${account}-${dice.int(1, records)}` }),
      ...(order === 'supersede' && { supersede: true }),
    };
  });
  const callS = isCrowd ? 0.05 : dice.pick([0.05, 0.05, 1, 20]);
  const reply: Reply = dice.pick([
    ...([500, 502, 503, 504, 'timeout', 'no connection'] as const).map((status) => ({ status })),
    { status: 503, retryAfterS: Math.max(dice.pick([1, 30, 120]), Math.round(forS / 300)) },
  ]);
  const mayApply = reply.status !== 503 && reply.status !== 'no connection';
  const outage = {
    ...reply,
    // It begins before the first event, or during a call.
    fromS: dice.pick([0, dice.pick(events.slice(0, 3)).atS + callS / 2]),
    forS,
    ...(mayApply && dice.maybe(0.5, { applies: true })),
    ...(layout === 'hosts' && !isCrowd && dice.maybe(0.3, { account: 0 })),
  };
  const definition = {
    ...forADay,
    ...(!hasKeys && withoutKeys),
    ...(callS === 20 && { timeout_ms: 30_000 }),
    ...dice.maybe(0.3, { outage: { probe_path: probePath } }),
  };
  return {
    seed,
    definition,
    ...(layout === 'partitions' && { limit: byPartition }),
    hasHostPerAccount: layout === 'hosts',
    fifo: order === 'fifo',
    callS,
    outages: [outage],
    events,
  };
}
