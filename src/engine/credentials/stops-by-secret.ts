/** Resumes the stopped lanes whose calls use a secret that has changed since they were refused. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { secretPattern } from '../../system/request/request-rules.ts';
import { headerNameOf } from './schema.ts';
import { openCredentials } from './store-credentials.ts';
import type { Vault } from './vault.ts';

const pageLanes = 500;

type Texts = Readonly<Record<string, string>> | null;

interface Stop {
  readonly laneId: string;
  readonly upstream: string;
  /** Since the refused call began. */
  readonly ageMs: number;
  readonly tls: Texts;
  readonly headers: Texts;
  readonly accountHeaders: Texts;
  /** The row whose credentials the lane uses. */
  readonly partitionKey: string;
  readonly sealed: Buffer | null;
}

/**
 * Returns how many lanes it has resumed. It compares ages, so the clocks of the process and the database need not agree.
 * @param changedAgoMs the time since a secret has changed; Infinity: it has not
 */
export async function resumeLanesOfSecrets(
  database: Database,
  vault: Vault,
  changedAgoMs: (name: string) => number,
): Promise<number> {
  let resumed = 0;
  for (let after = '0'; ; ) {
    const stops = await readStops(database, after);
    const lanes = stops.filter((stop) => secretsOf(stop, vault).some((name) => changedAgoMs(name) < stop.ageMs));
    if (lanes.length > 0) await database.query(`select ${fn}.resume_lanes($1)`, [lanes.map(({ laneId }) => laneId)]);
    resumed += lanes.length;
    if (stops.length < pageLanes) return resumed;
    after = stops.at(-1)!.laneId;
  }
}

function readStops(database: Database, after: string): Promise<Stop[]> {
  return database.query<Stop>(
    `select s.lane_id::text as "laneId", g.upstream, u.definition -> 'tls' as tls, u.definition -> 'headers' as headers,
            a.headers as "accountHeaders", coalesce(a.credentials, own.credentials) as sealed,
            case when a.credentials is null then '' else a.partition_key end as "partitionKey",
            date_part('epoch', clock_timestamp() - least(s.at, (
              select max(x.started_at) from sluice.attempts x where x.job_id = s.job_id and x.status = s.status))) * 1000 as "ageMs"
       from (select * from sluice.stops x where x.lane_id > $1 order by x.lane_id limit ${pageLanes}) s
       left join sluice.lanes l on l.id = s.lane_id
       left join sluice.lane_groups g on g.id = l.group_id
       left join sluice.upstreams u on u.name = g.upstream
       left join sluice.accounts a on a.upstream = g.upstream and a.partition_key = l.partition_key
       left join sluice.accounts own on own.upstream = g.upstream and own.partition_key = ''
      order by s.lane_id`,
    [after],
  );
}

/** A header that the account or the credentials replace is not sent, so its secrets do not count. */
function secretsOf(stop: Stop, vault: Vault): string[] {
  const credentials = stop.sealed === null ? undefined : openCredentials(vault, stop.sealed, stop);
  const entries = [stop.headers, stop.accountHeaders].flatMap((headers) => Object.entries(headers ?? {}));
  const headers = new Map(entries.map(([name, template]) => [name.toLowerCase(), template]));
  if (credentials !== undefined) headers.delete(headerNameOf(credentials));
  const templates = JSON.stringify([stop.tls, credentials, ...headers.values()]);
  return [...templates.matchAll(secretPattern)].map(([, name]) => name!);
}
