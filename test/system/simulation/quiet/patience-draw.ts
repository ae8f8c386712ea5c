/** Draws a day of an application with a daily quota and bad jobs. The quota is so large that no good job has to wait. */
import { Dice } from '../dice.ts';
import { daily, dayS, type Event, every, forADay, hourS, inOrder, type QuietScenario } from './scenario.ts';

export function drawPatience(seed: number): QuietScenario {
  return seed % 3 === 0 ? drawStream(seed) : drawFew(seed);
}

/** Bad jobs arrive all day. The first call of each job, and the last call of each bad one, take two thirds of the quota. */
function drawStream(seed: number): QuietScenario {
  const dice = new Dice(seed);
  const accounts = dice.pick([1, 5, 40]);
  const status = dice.pick([500, 500, 502, 'timeout']);
  const method = dice.maybe(0.3, { method: 'GET' });
  const arrive = (nth: number): Event => ({ atS: dice.int(0, dayS), account: nth % accounts, ...method });
  const bad = dice.several(20, 30, (nth) => ({ ...arrive(nth), bad: { status } }));
  const good = dice.several(50, 70, arrive);
  return {
    seed,
    definition: { ...forADay, timeout_ms: 30_000 },
    limit: daily(Math.ceil(1.5 * (good.length + 2 * bad.length)), dice.pick(['fixed_window', 'sliding_window'])),
    outages: [],
    events: inOrder(good, bad),
    untilS: 10 * dayS,
  };
}

/** The quota has room for the good jobs and 25 calls of each bad one, and as much again. */
function drawFew(seed: number): QuietScenario {
  const dice = new Dice(seed);
  const cause = dice.pick(['records', 'records', 'path', 'endpoint']);
  const isDead = cause === 'endpoint';
  const accounts = dice.pick(isDead ? [2, 5] : [1, 1, 2, 5]);
  const status = dice.pick(isDead ? [500, 503, 'timeout', 'no connection'] : [500, 500, 502, 504, 'timeout']);
  const fromS = dice.int(0, 4 * hourS);
  const healing = dice.maybe(0.4, { healsAtS: fromS + dice.int(6 * hourS, 23 * hourS) });
  const hasOrder = dice.next() < 0.3;
  const gapS = dice.pick([0, 60, hourS]);
  const bad = dice.several(
    2,
    6,
    (nth): Event => ({
      atS: fromS + nth * gapS,
      account: isDead ? accounts : nth % accounts,
      bad: { status },
      ...healing,
      ...(cause === 'path' && { path: '/invoices' }),
      ...(hasOrder && { record: `order-${nth}` }),
    }),
  );
  const good = every(0, dice.int(20, 40), (nth) => ({
    atS: dice.int(0, dayS),
    account: nth % accounts,
    ...(hasOrder && { record: `order-${dice.int(0, 20)}` }),
  }));
  const quota = daily(2 * (good.length + 25 * bad.length), dice.pick(['fixed_window', 'sliding_window']));
  return {
    seed,
    definition: { ...forADay, timeout_ms: 30_000 },
    limit: { ...quota, ...dice.maybe(0.3, { by_partition: true }) },
    hasHostPerAccount: isDead,
    callS: dice.pick([0.05, 0.05, 20]),
    ...dice.maybe(0.25, { packSize: 10 }),
    outages: isDead ? [{ status, account: accounts, fromS, forS: (healing?.healsAtS ?? 30 * dayS) - fromS }] : [],
    events: inOrder(good, bad),
  };
}
