/**
 * The filter `safe_to_retry`. It leaves out a job whose repeat is *unproven*, and a job that would go *out of order*:
 * after a later job, or before a *blocker*, which is an earlier failure of its ordering key or FIFO lane that stays.
 */
import { fn } from '../../db/functions.ts';
import { holdsAlone, type Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { findLastDoubts, proveRepeats } from '../../engine/io/jobs/repeats.ts';
import { type ActionResult, idsOf } from '../actions/act-on-jobs.ts';
import { findFailures } from './queries.ts';
import { retryable } from './retry.ts';
import { type Narrow, type Selection, selectAmong } from './retry-action.ts';
import { warnOfUnsafe } from './retry-warnings.ts';

/** `alike` is the part of the request's filter that `Selection` lacks. */
type Retry = Selection & { readonly alike: Narrow };

interface OrderedJob {
  readonly id: string;
  readonly order: string;
  readonly position: number;
  readonly isFifo: boolean;
}

/** The most jobs that one statement examines. */
const chunkSize = 2_000;

/** Runs `act` with the filter for its pages. The jobs that only their order has kept back count as skipped. */
export async function retrySafely(retry: Retry, act: (narrow: Narrow) => Promise<ActionResult>): Promise<ActionResult> {
  const orders = new Orders(retry);
  const inWayOf = new Map<string, string>();
  let firstUnproven: string | undefined;
  const result = await act(async (page) => {
    const jobs = await retry.alike(page);
    const unproven = new Set(await findUnproven(retry, idsOf(jobs)));
    firstUnproven ??= [...unproven][0];
    const proven = jobs.filter(({ id }) => !unproven.has(id));
    for (const { id, inWay } of await orders.findOutOfOrder(idsOf(proven), [...unproven])) inWayOf.set(id, inWay);
    return proven.filter(({ id }) => !inWayOf.has(id));
  });
  const warnings = { ...result.warnings, ...warnOfUnsafe(firstUnproven, inWayOf.values().next().value) };
  return { ...result, skipped: result.skipped + inWayOf.size, warnings };
}

/** Remembers each order's first blocker and how far the search has come, so that no page repeats an earlier search. */
class Orders {
  readonly #retry: Retry;
  readonly #firstBlockers = new Map<string, OrderedJob>();
  readonly #keysSearchedTo = new Map<string, number>();
  #areLanesSearched = false;

  constructor(retry: Retry) {
    this.#retry = retry;
  }

  /** `inWay` is the job that needs a person first: the blocker, or else the job itself, which a later one has passed. */
  async findOutOfOrder(proven: string[], unproven: string[]): Promise<{ id: string; inWay: string }[]> {
    const jobs = await readOrders(this.#retry, proven);
    await this.#addBlockers(unproven);
    if (!this.#areLanesSearched && jobs.some(({ isFifo }) => isFifo)) {
      await this.#addBlockers(await findBlockersInLanes(this.#retry));
      this.#areLanesSearched = true;
    }
    const inKeys = jobs.filter((job) => !job.isFifo && this.#blockerOf(job) === null);
    if (inKeys.some((job) => this.#isBeyondSearch(job))) {
      await this.#addBlockers(await findBlockersInKeys(this.#retry, inKeys, this.#keysSearchedTo));
      for (const job of inKeys) if (this.#isBeyondSearch(job)) this.#keysSearchedTo.set(job.order, job.position);
    }
    const passed = (await findPassed(this.#retry, idsOf(inKeys))).map((id) => ({ id, inWay: id }));
    const blocked = jobs.filter((job) => this.#blockerOf(job) !== null);
    return [...passed, ...blocked.map((job) => ({ id: job.id, inWay: this.#blockerOf(job)!.id }))];
  }

  async #addBlockers(ids: readonly string[]): Promise<void> {
    for (const job of await readOrders(this.#retry, ids))
      if (this.#blockerOf(job) === null) this.#firstBlockers.set(job.order, job);
  }

  #blockerOf({ order, position }: OrderedJob): OrderedJob | null {
    const first = this.#firstBlockers.get(order);
    return first !== undefined && first.position < position ? first : null;
  }

  #isBeyondSearch({ order, position }: OrderedJob): boolean {
    return position > (this.#keysSearchedTo.get(order) ?? -1);
  }
}

/** If the request leaves out a job of its pack, the claim holds the others again (`isProven` in retry-jobs.ts). */
function findUnproven({ database, filter }: Retry, jobIds: readonly string[]): Promise<string[]> {
  return inChunks(jobIds, async (ids) => {
    const proofs = await proveRepeats(database, ids);
    const goesInPack = (proof?: Proof) => proof?.is === 'same_pack' && proof.packId === filter.packId;
    return ids.filter((id) => !holdsAlone(proofs.get(id)) && !goesInPack(proofs.get(id)));
  });
}

/** A lane mixes many records, so only a failure whose repeat is unsafe keeps later jobs back. */
async function findBlockersInLanes(retry: Retry): Promise<string[]> {
  const text = `select j.id from ${fn}.failures() f cross join lateral ${fn}.fifo_job(f.job_id) j where j.tenant = $1`;
  return findUnproven(retry, idsOf(await retry.database.query(text, [retry.tenant])));
}

/** In an ordering key, each failure that this request does not retry keeps later jobs back. */
async function findBlockersInKeys(retry: Retry, jobs: OrderedJob[], from: Map<string, number>): Promise<string[]> {
  const { database, tenant, alike } = retry;
  const doubts = await findFailures(database, tenant, await findLastDoubts(database, idsOf(jobs)), retryable);
  const starts = JSON.stringify(Object.fromEntries(jobs.map(({ order }) => [order, from.get(order)])));
  const ahead = idsOf(await database.query(`select ${fn}.failures_ahead($1, null, $2) as id`, [idsOf(jobs), starts]));
  const staying = await inChunks(ahead, async (ids) => {
    // A replacement has an early position and a late id, so another page may retry it.
    const selected = new Set(idsOf(await alike(await selectAmong(retry, ids))));
    return [...ids.filter((id) => !selected.has(id)), ...(await findUnproven(retry, [...selected]))];
  });
  return [...(await findUnproven(retry, doubts)), ...staying];
}

async function findPassed({ database }: Retry, ids: readonly string[]): Promise<string[]> {
  return ids.length === 0 ? [] : idsOf(await database.query(`select ${fn}.passed_in_keys($1) as id`, [ids]));
}

function readOrders({ database }: Retry, jobIds: readonly string[]): Promise<OrderedJob[]> {
  const text = `select u.id, o.order_id as order, o.position, o.is_fifo as "isFifo"
                  from unnest($1::uuid[]) u (id) cross join lateral ${fn}.order_of_job(u.id) o`;
  return inChunks(jobIds, (ids) => database.query<OrderedJob>(text, [ids]));
}

async function inChunks<T>(ids: readonly string[], read: (ids: string[]) => Promise<T[]>): Promise<T[]> {
  const found: T[] = [];
  for (let at = 0; at < ids.length; at += chunkSize) found.push(...(await read(ids.slice(at, at + chunkSize))));
  return found;
}
