/** The outcome of a live call as it is stored, and whether the call is repeated after it. */
import type { SettleRow } from '../settle/settle-row.ts';
import type { Reaction } from '../targets/controller.ts';

/** Without anything of the response but its status, so that no body reaches the database or the log. */
export function rowOfTicket(row: SettleRow): SettleRow {
  return {
    ...row,
    isLive: true,
    excerpt: null,
    sha256: null,
    response: null,
    error: row.status === null ? row.error : null,
    // A live call never begins an outage.
    outage: null,
  };
}

/** Whether the call never left, or was throttled, or may only need a new token. */
export function mayRepeat({ outcome, throttle, next, tokenVersion }: SettleRow): boolean {
  return outcome === null || throttle !== null || (next.kind === 'stopped' && tokenVersion !== undefined);
}

/**
 * How long a call that `mayRepeat` waits until it takes its turn again. null: it is not repeated.
 * @param row as the controller has left it
 */
export function repeatInMs({ next, throttle, laneId }: SettleRow, stops: Reaction['stops']): number | null {
  switch (next.kind) {
    case 'ready':
      return 0;
    case 'scheduled':
      return throttle === null ? null : next.delayMs;
    case 'stopped': {
      // The lane is `resumed` if the token is replaced.
      const state = stops.find(({ lane }) => lane.id === laneId)?.stop?.state ?? 'resumed';
      return state === 'resumed' ? 0 : null;
    }
    case 'done':
    case 'held':
      return null;
  }
}
