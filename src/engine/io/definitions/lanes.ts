/**
 * Finds the id of each new job's lane, and creates missing lanes (sql/lanes/lanes.sql).
 *
 * `groupId` stands for the queue and the upstream. For example, 1,000 jobs for the partition keys `north` and `south`
 * need two lanes. The statement asks for each lane once, and `idsOf` turns its two ids into one id for each job.
 */
import { column } from '../../../db/column.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';

/** A lane of one tenant. */
export interface LaneKey {
  readonly groupId: number;
  /** Empty: jobs without a partition key. */
  readonly partitionKey: string;
}

/**
 * The ids of these lanes, in the same order. Creates missing lanes, and locks all until the transaction ends, so that no
 * claim closes them as empty in the meantime.
 */
export async function lockOrMakeLanes(
  client: TransactionClient,
  tenant: string,
  lanes: ReadonlyArray<LaneKey | null>,
): Promise<Array<number | null>> {
  const { values, idsOf } = askForLanes(lanes);
  if (lanes.every((lane) => lane === null)) return idsOf([]);
  const ids = await selectValue<number[]>(
    client,
    `to_json(${fn}.lock_or_make_lanes($1, $2::int[], $3::text[]))`,
    [tenant, ...values],
    'hold-lanes',
  );
  return idsOf(ids);
}

export interface LanesRequest {
  /** The last two arguments of `fn.lock_or_make_lanes`. They name each lane once. */
  readonly values: readonly [groups: unknown, partitions: unknown];
  /** Turns the result of that function into an id for each lane that was asked for. */
  idsOf(found: readonly number[]): Array<number | null>;
}

export function askForLanes(lanes: ReadonlyArray<LaneKey | null>): LanesRequest {
  const indexByName = new Map<string, number>();
  const keys: LaneKey[] = [];
  const indexes = lanes.map((lane) => {
    if (lane === null) return null;
    const name = `${lane.groupId}/${lane.partitionKey}`;
    return indexByName.getOrInsertComputed(name, () => keys.push(lane) - 1);
  });
  return {
    values: [column(keys.map(({ groupId }) => groupId)), column(keys.map(({ partitionKey }) => partitionKey))],
    idsOf: (found) => indexes.map((index) => (index === null ? null : found[index]!)),
  };
}
