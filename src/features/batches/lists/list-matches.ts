/**
 * Finds the batches of one page, newest first. With a filter, a page looks at a limited number of batches, and the next page
 * continues there. Indexes used: batches_newest, and batches_request_key for the key of a request.
 */

import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { batchStatus } from '../batch-status.ts';
import { batchUpstreams } from '../read-batches.ts';
import { reportedBatch } from '../read-callbacks.ts';

export const listedStates = ['unfinished', 'with_failures', 'completed', 'cancelled'] as const;

export interface BatchFilter {
  /** A part of the name or the correlation id in any case, or the id, or its last 8 digits. */
  readonly search?: string | undefined;
  readonly upstream?: string | undefined;
  readonly apiKeyId?: string | undefined;
  readonly state?: (typeof listedStates)[number] | undefined;
  readonly withoutCallbacks?: boolean;
  /** The Idempotency-Key of the request that created the batch. */
  readonly requestKey?: string | undefined;
}

export interface BatchWalk {
  readonly tenant: string;
  readonly filter?: BatchFilter;
  /** Lists batches older than this one; null: starts with the newest. */
  readonly before: string | null;
  readonly limit: number;
}

export interface ActivityBudget {
  /** Up to this number of unfinished jobs in all, they are read instead of the items. This takes some 100 ms. */
  readonly maxUnfinished: number;
  /** Otherwise, the items that one page reads. This takes as long. */
  readonly maxItems: number;
  /** The batches that one page looks at, if the filter needs their jobs. */
  readonly maxLookedAt?: number;
}

interface Matches {
  readonly ids: string[];
  /** Where the next page continues; null: there is none. */
  readonly next: string | null;
}

const usualLookedAt = 2_000;
/** A search, also for an API key, reads only the row of each batch, so it looks at this many times more. */
const searchFactor = 25;
const older = 'b.tenant = $1 and ($2::uuid is null or b.id < $2)';

export async function findBatches(database: Database, walk: BatchWalk, budget: ActivityBudget): Promise<Matches> {
  const { tenant, before, limit, filter = {} } = walk;
  const { search, upstream, apiKeyId, state, withoutCallbacks, requestKey } = filter;
  const isFiltered = withoutCallbacks || (search ?? upstream ?? apiKeyId ?? state) !== undefined;
  // A key names at most one batch, however old.
  const isBounded = isFiltered && requestKey === undefined;
  const open = isBounded && state === 'unfinished' ? await mayBeUnfinished(database, walk, budget) : undefined;
  const last = isBounded && !open ? await lastToLookAt(database, walk, budget) : (open?.next ?? null);
  const byFailures = state === 'with_failures';
  const hasFailed = `${fn}.count_failed_jobs(b.id, 1, p_with_replaced => false) > 0`;
  const maxRows = state === undefined || byFailures ? limit + 1 : null;
  const rows = await database.query<{ id: string; isMatch: boolean }>(
    `select b.id, ${byFailures && `b.rejected + b.conflict = 0 or ${hasFailed}`} as "isMatch" from sluice.batches b
      where ${older} and ($3::uuid is null or b.id >= $3) and ($8::uuid[] is null or b.id = any ($8))
        and ($4::text is null or strpos(lower(b.name), lower($4)) > 0 or strpos(lower(b.correlation_id), lower($4)) > 0
             or lower(ltrim($4, '#')) in (b.id::text, right(b.id::text, 8)))
        and ($5::text is null or $5 = any (${batchUpstreams})) and ($9::text is null or b.api_key_id = lower($9))
        and ${requestKey === undefined ? '$7::text is null' : 'b.request_key = $7'}
        ${byFailures ? `and (b.rejected + b.conflict > 0 or ${hasFailed})` : ''}
        ${withoutCallbacks ? `and (${reportedBatch}) is null` : ''}
        ${state === 'cancelled' ? 'and b.cancelled_at is not null' : ''}
      order by b.id desc limit $6`,
    [
      tenant,
      before,
      last,
      search ?? null,
      upstream ?? null,
      maxRows,
      requestKey ?? null,
      open?.ids ?? null,
      apiKeyId ?? null,
    ],
  );
  const reached = rows.length === maxRows ? rows.at(-1)!.id : last;
  const undecided = { ids: rows.flatMap(({ id, isMatch }) => (isMatch ? [] : id)), next: reached };
  const wanted = byFailures ? 'completed' : state;
  const { ids: passed, next } =
    wanted === undefined ? undecided : await withStatus(database, undecided, wanted, budget);
  const hasPassed = new Set(passed);
  const ids = rows.flatMap(({ id, isMatch }) => (hasPassed.has(id) || (isMatch && id >= (next ?? '')) ? id : []));
  return ids.length > limit ? { ids: ids.slice(0, limit), next: ids[limit - 1]! } : { ids, next };
}

/** undefined: the service has too many unfinished jobs to start from them. */
async function mayBeUnfinished(
  database: Database,
  { tenant, before }: BatchWalk,
  { maxUnfinished, maxLookedAt = usualLookedAt }: ActivityBudget,
): Promise<Matches | undefined> {
  const [row] = await database.query<{ ids: string[] }>(
    `select array(
       select u.id::text from (select batch_id from ${fn}.batches_of_unfinished()
                               union select batch_id from sluice.batch_streams order by 1 desc) u (id)
        where exists (select from sluice.batches b where b.id = u.id and ${older} offset 0) order by u.id desc limit $3) as ids
      where ${fn}.has_few_unfinished($4)`,
    [tenant, before, maxLookedAt, maxUnfinished],
  );
  return row && { ids: row.ids, next: row.ids[maxLookedAt - 1] ?? null };
}

/** null: the page can look at all that are left. */
async function lastToLookAt(
  database: Database,
  { tenant, before, filter: { search, upstream, apiKeyId, state } = {} }: BatchWalk,
  { maxItems, maxLookedAt = usualLookedAt }: ActivityBudget,
): Promise<string | null> {
  const readsOnlyRows = (search ?? apiKeyId) !== undefined && (upstream ?? state) === undefined;
  const max = readsOnlyRows ? maxLookedAt * searchFactor : maxLookedAt;
  // The failures of duplicates are looked up one by one.
  const [row] = await database.query<{ id: string }>(
    `select x.id from (
       select b.id, row_number() over newest as ordinal, sum(b.duplicate) over newest as duplicates from sluice.batches b
        where ${older} window newest as (order by b.id desc rows unbounded preceding) order by b.id desc limit $3) x
      where x.ordinal = $3 or x.duplicates >= $4 limit 1`,
    [tenant, before, max, state === 'with_failures' ? maxItems : null],
  );
  return row?.id ?? null;
}

async function withStatus(
  database: Database,
  { ids, next }: Matches,
  state: BatchFilter['state'],
  { maxUnfinished, maxItems }: ActivityBudget,
): Promise<Matches> {
  const rows = await database.query<{ id: string } & Parameters<typeof batchStatus>[0]>(
    `select a.id, a.unfinished as "hasUnfinished", a.own_active as "hasOwnActive", b.cancelled_at is not null as cancelled,
            exists (select 1 from sluice.batch_streams s where s.batch_id = a.id) as incomplete
       from ${fn}.batch_activity($1::uuid[], $2, $3) a join sluice.batches b on b.id = a.id order by a.id desc`,
    [ids, maxUnfinished, maxItems],
  );
  const wanted: unknown[] = state === 'unfinished' ? ['incomplete', 'processing'] : [state];
  return {
    ids: rows.filter((row) => wanted.includes(batchStatus(row))).map(({ id }) => id),
    next: rows.length < ids.length ? (rows.at(-1)?.id ?? next) : next,
  };
}
