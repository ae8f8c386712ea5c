/** The fewest cases in which each pair of values occurs: one for each quota at each distance. */
const quotas = [
  [1, 1],
  [1, 2],
  [1, 3],
  [1, 10],
  [5, 1],
  [20, 60],
] as const;
const roundTripsMs = [30, 80, 160, 300];
const idleSeconds = [3600, 5, 0];

export interface Api {
  readonly limit: number;
  readonly per: number;
  readonly roundTripMs: number;
  /** How long it keeps an idle connection. */
  readonly idleSeconds: number;
}

export interface Case extends Api {
  readonly number: number;
  readonly hasNeighbour: boolean;
  readonly replicas: number;
}

export const neighbour: Api = { limit: 10, per: 1, roundTripMs: 30, idleSeconds: 3600 };

export const cases: readonly Case[] = quotas.flatMap(([limit, per], i) =>
  roundTripsMs.map((roundTripMs, j) => ({
    number: i * roundTripsMs.length + j + 1,
    limit,
    per,
    roundTripMs,
    idleSeconds: idleSeconds[(i + j) % 3]!,
    hasNeighbour: (i + j) % 2 === 0,
    replicas: (i + Math.floor(j / 2)) % 2 === 1 ? 1 : 3,
  })),
);

export function inWords(each: Case): string {
  const company = each.hasNeighbour ? 'neighbour' : 'alone';
  return `${each.number}: ${each.limit} in ${each.per} s, ${each.roundTripMs} ms, keep-alive ${each.idleSeconds} s, ${company}, replicas ${each.replicas}`;
}
