/**
 * Reads how large a rate limit is for one account, and waits for a change of that size to take effect.
 *
 * A limit with `by_partition` counts each partition key in a window of its own, for example 10 calls a second. The
 * account `acme` may have a larger plan, and set its own `limit` of 50. Its window then has the *size* 50, and all
 * others keep 10. The rule itself is in sql/windows/account-limits.sql.
 */

import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { WindowName } from './steer-rate-windows.ts';

/** Replaces these fields of a limit's rule for one window. */
export interface WindowSize {
  /** null: no start limit; 0: paused. */
  readonly limit: number | null;
  readonly burst: number;
}

/** SQL for the `WindowSize` of a partition key under a row of `rate_limits`. */
export function windowSizeJson(rule: string, partitionKey: string): string {
  return `(select json_build_object('limit', sized."limit", 'burst', sized.burst) from ${fn}.sized(${rule}, ${partitionKey}) sized)`;
}

/** The sizes of these windows, in their order. null: there is no such limit. */
export async function readWindowSizes(
  database: Pick<Database, 'query'>,
  windows: readonly WindowName[],
): Promise<Array<WindowSize | null>> {
  const rows = await database.query<{ size: WindowSize | null }>(
    `select (select ${windowSizeJson('r', 'n.partition_key')} from sluice.rate_limits r where r.name = n.limit_name) as size
       from unnest($1::text[], $2::text[]) with ordinality n (limit_name, partition_key, ordinal) order by n.ordinal`,
    [windows.map(({ limit }) => limit), windows.map(({ partitionKey }) => partitionKey)],
    'window-sizes',
  );
  return rows.map(({ size }) => size);
}

/**
 * Call it after the commit of a change to an account's sizes. Returns the milliseconds after which no call can start
 * under the old sizes.
 * @param limits The names in the old and in the new `limits` of the account.
 */
export async function outlastSizes(
  database: Database,
  limits: readonly string[],
  partitionKey: string,
): Promise<number> {
  if (limits.length === 0) return 0;
  return selectValue(database, `${fn}.outlast_sizes($1::text[], $2::text)`, [limits, partitionKey]);
}
