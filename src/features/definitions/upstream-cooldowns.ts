/** The current cooldowns of upstreams, for operators. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';

export interface UpstreamCooldown {
  readonly upstream: string;
  /** Empty: the whole upstream. */
  readonly partitionKey: string;
  /**
   * `cooling`: closed until `until`. `probing`: the cooldown is over, and the number of calls in flight still grows.
   */
  readonly state: 'cooling' | 'probing';
  readonly until: Date;
  readonly reason: string;
  readonly status: number | null;
  readonly header: string | null;
  readonly jobId: string | null;
  readonly at: Date;
}

/** The most cooldowns that one upstream shows. Each of its partitions may have one. */
const maxShown = 1_000;

/** For each upstream, the cooldown that ends last comes first. */
export async function readUpstreamCooldowns(
  database: Database,
  upstreams: readonly string[],
): Promise<UpstreamCooldown[]> {
  return database.query<UpstreamCooldown>(
    `select c.name as upstream, btrim(c.partition_key) as "partitionKey",
            case when c.until > clock_timestamp() then 'cooling' else 'probing' end as state,
            c.until, c.reason, c.status, c.header, c.job_id as "jobId", c.at
       from unnest($1::text[]) u (name)
      cross join lateral (
        select * from ${fn}.cooldowns() x
         where x.kind = 'upstream' and x.name = u.name collate "C" and (x.until > clock_timestamp() or x.ramp is not null)
         order by x.until desc, x.partition_key limit $2) c`,
    [upstreams, maxShown],
  );
}
