/**
 * Reads what was sent under a limit, from the same rows as the audit. The index on the time of attempts has no order, so a read is
 * bounded by shortening its span until few enough attempts lie in it. Times are microseconds on the database's clock.
 */

import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';
import { chargeOf, estimateOf, sentCalls } from '../../engine/io/windows/read-rate-windows.ts';
import type { RateLimit } from '../../engine/model/definitions/definitions.ts';

export interface Span {
  readonly fromUs: number;
  readonly toUs: number;
}

/** The calls of a limit in a span. */
export interface StartsQuestion extends Span {
  readonly name: string;
  readonly rule: RateLimit;
  /** null: all. */
  readonly partitionKey: string | null;
}

/** Calls that belong to the same period. */
export interface StartGroup {
  readonly atUs: number;
  /** They were admitted before the limit got its present size. */
  readonly beforeChange: boolean;
  /** Their cost, as far as it was known at their start. */
  readonly starts: number;
  /** By how much their responses reported more than that. */
  readonly underestimated: number;
  readonly throttles: number;
  /** The end of the longest wait that a throttle asked for; null: there was no throttle. */
  readonly coolsUntilUs: number | null;
}

/** The latest part of the span that has at most `max` attempts, of any upstream. Returns its beginning. */
export async function affordableFrom(database: Database, { fromUs, toUs }: Span, max: number): Promise<number> {
  for (let spanUs = toUs - fromUs; ; spanUs = Math.floor(spanUs / 3)) {
    const fits = await selectValue<boolean>(
      database,
      `not exists (select from sluice.attempts a
                           where a.started_at >= ${fn}.at_us($1) and a.started_at < ${fn}.at_us($2) offset $3)`,
      [toUs - spanUs, toUs, max],
    );
    if (fits) return toUs - spanUs;
  }
}

/** $1 to $6 are `valuesOf`. */
const calls = `
  ${sentCalls(`${fn}.at_us($1)`, `${fn}.at_us($2)`, '$6')} c
  cross join lateral (select x.tenant, x.upstream, x.queue, x.partition_key, x.cost, x.costs from sluice.jobs x where x.id = c.job_id offset 0) j
  where c.at >= ${fn}.at_us($1) and c.at < ${fn}.at_us($2) and (j.upstream = any ($3::text[]) or j.queue = any ($4::text[]))
    and ($5::text is null or j.partition_key = $5) and ${fn}.obeys(${fn}.is_live(j.tenant), $6)`;

function valuesOf({ fromUs, toUs, rule, partitionKey, name }: StartsQuestion): unknown[] {
  return [fromUs, toUs, rule.upstreams, rule.queues, partitionKey, name];
}

/** The partition key with the most calls, and the last call of all. null: there is no call. */
export async function readActivity(
  database: Database,
  question: StartsQuestion,
): Promise<{ readonly busiestKey: string; readonly lastUs: number } | null> {
  const [row] = await database.query<{ busiestKey: string; lastUs: number }>(
    `select j.partition_key as "busiestKey", ${fn}.us_of(max(c.at))::float8 as "lastUs" from ${calls}
      group by 1 order by count(*) desc, 1 limit 1`,
    valuesOf(question),
  );
  return row ?? null;
}

/** When the size of this window last changed: by the limit, or by an account that gives it a size. */
export async function readChangedUs(database: Database, name: string, partitionKey: string | null): Promise<number> {
  return selectValue(
    database,
    `${fn}.us_of(greatest(
              (select r.updated_at from sluice.rate_limits r where r.name = $1),
              (select max(o.updated_at) from sluice.accounts o
                where o.partition_key = $2 and o.limits is not null and o.limits ? ${fn}.parent_limit($1))))::float8`,
    [name, partitionKey],
  );
}

/**
 * The calls in the order of time.
 * @param edgesUs groups them by their send time, and `atUs` is an edge. null: groups them by their admission
 */
export function readStarts(
  database: Database,
  question: StartsQuestion,
  changedUs: number,
  edgesUs: readonly number[] | null,
): Promise<StartGroup[]> {
  const estimate = chargeOf('$6', estimateOf(`${fn}.parent_limit($6)`));
  const actual = `case when c.is_refunded then 0 else (c.costs ->> ${fn}.parent_limit($6))::bigint end`;
  return database.query<StartGroup>(
    `select coalesce(($8::bigint[])[width_bucket(${fn}.us_of(c.at), $8::bigint[])], ${fn}.us_of(c.started_at))::float8 as "atUs",
            c.started_at < ${fn}.at_us($7) as "beforeChange", sum(least(${estimate}, ${actual}))::float8 as starts,
            sum(greatest(0, ${actual} - ${estimate}))::float8 as underestimated, count(c.cools_until)::int as throttles,
            ${fn}.us_of(max(c.cools_until))::float8 as "coolsUntilUs"
       from ${calls} group by 1, 2 order by 1, 2 desc`,
    [...valuesOf(question), changedUs, edgesUs],
  );
}
