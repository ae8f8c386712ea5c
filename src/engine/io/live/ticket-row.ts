/**
 * Adapts the outcome of a live call for the database, and says whether it is repeated.
 *
 * Such a call is recorded as a job's call is, but without its response. Its caller waits and can retry by itself, so
 * Sluice repeats it only in three cases: the request never left, the API throttled it, or the API refused an OAuth
 * token that can be renewed. A 500, for example, goes to the caller.
 */
import type { SettleRow } from '../../decisions/outcome/settle-row.ts';
import { refusalKindOf } from '../../decisions/targets/blame.ts';
import { rejected } from '../../decisions/targets/stop.ts';

/** Without anything of the response but its status, so that no body reaches the database or the log. */
export function rowOfTicket(row: SettleRow): SettleRow {
  return {
    ...row,
    excerpt: null,
    sha256: null,
    response: null,
    error: row.status === null ? row.error : null,
    // The failures of jobs can pause the calls to an upstream: as an outage, or as a stop after a 401. A live call's
    // cannot.
    outage: null,
    next: row.next.kind === 'stopped' ? rejected : row.next,
  };
}

/** Whether the call never left, or was throttled, or may only need a new token. */
export function mayRepeat(row: SettleRow): boolean {
  const kind = refusalKindOf(row);
  return row.outcome === null || kind === 'throttle' || (kind === 'stop' && row.tokenVersion !== undefined);
}

/**
 * How long a call that `mayRepeat` waits until it takes its turn again. null: it is not repeated.
 * @param row the outcome as it was written to the database
 */
export function repeatInMs({ next, throttle }: SettleRow): number | null {
  switch (next.kind) {
    case 'ready':
      return 0;
    case 'scheduled':
      return throttle === null ? null : next.delayMs;
    case 'stopped':
    case 'done':
    case 'held':
      return null;
  }
}
