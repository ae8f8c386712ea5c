/** The circumstances under which a lane must keep sending: drawn from a seed, or named because they once stopped a lane. */
import { draw } from '../../../src/testing/practice-api/draw.ts';

export interface Quota {
  readonly limit: number;
  readonly per: number;
}

export interface Case extends Quota {
  readonly algorithm: 'sliding_window' | 'fixed_window' | 'token_bucket';
  readonly pace: 'even' | 'auto' | 'off';
  /** The calls that the jobs need, if all packs are full. */
  readonly calls: number;
  readonly jobsPerCall: number;
  readonly jobBytes: number;
  readonly roundTripMs: number;
  readonly route: 'plain' | 'tls' | 'tunnel';
  readonly connections: 'kept' | 'closed when idle' | 'closed';
  readonly database: keyof typeof databaseLinks;
  readonly hasNeighbour: boolean;
  /** false: the processes have already called another API. */
  readonly isNew: boolean;
  readonly replicas: number;
  /** Each has its own host and an equal part of the jobs, and all share the limit. With `one`, only the first is distant. */
  readonly accounts?: { readonly count: number; readonly distant: 'all' | 'one' };
  /** The limit gets this quota while the first call runs. */
  readonly changedTo?: Quota;
  readonly losesFirstResponse?: boolean;
}

/** On each link, the claim of one call takes well under half a second. Beyond half a period, Sluice promises only a report. */
export const databaseLinks = {
  near: undefined,
  distant: { roundTripMs: 60, bytesPerMs: Infinity },
  '100 Mbit/s': { roundTripMs: 0, bytesPerMs: 12_500 },
} as const;

export const usual: Case = {
  limit: 10,
  per: 1,
  algorithm: 'sliding_window',
  pace: 'even',
  calls: 3,
  jobsPerCall: 1,
  jobBytes: 10,
  roundTripMs: 0,
  route: 'tls',
  connections: 'kept',
  database: 'near',
  hasNeighbour: true,
  isNew: true,
  replicas: 1,
};

const slowLink: Case = { ...usual, pace: 'auto', database: '100 Mbit/s' };
/** A handshake takes two round trips, and so outlasts the longest permit. */
export const farHosts: Case = { ...usual, roundTripMs: 450, connections: 'closed', hasNeighbour: false };

export const namedCases: Readonly<Record<string, Case>> = {
  'slow-handshake': { ...usual, limit: 1, per: 3, roundTripMs: 120, calls: 2 },
  'late-first-call': { ...usual, per: 60, roundTripMs: 300, calls: 2 },
  'once-a-minute': { ...usual, limit: 1, per: 60, roundTripMs: 600, calls: 1 },
  'large-bodies': { ...slowLink, limit: 50, calls: 36, jobBytes: 1_000_000 },
  'raised-limit': { ...usual, limit: 1, per: 60, calls: 5, changedTo: { limit: 5, per: 1 } },
  'three-replicas': { ...farHosts, limit: 1, roundTripMs: 50, replicas: 3, calls: 20 },
  'distant-accounts': { ...farHosts, limit: 2, calls: 24, accounts: { count: 12, distant: 'all' } },
  'one-distant-account': { ...farHosts, limit: 3, calls: 48, accounts: { count: 12, distant: 'one' } },
  'sealed-pack': {
    ...slowLink,
    per: 60,
    calls: 1,
    jobsPerCall: 100,
    jobBytes: 70_000,
    changedTo: { limit: 10, per: 15 },
    losesFirstResponse: true,
  },
};

export function drawCase(seed: number): Case {
  const pick = <const T>(what: string, values: readonly T[]): T =>
    values[Math.floor(draw(seed, what) * values.length)]!;
  const per = pick('period', [1, 1, 2, 3, 3, 10, 40, 60]);
  const limit = pick('limit', [1, 1, 5, 20]);
  // The last call needs a new period, at least 8 s after the first.
  const calls = limit * Math.ceil(8 / per) + 1;
  const jobsPerCall = pick('pack', [1, 1, 10]);
  const largeBytes = Math.floor(Math.min(900_000, 20_000_000 / calls) / jobsPerCall);
  const oneHost: Case = {
    limit,
    per,
    calls,
    jobsPerCall,
    jobBytes: pick('body', [10, 10, largeBytes]),
    algorithm: pick('algorithm', ['sliding_window', 'sliding_window', 'fixed_window', 'token_bucket']),
    pace: pick('pace', ['even', 'even', 'auto', 'off']),
    roundTripMs: pick('distance', [0, 30, 80, 160, 300]),
    route: pick('route', ['plain', 'tls', 'tls', 'tunnel']),
    connections: pick('connections', ['kept', 'closed when idle', 'closed']),
    database: pick('database', ['near', 'near', 'distant', '100 Mbit/s']),
    hasNeighbour: pick('neighbour', [true, false]),
    isNew: pick('age', [true, true, false]),
    replicas: pick('replicas', [1, 1, 2, 3]),
  };
  const count = pick('accounts', [0, 0, 0, 0, 0, 0, 12, 40]);
  if (count === 0) return oneHost;
  return {
    ...oneHost,
    accounts: { count, distant: pick('distant accounts', ['all', 'one']) },
    limit: pick('shared limit', [2, 3, 5]),
    per: 1,
    calls: 3 * count,
    jobsPerCall: 1,
    jobBytes: 10,
    roundTripMs: pick('distance', [80, 300, 450]),
    route: 'tls',
    // A distant database may cost more of the quota than the judge allows.
    database: 'near',
  };
}

export function inWords(each: Case): string {
  return [
    `${each.limit} in ${each.per} s, ${each.algorithm}, pace ${each.pace}`,
    `${each.route} ${each.roundTripMs} ms, connections ${each.connections}`,
    `${each.jobsPerCall} × ${each.jobBytes} bytes, database ${each.database}`,
    `${each.replicas} ${each.isNew ? 'new' : 'used'}, ${each.hasNeighbour ? 'neighbour' : 'alone'}`,
    ...(each.accounts ? [`${each.accounts.count} accounts, ${each.accounts.distant} distant`] : []),
  ].join(', ');
}
