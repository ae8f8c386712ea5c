/**
 * Reads how Sluice currently slows the calls to upstreams, for display. A pace may be 18 calls a second, after the API
 * has refused faster calls. An *overload* limits the calls in flight at an API that has become slow.
 *
 * Each partition key may have its own, so every read is bounded. Index used: paces_pkey, which needs `collate "C"`,
 * because the columns of a function have the default collation.
 */

import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import type { PaceRate } from '../../model/windows/pace-in-force.ts';

/** For each upstream. */
const maxShown = 1_000;

export interface UpstreamPace extends PaceRate {
  readonly upstream: string;
  /** null: the whole upstream, or the jobs without a key. */
  readonly partition_key: string | null;
  readonly since: Date;
  readonly max_in_flight: number | null;
}

/** For each upstream, its overall pace comes before the paces of its partition keys. */
export function readUpstreamPaces(database: Database, upstreams: readonly string[]): Promise<UpstreamPace[]> {
  // The clock is read apart, because PostgreSQL does not inline a function with a volatile argument. The jobs without a
  // partition key are stored under a single space, which btrim removes.
  return database.query<UpstreamPace>(
    `with clock as materialized (select ${fn}.at_us(${fn}.clock_us()) as now)
     select p.upstream, nullif(btrim(p.partition_key), '') as partition_key, p.per_second, p.since, p.status,
            p.max_in_flight
       from clock cross join unnest($1::text[]) u (name)
      cross join lateral (
        select * from ${fn}.paces_in_force(clock.now) x
         where x.upstream = u.name collate "C" order by x.partition_key collate "C" limit $2) p`,
    [upstreams, maxShown],
  );
}

export interface UpstreamOverload extends Pick<UpstreamPace, 'upstream' | 'partition_key'> {
  readonly max_in_flight: number;
  readonly call_ms: number;
}

/** The limits on the calls in flight at APIs that become slow, in the same order as the paces. */
export function readUpstreamOverloads(database: Database, upstreams: readonly string[]): Promise<UpstreamOverload[]> {
  return database.query<UpstreamOverload>(
    `with clock as materialized (select ${fn}.at_us(${fn}.clock_us()) as now)
     select o.upstream, nullif(btrim(o.partition_key), '') as partition_key, o.max_in_flight, o.call_ms
       from clock cross join unnest($1::text[]) u (name)
      cross join lateral (
        select * from ${fn}.overloads_in_force(clock.now) x
         where x.upstream = u.name collate "C" order by x.partition_key collate "C" limit $2) o`,
    [upstreams, maxShown],
  );
}
