/** Asks the database how many calls its windows and paces will admit in the next moments; sql/reports/forecast.sql counts them. */
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';

/** Jobs whose calls go to one origin. */
export interface CallSource {
  readonly groupId: number;
  /** null: all lanes of the group whose account has no host of its own. */
  readonly laneId: number | null;
  /** `updatedAt` of the upstream. No calls are forecast for another version, which may have another address. */
  readonly upstreamVersion: number;
  /** How far to look. */
  readonly aheadMs: number;
}

export interface Forecast {
  readonly calls: number;
  /** When the paced ones among them start. */
  readonly pacedInMs: readonly number[];
  /** When the next opening is within `aheadMs`; 0 or less: it is already. null: no opening is known. */
  readonly askInMs: number | null;
}

/** One forecast for each source, in their order. Together they have at most `maxCalls` calls. */
export function forecastCalls(
  database: Database,
  sources: readonly CallSource[],
  maxCalls: number,
): Promise<Forecast[]> {
  const rows = sources.map(({ groupId, laneId, upstreamVersion, aheadMs }) => ({
    group_id: groupId,
    lane_id: laneId,
    upstream_version: upstreamVersion,
    ahead_ms: aheadMs,
  }));
  return database.query<Forecast>(
    `select calls, paced_in_ms as "pacedInMs", ask_in_ms as "askInMs" from ${fn}.forecast_calls($1::jsonb, $2::int)`,
    [JSON.stringify(rows), maxCalls],
  );
}
