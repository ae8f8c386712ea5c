/** The cases in which a needless connection or a slow handshake can cost quota, and what each must show. */
import { type Case, farHosts } from '../../test/system/sending/cases.ts';
import { findEmptyConnections, minShares } from '../../test/system/sending/judge.ts';
import type { Counts } from './haproxy.ts';

export interface Figures extends Counts {
  readonly quota: number;
  /** The first account's calls, as a share of the other accounts' mean. */
  readonly firstShare?: number;
  /** The same for the account with the fewest calls. */
  readonly leastShare?: number;
}

export interface ConnectionCase {
  readonly name: string;
  readonly lane: Case;
  readonly hasHaproxy?: boolean;
  passes(figures: Figures): boolean;
}

const keptOrClosed = ['kept', 'closed'] as const;

const atHaproxy = keptOrClosed.map(
  (connections): ConnectionCase => ({
    name: `haproxy-${connections}`,
    lane: { ...farHosts, limit: 30, per: 60, roundTripMs: 50, replicas: 3, connections },
    hasHaproxy: true,
    passes: ({ accepted, quota, refused }) => accepted >= 0.9 * quota && refused <= 1,
  }),
);

const atClosingServer = [1, 3].flatMap((replicas) =>
  [50, 300].map((roundTripMs): ConnectionCase => {
    const lane = { ...farHosts, limit: 1, roundTripMs, replicas };
    return {
      name: `replicas-${replicas}-${roundTripMs}ms`,
      lane,
      passes: ({ accepted: calls, empty }) => calls > 0 && !findEmptyConnections(lane, { calls, empty, waiting: 0 }),
    };
  }),
);

const withAccounts = (['even', 'auto'] as const).flatMap((pace) =>
  keptOrClosed.flatMap((connections): ConnectionCase[] => [
    {
      name: `all-distant-${pace}-${connections}`,
      lane: { ...farHosts, pace, connections, limit: 2, accounts: { count: 40, distant: 'all' } },
      passes: ({ accepted, quota }) => accepted >= minShares.ofQuota * quota,
    },
    {
      name: `one-distant-${pace}-${connections}`,
      lane: { ...farHosts, pace, connections, limit: 3, accounts: { count: 40, distant: 'one' } },
      passes: ({ firstShare = 0 }) => firstShare >= minShares.ofOthers,
    },
  ]),
);

export const connectionCases: readonly ConnectionCase[] = [
  ...atHaproxy,
  ...atClosingServer,
  ...withAccounts.toSorted((one, other) => one.name.localeCompare(other.name)),
];
