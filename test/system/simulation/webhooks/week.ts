/** A week of up to 200 endpoints, of which 20 misbehave. Events are sparse, because a delivery that fails for a day makes about 200 calls. */
import { bySize } from '../../../support/size.ts';
import type { Endpoint, Endpoints, Reply } from './receivers.ts';
import { dayS, hourS } from './run.ts';

/** The dead endpoints are disabled on the fifth day. */
export const weekS = bySize({ small: 5, full: 7 }) * dayS;
/** Under a day, so that a dead endpoint always has a delivery. */
export const eventEveryS = 23 * hourS;
export const diesAtS = eventEveryS;
export const refusesForS = 20;
export const badEvent = 2;

/** All endpoints get each event together, so they compete for the slots. */
const eventsAtS = Array.from({ length: Math.ceil(weekS / eventEveryS) }, (_, event) => event * eventEveryS);

function group<T>(kind: string, variants: readonly T[], replyOf: (variant: T) => Endpoint['reply']): Endpoints {
  return Object.fromEntries(
    variants.map((variant, index) => [`${kind}-${index}`, { eventsAtS, reply: replyOf(variant) }]),
  );
}

const dies = (status: Reply['status']) => (atS: number) => (atS >= diesAtS ? { status } : undefined);

export const dead = group('dead', [404, 'timeout'], dies);
export const gone = group('gone', [410, 410, 410, 410, 410], dies);
export const slow = group('slow', [2, 4, 6, 8, 10, 12, 14], (seconds) => () => ({
  status: 200,
  tookMs: seconds * 1000,
}));
export const picky = group('picky', [500], (status) => (_atS, event) => (event === badEvent ? { status } : undefined));
export const restarting = group(
  'restarting',
  [400, 401, 404, 502, 'no connection'],
  (status) => (atS) => (atS % (4 * eventEveryS) < refusesForS ? { status } : undefined),
);
export const healthy = group('healthy', Array.from({ length: bySize({ small: 30, full: 180 }) }), () => undefined);
export const endpoints = { ...dead, ...gone, ...slow, ...picky, ...restarting, ...healthy };
