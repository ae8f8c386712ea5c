/**
 * Finds the upstreams that ask for evenly spaced calls, but have no limit from which Sluice can take the gap between calls.
 * Suppose that `crm` has `"pace": "even"`, and its only limit `daily` allows 1,000 calls a day. Only a limit of a minute or less
 * gives a gap. The result then names `crm` under both `upstreams/crm` and `rate_limits/daily`, because either can be corrected.
 * `features/definitions/warnings.ts` sees only one definition at a time, so it gets this result and words the warning.
 */
import type { RateLimit } from '../../model/definitions/definitions.ts';
import { givesRate } from '../../model/definitions/stated-rate.ts';
import { defaultQueue } from '../items/submission.ts';

/** By `upstreams/NAME` or `rate_limits/NAME`: the upstreams that the warning for this definition is about. */
export type MissingPaces = ReadonlyMap<string, readonly string[]>;

/** An upstream with `"pace": "even"`. */
export interface EvenUpstream {
  readonly name: string;
  /** The queues that its jobs have used. Default: the default queue. */
  readonly queues?: readonly string[] | null;
}

/** Leaves out an upstream without a limit above 0, because its limit is usually declared next. */
export function findMissingPaces(
  upstreams: readonly EvenUpstream[],
  limits: ReadonlyMap<string, RateLimit>,
): MissingPaces {
  // For each `upstreams/NAME` and `queues/NAME`: the names of the limits that list it.
  const listing = new Map<string, string[]>();
  for (const [name, limit] of limits) {
    for (const upstream of limit.upstreams) listing.getOrInsert(`upstreams/${upstream}`, []).push(name);
    for (const queue of limit.queues) listing.getOrInsert(`queues/${queue}`, []).push(name);
  }
  const missingPaces = new Map<string, string[]>();
  for (const upstream of upstreams) {
    const queues = upstream.queues ?? [defaultQueue];
    const paths = [`upstreams/${upstream.name}`, ...queues.map((queue) => `queues/${queue}`)];
    const covering = [...new Set(paths.flatMap((path) => listing.get(path) ?? []))];
    const coversAll = (limit: RateLimit) =>
      limit.upstreams.includes(upstream.name) || queues.every((queue) => limit.queues.includes(queue));
    const hasRate = covering.map((name) => limits.get(name)!).some((limit) => mayGiveRate(limit) && coversAll(limit));
    const aboveZero = covering.filter((name) => (limits.get(name)!.limit ?? 0) > 0);
    if (hasRate || aboveZero.length === 0) continue;
    missingPaces.getOrInsert(`upstreams/${upstream.name}`, []).push(upstream.name);
    for (const name of aboveZero) missingPaces.getOrInsert(`rate_limits/${name}`, []).push(upstream.name);
  }
  return missingPaces;
}

/**
 * A limit with `by_partition` and `"limit": null` exists so that each account can state its own `limit`. It can then
 * give a rate, so it is judged as if it had a limit.
 */
function mayGiveRate(rule: RateLimit): boolean {
  const isForSizes = rule.by_partition && rule.limit === null && rule.max_in_flight === null;
  return givesRate(isForSizes ? { ...rule, limit: 1 } : rule);
}
