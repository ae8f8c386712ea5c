/**
 * Finds the upstreams whose `"pace": "even"` spreads nothing, because no limit gives it a rate. That depends on several
 * definitions, so it is found before `features/definitions/warnings.ts` judges a single one.
 */
import type { RateLimit } from '../../model/definitions/definitions.ts';
import { givesRate } from '../../model/definitions/stated-rate.ts';
import { defaultQueue } from '../items/submission.ts';

/** By `upstreams/NAME` or `rate_limits/NAME`: the upstreams that the warning for this definition is about. */
export type Unspread = ReadonlyMap<string, readonly string[]>;

/** An upstream with `"pace": "even"`. */
export interface EvenUpstream {
  readonly name: string;
  /** The queues that its jobs have used. Default: the default queue. */
  readonly queues?: readonly string[] | null;
}

/** Leaves out an upstream without a limit above 0, because its limit is usually declared next. */
export function findUnspread(upstreams: readonly EvenUpstream[], limits: ReadonlyMap<string, RateLimit>): Unspread {
  const listing = new Map<string, string[]>();
  for (const [name, limit] of limits) {
    for (const upstream of limit.upstreams) append(listing, `upstreams/${upstream}`, name);
    for (const queue of limit.queues) append(listing, `queues/${queue}`, name);
  }
  const unspread = new Map<string, string[]>();
  for (const upstream of upstreams) {
    const queues = upstream.queues ?? [defaultQueue];
    const paths = [`upstreams/${upstream.name}`, ...queues.map((queue) => `queues/${queue}`)];
    const covering = [...new Set(paths.flatMap((path) => listing.get(path) ?? []))];
    const coversAll = (limit: RateLimit) =>
      limit.upstreams.includes(upstream.name) || queues.every((queue) => limit.queues.includes(queue));
    const hasRate = covering.map((name) => limits.get(name)!).some((limit) => mayGiveRate(limit) && coversAll(limit));
    const aboveZero = covering.filter((name) => (limits.get(name)!.limit ?? 0) > 0);
    if (hasRate || aboveZero.length === 0) continue;
    append(unspread, `upstreams/${upstream.name}`, upstream.name);
    for (const name of aboveZero) append(unspread, `rate_limits/${name}`, upstream.name);
  }
  return unspread;
}

/** A limit by partition that limits nothing by itself exists for the sizes of accounts. */
function mayGiveRate(rule: RateLimit): boolean {
  const isForSizes = rule.by_partition && rule.limit === null && rule.max_in_flight === null;
  return givesRate(isForSizes ? { ...rule, limit: 1 } : rule);
}

function append(lists: Map<string, string[]>, key: string, name: string): void {
  if (!lists.has(key)) lists.set(key, []);
  lists.get(key)!.push(name);
}
