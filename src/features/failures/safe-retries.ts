/**
 * The filter `safe_to_retry` of a bulk retry. Suppose that two jobs of one ordering key have failed: a POST timed out,
 * and the next job got a 422. The POST may have taken effect, so nothing proves its repeat safe, and the filter
 * leaves it out. The second job is safe to repeat, but would overtake the POST, so it counts as skipped.
 */

import { fn } from '../../db/functions.ts';
import { findLastDoubts } from '../../engine/io/jobs/repeats.ts';
import { type ActionResult, idsOf } from '../actions/act-on-jobs.ts';
import { findFailures } from './queries.ts';
import { retryable } from './retry.ts';
import { type Narrow, type Selection, selectAmong } from './retry-action.ts';
import { warnOfUnsafe } from './retry-warnings.ts';
import { findUnproven, inChunks } from './unproven-repeats.ts';

type Retry = Selection & { readonly keepRequestedGroup: Narrow };
type OrderedJob = Readonly<{ id: string; order: string; position: number; isFifo: boolean }>;

/** @param run retries the failures page by page, and passes each page through the given filter first */
export async function retrySafely(retry: Retry, run: (filter: Narrow) => Promise<ActionResult>): Promise<ActionResult> {
  const orderCheck = new OrderCheck(retry);
  let firstUnproven: string | undefined;
  const keepSafeJobs: Narrow = async (page) => {
    const jobs = await retry.keepRequestedGroup(page);
    const unproven = new Set(await findUnproven(retry, idsOf(jobs)));
    firstUnproven ??= [...unproven][0];
    const proven = jobs.filter(({ id }) => !unproven.has(id));
    await orderCheck.checkPage(idsOf(proven), [...unproven]);
    return proven.filter(({ id }) => !orderCheck.outOfOrder.has(id));
  };

  const result = await run(keepSafeJobs);
  const [firstObstacle] = orderCheck.outOfOrder.values();
  const warnings = { ...result.warnings, ...warnOfUnsafe(firstUnproven, firstObstacle) };
  return { ...result, skipped: result.skipped + orderCheck.outOfOrder.size, warnings };
}

/**
 * Finds the jobs whose retry would break the order of an ordering key or a FIFO lane. Suppose that jobs 1 and 2 of a
 * key have failed, and a request retries only job 2. Job 1 stays failed, and is the *blocker* of job 2. A job is also
 * out of order if it is passed (sql/reports/passed-jobs.sql). One `OrderCheck` serves all pages.
 */
class OrderCheck {
  /** Maps each such job to the job that a person must decide first: its blocker, or itself if it is only passed. */
  readonly outOfOrder = new Map<string, string>();
  readonly #retry: Retry;
  readonly #firstBlockers = new Map<string, OrderedJob>();
  readonly #keysSearchedTo = new Map<string, number>();
  #areLanesSearched = false;

  constructor(retry: Retry) {
    this.#retry = retry;
  }

  async checkPage(idsToRetry: string[], idsLeftOut: string[]): Promise<void> {
    const jobs = await readPositions(this.#retry, idsToRetry);
    await this.#addBlockers(idsLeftOut);
    if (!this.#areLanesSearched && jobs.some(({ isFifo }) => isFifo)) await this.#searchLanes();
    const toSearch = jobs.filter((job) => !job.isFifo && !this.#hasKnownBlocker(job));
    await this.#searchKeys(toSearch);

    for (const id of await findPassed(this.#retry, idsOf(toSearch))) this.outOfOrder.set(id, id);
    const blocked = jobs.filter((job) => this.#hasKnownBlocker(job));
    for (const { id, order } of blocked) this.outOfOrder.set(id, this.#firstBlockers.get(order)!.id);
  }

  /** A lane mixes many records, so a failure there is a blocker only if its repeat is unproven. */
  async #searchLanes(): Promise<void> {
    const text = `select j.id from ${fn}.failures() f cross join lateral ${fn}.fifo_job(f.job_id) j where j.tenant = $1`;
    const failures = await this.#retry.database.query<{ id: string }>(text, [this.#retry.tenant]);
    await this.#addBlockers(await findUnproven(this.#retry, idsOf(failures)));
    this.#areLanesSearched = true;
  }

  async #searchKeys(jobs: OrderedJob[]): Promise<void> {
    const searchedTo = this.#keysSearchedTo;
    const unsearched = jobs.filter(({ order, position }) => position > (searchedTo.get(order) ?? -1));
    if (unsearched.length === 0) return;
    await this.#addBlockers(await findBlockersInKeys(this.#retry, jobs, searchedTo));
    for (const { order, position } of unsearched) searchedTo.set(order, Math.max(position, searchedTo.get(order) ?? 0));
  }

  async #addBlockers(ids: readonly string[]): Promise<void> {
    for (const job of await readPositions(this.#retry, ids))
      if (job.position <= this.#firstBlockerPosition(job.order)) this.#firstBlockers.set(job.order, job);
  }

  #hasKnownBlocker({ order, position }: OrderedJob): boolean {
    return position > this.#firstBlockerPosition(order);
  }

  #firstBlockerPosition(order: string): number {
    return this.#firstBlockers.get(order)?.position ?? Infinity;
  }
}

/** In a key, the blockers are the failures that may have taken effect, and the earlier ones that the request leaves. */
async function findBlockersInKeys(retry: Retry, jobs: OrderedJob[], from: Map<string, number>): Promise<string[]> {
  const { database, tenant } = retry;
  const failuresInDoubt = await findFailures(database, tenant, await findLastDoubts(database, idsOf(jobs)), retryable);
  const fromByKey = JSON.stringify(Object.fromEntries(jobs.map(({ order }) => [order, from.get(order)])));
  const text = `select ${fn}.failures_ahead($1, p_max => null, p_from => $2) as id`;
  const earlierFailures = idsOf(await database.query(text, [idsOf(jobs), fromByKey]));
  const notRetried = await inChunks(earlierFailures, (ids) => findNotRetried(retry, ids));
  return [...(await findUnproven(retry, failuresInDoubt)), ...notRetried];
}

/** Applies the request's filter again, because pages go by id: an earlier position can be on a later page. */
async function findNotRetried(retry: Retry, ids: string[]): Promise<string[]> {
  const requested = new Set(idsOf(await retry.keepRequestedGroup(await selectAmong(retry, ids))));
  return [...ids.filter((id) => !requested.has(id)), ...(await findUnproven(retry, [...requested]))];
}

async function findPassed({ database }: Retry, ids: readonly string[]): Promise<string[]> {
  return ids.length === 0 ? [] : idsOf(await database.query(`select ${fn}.passed_in_keys($1) as id`, [ids]));
}

function readPositions({ database }: Retry, jobIds: readonly string[]): Promise<OrderedJob[]> {
  const text = `select u.id, o.order_id as order, o.position, o.is_fifo as "isFifo"
                  from unnest($1::uuid[]) u (id) cross join lateral ${fn}.order_of_job(u.id) o`;
  return inChunks(jobIds, (ids) => database.query<OrderedJob>(text, [ids]));
}
