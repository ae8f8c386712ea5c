/** Spaces events evenly, for the senders of Sluice and of the peers. */
import { setTimeout } from 'node:timers/promises';

/**
 * Each call of the returned function waits for the next turn. A late turn does not delay the later ones.
 * @type {(perSecond: number) => () => Promise<void>}
 */
export function pace(perSecond) {
  let dueMs = performance.now();
  return () => {
    dueMs += 1000 / perSecond;
    return setTimeout(Math.max(0, dueMs - performance.now()));
  };
}
