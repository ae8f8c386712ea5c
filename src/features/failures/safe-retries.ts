/**
 * The filter `safe_to_retry`, for one request. It keeps the jobs whose repeat has a proof, and that stay in order.
 * It remembers what it has learned of each ordering key and FIFO lane, so that no page reads the earlier pages again.
 */
import { fn } from '../../db/functions.ts';
import { holdsAlone, type Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { findLastDoubts, proveRepeats } from '../../engine/io/jobs/repeats.ts';
import { type ActionResult, idsOf } from '../actions/act-on-jobs.ts';
import type { SelectedJob } from '../jobs/lists.ts';
import { findFailures } from './queries.ts';
import { retryable } from './retry.ts';
import { type Narrow, type Selection, selectAmong } from './retry-action.ts';
import { warnOfUnsafe } from './retry-warnings.ts';

interface OrderedJob {
  readonly id: string;
  readonly order: string;
  readonly position: number;
  readonly isFifo: boolean;
}

/** The most jobs that one statement examines. */
const chunkSize = 2_000;

export class SafeRetries {
  readonly #selection: Selection;
  readonly #alike: Narrow;
  /** For each order, its first failure that stays. */
  readonly #blockers = new Map<string, OrderedJob>();
  /** For each ordering key, the position up to which its failures are examined. */
  readonly #examinedTo = new Map<string, number>();
  #hasExaminedLanes = false;
  /** For each such job, the job that needs a person first. */
  readonly #outOfOrder = new Map<string, string>();
  #firstUnproven: string | undefined;

  /** @param alike the part of the filter that `selection` lacks */
  constructor(selection: Selection, alike: Narrow) {
    this.#selection = selection;
    this.#alike = alike;
  }

  readonly narrow: Narrow = async (page) => {
    const jobs: readonly SelectedJob[] = await this.#alike(page);
    const unproven = new Set(await this.#blockUnproven(idsOf(jobs)));
    this.#firstUnproven ??= [...unproven][0];
    const ordered = await this.#readOrders(idsOf(jobs).filter((id) => !unproven.has(id)));
    if (ordered.some(({ isFifo }) => isFifo)) await this.#examineLanes();
    await this.#examineKeys(ordered.filter((job) => !job.isFifo && !this.#isBlocked(job)));
    for (const job of ordered)
      if (this.#isBlocked(job)) this.#outOfOrder.set(job.id, this.#blockers.get(job.order)!.id);
    return jobs.filter(({ id }) => !unproven.has(id) && !this.#outOfOrder.has(id));
  };

  /** Counts the jobs that only their order has kept back as skipped, and gives the reasons. */
  explain(result: ActionResult): ActionResult {
    const [first] = this.#outOfOrder.values();
    const warnings = { ...result.warnings, ...warnOfUnsafe(this.#firstUnproven, first) };
    return { ...result, skipped: result.skipped + this.#outOfOrder.size, warnings };
  }

  /** A lane mixes many records, so only a failure whose repeat is unsafe keeps later jobs back. */
  async #examineLanes(): Promise<void> {
    if (this.#hasExaminedLanes) return;
    this.#hasExaminedLanes = true;
    const text = `select j.id from ${fn}.failures() f cross join lateral ${fn}.fifo_job(f.job_id) j where j.tenant = $1`;
    for (const ids of inChunks(await this.#readIds(text, [this.#selection.tenant]))) await this.#blockUnproven(ids);
  }

  /** In an ordering key, each failure that this request does not retry keeps later jobs back. */
  async #examineKeys(jobs: readonly OrderedJob[]): Promise<void> {
    const fresh = jobs.filter(({ order, position }) => position > (this.#examinedTo.get(order) ?? -1));
    const { database, tenant } = this.#selection;
    const ids = jobs.map(({ id }) => id);
    if (ids.length === 0) return;
    for (const id of await this.#readIds(`select ${fn}.passed_in_keys($1) as id`, [ids])) this.#outOfOrder.set(id, id);
    if (fresh.length === 0) return;
    await this.#blockUnproven(await findFailures(database, tenant, await findLastDoubts(database, ids), retryable));
    const from = Object.fromEntries(jobs.map(({ order }) => [order, this.#examinedTo.get(order)]));
    const ahead = await this.#readIds(`select ${fn}.failures_ahead($1, null, $2) as id`, [ids, JSON.stringify(from)]);
    for (const others of inChunks(ahead)) {
      // A replacement has an early position and a late id, so another page may retry it.
      const going = new Set(idsOf(await this.#alike(await selectAmong(this.#selection, others))));
      await this.#block(others.filter((id) => !going.has(id)));
      await this.#blockUnproven([...going]);
    }
    for (const { order, position } of fresh)
      this.#examinedTo.set(order, Math.max(position, this.#examinedTo.get(order) ?? 0));
  }

  /** Returns the jobs without a proof. */
  async #blockUnproven(ids: readonly string[]): Promise<string[]> {
    const proofs = await proveRepeats(this.#selection.database, ids);
    const unproven = ids.filter((id) => !this.#holds(proofs.get(id)));
    await this.#block(unproven);
    return unproven;
  }

  /** If the request leaves out a job of its pack, the claim holds the others again (`isProven` in retry-jobs.ts). */
  #holds(proof: Proof | undefined): boolean {
    return holdsAlone(proof) || (proof?.is === 'same_pack' && proof.packId === this.#selection.filter.packId);
  }

  async #block(ids: readonly string[]): Promise<void> {
    for (const job of await this.#readOrders(ids)) {
      if (!this.#isBlocked(job)) this.#blockers.set(job.order, job);
    }
  }

  #isBlocked({ order, position }: OrderedJob): boolean {
    return position > (this.#blockers.get(order)?.position ?? Infinity);
  }

  async #readOrders(ids: readonly string[]): Promise<OrderedJob[]> {
    if (ids.length === 0) return [];
    return this.#selection.database.query<OrderedJob>(
      `select u.id, o.order_id as order, o.position, o.is_fifo as "isFifo"
         from unnest($1::uuid[]) u (id) cross join lateral ${fn}.order_of_job(u.id) o`,
      [ids],
    );
  }

  async #readIds(text: string, values: readonly unknown[]): Promise<string[]> {
    return (await this.#selection.database.query<{ id: string }>(text, values)).map(({ id }) => id);
  }
}

function* inChunks(ids: readonly string[]): Generator<readonly string[]> {
  for (let at = 0; at < ids.length; at += chunkSize) yield ids.slice(at, at + chunkSize);
}
