/** Models of APIs whose calls are long. None refuses a call, and each finishes a call whose caller has left. */
import type { Dice } from '../dice.ts';

/** Returns how many seconds a call takes that arrives at this time. @param open the calls in flight, including this one */
export type Server = (atS: number, dice: Dice, open?: number) => number;
type Length = number | Server;

/** Calls wait in order for one of a few workers. */
export function queue(workers: number, length: Length): Server {
  const freeAtS = Array.from({ length: workers }, () => 0);
  return (atS, dice) => {
    const beginS = Math.max(atS, freeAtS.sort((one, other) => one - other)[0]!);
    freeAtS[0] = beginS + (typeof length === 'number' ? length : length(beginS, dice));
    return freeAtS[0] - atS;
  };
}

/** Each open call makes a new one a little slower, but more calls at once finish more. */
export function batching(baseS: number, perCallS: number): Server {
  let endsS: number[] = [];
  return (atS) => {
    endsS = endsS.filter((endS) => endS > atS);
    const takesS = baseS + perCallS * (endsS.length + 1);
    endsS.push(atS + takesS);
    return takesS;
  };
}

/** All open calls share one processor, so they end together. */
export function sharing(aloneS: number): Server {
  return (_, __, open = 1) => aloneS * open;
}

export function between(leastS: number, mostS: number): Server {
  return (_, dice) => leastS + (mostS - leastS) * dice.next();
}

export function exponential(meanS: number): Server {
  return (_, dice) => -meanS * Math.log(1 - dice.next());
}

/** This share of the calls goes to `rare`. */
export function mixed(share: number, rare: Server, usual: Server): Server {
  return (atS, dice) => (dice.next() < share ? rare : usual)(atS, dice);
}

/** `during` serves the calls that arrive between these times. */
export function period(fromS: number, toS: number, during: Server, otherwise: Server): Server {
  return (atS, dice) => (atS >= fromS && atS < toS ? during : otherwise)(atS, dice);
}

export const hangs: Server = () => 3600;
