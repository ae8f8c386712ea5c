/**
 * Which upstreams must share a database: a rate limit counts in one database, so everything that it covers stays together.
 * A queue without a limit joins nothing, because its order applies to one upstream at a time.
 */
import type { RateLimit } from '../../engine/model/definitions/definitions.ts';

export interface UpstreamGroup {
  readonly upstreams: readonly string[];
  /** All jobs of these queues belong to the group, whatever their upstream. */
  readonly queues: readonly string[];
  /** The limits that join the group. */
  readonly limits: readonly string[];
}

type Coverage = Pick<RateLimit, 'scope' | 'upstreams' | 'queues'>;

/** In the order of the upstreams; groups that have only queues come last. */
export function groupUpstreams(
  upstreams: readonly string[],
  limits: Readonly<Record<string, Coverage>>,
): UpstreamGroup[] {
  let groups: UpstreamGroup[] = upstreams.map((name) => ({ upstreams: [name], queues: [], limits: [] }));
  for (const [name, limit] of Object.entries(limits)) {
    if (limit.scope === 'process') continue;
    const covers = (group: UpstreamGroup) =>
      group.upstreams.some((upstream) => limit.upstreams.includes(upstream)) ||
      group.queues.some((queue) => limit.queues.includes(queue));
    const joined = groups.filter(covers);
    const merged = {
      upstreams: joined.flatMap((group) => group.upstreams),
      queues: [...new Set([...joined.flatMap((group) => group.queues), ...limit.queues])],
      limits: [...joined.flatMap((group) => group.limits), name],
    };
    const [first] = joined;
    if (first === undefined) groups.push(merged);
    else groups = groups.flatMap((group) => (group === first ? [merged] : joined.includes(group) ? [] : [group]));
  }
  return groups;
}
