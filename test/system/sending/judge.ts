/** Judges a lane by the API's log of calls and connections. Times are in milliseconds since its jobs could start. Pure. */
import type { Case } from './cases.ts';

/** What the machine may add. */
export interface Tolerance {
  /** To the wait for a call that has quota. */
  readonly waitMs: number;
  /** To the time between the start of a call and its entry in the log. */
  readonly travelMs: number;
  /** To the empty connections. A process that stalls misses its permit, or loses its next call to another replica. */
  readonly connections: number;
}

/** What accounts must get, of their common quota and of the other accounts' mean. */
export const minShares = { ofQuota: 0.85, ofOthers: 0.8 } as const;

/** @param waitingAtMs the present time, if jobs still wait */
export function findStandstill(
  each: Case,
  arrivals: readonly number[],
  { waitMs }: Tolerance,
  waitingAtMs?: number,
): string | undefined {
  const { limit, per } = each.changedTo ?? each;
  // Sluice does not promise the last tenth of a quota.
  const periodMs = 1100 * per;
  const gapMs = each.pace === 'even' ? periodMs / limit : 0;
  const times = waitingAtMs === undefined ? arrivals : [...arrivals, waitingAtMs];
  for (const [nth, atMs] of times.entries()) {
    const dueMs = Math.max(nth < 1 ? 0 : times[nth - 1]! + gapMs, nth < limit ? 0 : times[nth - limit]! + periodMs);
    if (atMs > dueMs + waitMs) return `standstill: call ${nth + 1} had quota for ${Math.round(atMs - dueMs)} ms`;
    if (atMs > 2 * ((nth * periodMs) / limit + waitMs)) return `less than half of the quota, up to call ${nth + 1}`;
    if (each.accounts && atMs > (nth * 1000 * per) / limit / minShares.ofQuota + waitMs)
      return `less than ${minShares.ofQuota} of the quota, up to call ${nth + 1}`;
  }
  return undefined;
}

export function findExcess(each: Case, arrivals: readonly number[], { travelMs }: Tolerance): string | undefined {
  for (const [first, firstMs] of arrivals.entries()) {
    for (let last = first + 1; last < arrivals.length; last++) {
      const spanMs = arrivals[last]! - Math.max(0, firstMs - travelMs);
      const bound = boundOf(each, spanMs) + (each.changedTo ? boundOf({ ...each, ...each.changedTo }, spanMs) : 0);
      if (last - first + 1 > bound)
        return `broken bound: calls ${first + 1} to ${last + 1} in ${Math.round(spanMs)} ms`;
    }
  }
  return undefined;
}

/**
 * Some limiters count a connection without a request as a call. Each replica may need one for each host, to find the protocol.
 * @param waiting jobs that may still use a connection
 */
export function findEmptyConnections(
  { pace, replicas, accounts, connections, limit, per, roundTripMs }: Case,
  { calls, empty, waiting }: Readonly<Record<'calls' | 'empty' | 'waiting', number>>,
  tolerated = 0,
): string | undefined {
  // Only a response shows that a server keeps its connections. The first takes four round trips, with a tunnel and TLS.
  const firstCalls = connections === 'closed' ? 0 : (4 * roundTripMs * limit) / (1000 * per);
  const allowed = waiting + 0.1 * (calls + waiting) + replicas * Math.max(accounts?.count ?? 1, firstCalls) + tolerated;
  return pace === 'even' && empty > allowed ? `${empty} empty connections beside ${calls} calls` : undefined;
}

/** Judges the order of the calls, and not their times. @param callers the account of each call */
export function findNeglect(
  { accounts, limit, per, roundTripMs }: Case,
  callers: readonly number[],
): string | undefined {
  if (!accounts) return undefined;
  // An account may be last in its round, and others may pass it during three handshakes.
  const graceCalls = 1 + (limit * Math.ceil((6 * roundTripMs) / (1000 * per))) / accounts.count;
  const calls = Array.from({ length: accounts.count }, () => 0);
  for (const caller of callers) {
    calls[caller]! += 1;
    const fewest = Math.min(...calls);
    const account = calls.indexOf(fewest);
    const mean = meanOfOthers(calls, account);
    if (fewest + graceCalls < minShares.ofOthers * mean)
      return `neglect: account ${account} has ${fewest} calls, and the others have ${mean.toFixed(1)} each`;
  }
  return undefined;
}

export function meanOfOthers(calls: readonly number[], account: number): number {
  return (calls.reduce((sum, each) => sum + each) - calls[account]!) / (calls.length - 1);
}

/** The promise of docs/reference/guarantees.md, with a burst of `limit` and a permit of half a period. */
function boundOf({ algorithm, limit, per }: Case, spanMs: number): number {
  const periods = spanMs / (1000 * per);
  if (algorithm === 'token_bucket') return limit * (1.5 + periods);
  return limit * (Math.ceil(periods) + (algorithm === 'fixed_window' ? 1 : 0));
}
