/**
 * Items with an ordering key. The intake locks their keys before any job, stores their jobs as blocked, and then gives them their
 * positions (sql/actions/join-orders.sql). A job that has its key to itself is stored as ready. A batch without
 * ordering keys and `replaces` sends none of these statements.
 */

import { createHash } from 'node:crypto';
import { column } from '../../../db/column.ts';
import type { Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import type { PipelinedClient, TransactionClient } from '../../../db/transaction.ts';
import type { RequestedJob, SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import type { BatchRow } from './batch-rows.ts';

/** An item with `replaces` and without an ordering key gets the key of the replaced job. Otherwise it could overwrite a newer call. */
export async function withInheritedOrder(
  client: Queryable,
  tenant: string,
  items: readonly SubmittedItem[],
): Promise<readonly SubmittedItem[]> {
  const replaced = replacedKeys(items);
  if (replaced.length === 0) return items;
  const stored = await client.query<{ key: string; orderingKey: string | null }>(
    `select j.idempotency_key as key, j.ordering_key as "orderingKey" from unnest(${fn}.jobs_with_keys($1, $2::text[])) u (id)
      cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j`,
    [tenant, replaced],
    'read-ordering-keys',
  );
  const known = new Map<string | null, string | undefined>(
    stored.map((job) => [job.key, job.orderingKey ?? undefined]),
  );
  return items.map((item) => {
    const { job } = item;
    if (job === null) return item;
    const orderingKey = job.orderingKey ?? known.get(job.replaces);
    if (!known.has(job.key)) known.set(job.key, orderingKey);
    return orderingKey === job.orderingKey ? item : { ...item, job: { ...job, orderingKey } };
  });
}

/**
 * Adds an error to each item whose `run_at` would block its key, unless a later item can move it.
 * @param indexes of the items in their batches, for pointers
 */
export async function refuseLateStarts(
  client: Queryable,
  items: readonly SubmittedItem[],
  indexes: readonly number[],
): Promise<readonly SubmittedItem[]> {
  const late = await findLateStarts(client, items);
  if (late.size === 0) return items;
  return items.map((item, at) => {
    if (!late.has(item)) return item;
    const message = 'must not be in the future, because the item has an ordering_key. With supersede, it may be';
    return { ...item, issues: [...item.issues, { pointer: `/items/${indexes[at]}/run_at`, code: 'invalid', message }] };
  });
}

/** The items with an ordering key and a `run_at` in the future, which no later item can move. */
async function findLateStarts(client: Queryable, items: readonly SubmittedItem[]): Promise<Set<SubmittedItem>> {
  const timed = items.filter(({ job }) => job?.orderingKey && job.runAt && !job.supersede);
  if (timed.length === 0) return new Set();
  const [clock] = await client.query<{ now: Date }>('select clock_timestamp() as now');
  return new Set(timed.filter(({ job }) => Date.parse(job!.runAt!) > clock!.now.getTime()));
}

export interface LockedOrders {
  /** The id of each item's row in `ordering_keys`; null: the item needs none. */
  readonly ids: ReadonlyArray<string | null>;
  /** For each item, whether its job has its key to itself. */
  readonly alone: Promise<readonly boolean[]>;
}

/** Locks the ordering keys of the items, and of the jobs that they replace. null: no item has an ordering key. */
export function lockOrders(
  client: PipelinedClient,
  tenant: string,
  items: readonly SubmittedItem[],
  jobIds: readonly string[],
): LockedOrders | null {
  if (!items.some(({ job }) => job?.orderingKey)) return null;
  const ids = items.map(({ job, issues }) => (job?.orderingKey && issues.length === 0 ? orderId(tenant, job) : null));
  const replaced = replacedKeys(items);
  const byId = Map.groupBy(ids, (id) => id);
  const heads = ids.map((id, at) => (replaced.length === 0 && byId.get(id)!.length === 1 ? jobIds[at]! : null));
  const alone = client
    .query<{ idle: boolean[] }>(
      `select ${fn}.are_idle($2::uuid[], $4::uuid[]) as idle
         from ${fn}.lock_orders($2::uuid[] || case when $3::text[] <> '{}' then ${fn}.orders_of(${fn}.jobs_with_keys($1, $3)) end, $4)`,
      [tenant, column(ids), replaced, column(heads)],
      'lock-orders',
    )
    .then(([keys]) => keys!.idle.map((isIdle, at) => isIdle && !items[at]!.job!.runAt));
  client.assume(alone);
  return { ids, alone };
}

/** The last step of the intake. It also opens the lanes of all rows. */
export function joinOrders(
  client: TransactionClient,
  tenant: string,
  { ids }: LockedOrders,
  rows: readonly BatchRow[],
  laneIds: ReadonlyArray<number | null>,
  aloneJobs: ReadonlySet<string>,
): Promise<unknown> {
  const joining = rows.flatMap(({ verdict, jobId, behind }, at) =>
    verdict === 'accepted' && behind?.kind === 'new' && ids[at]
      ? [{ jobId, orderId: ids[at], replaces: behind.job.replaces, isReady: aloneJobs.has(jobId!) }]
      : [],
  );
  const all = (field: keyof (typeof joining)[number]) => column(joining.map((job) => job[field]));
  const lanes = new Set(laneIds.filter((id) => id !== null));
  return client.query(
    `select ${fn}.join_orders($1, $2::uuid[], $3::uuid[], $4::text[], $5::boolean[], $6::bigint[])`,
    [tenant, all('jobId'), all('orderId'), all('replaces'), all('isReady'), [...lanes]],
    'join-orders',
  );
}

function replacedKeys(items: readonly SubmittedItem[]): string[] {
  return items.map(({ job }) => job?.replaces).filter((key) => key != null);
}

/** A hash of 128 bits keeps the indexes small, however long the four names are. It is stored, so it must never change. */
function orderId(tenant: string, { upstream, partitionKey, orderingKey }: RequestedJob): string {
  const names = JSON.stringify([tenant, upstream, partitionKey, orderingKey]);
  return createHash('sha256').update(names).digest('hex').slice(0, 32);
}
