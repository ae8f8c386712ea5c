/**
 * Predicts how many calls a list of jobs needs, and what they cost under each rate limit. Estimates and dry runs use
 * the result. The numbers of jobs and calls differ if the upstream has `packs`. With `"max_items": 100`, 250 small jobs
 * for that endpoint need 3 calls.
 *
 * Jobs share a pack only within a lane. The count follows the rules of `fn.fill_pack` in sql/claim/7-take/packs.sql. It
 * assumes that all jobs wait together, and that each call finds its rate limits unused. A claim makes a pack smaller if
 * a limit that counts items has less room, so there can be more calls.
 */
import { exactCanonicalJson } from '../../../system/json/canonical-json.ts';
import type { PackEntry } from '../../model/definitions/pack-entry.ts';
import { type WindowRule, windowCapacity } from '../../model/windows/rate-window.ts';
import { findPackEntry, onlyElementOf, packKeyOf } from '../packs/pack-element.ts';
import type { BodyRules } from './examine-body.ts';
import type { RequestedJob } from './submission.ts';

export type PackLimit = WindowRule & {
  readonly name: string;
  readonly per_item?: boolean | null | undefined;
  readonly cost_from?: object | null | undefined;
};

export interface PackRules extends Pick<BodyRules, 'packs'> {
  /** The rate limits that cover the jobs. */
  readonly limits: readonly PackLimit[];
}

/** `costs` includes the estimates of `examineBody`. */
export type CountedJob = Omit<RequestedJob, 'key' | 'keySource' | 'fingerprint'>;

export interface CountedCalls {
  readonly jobs: number;
  readonly calls: number;
  /** The total cost of the calls, if each call costs the highest `cost` of its jobs. */
  readonly cost: number;
  /** The total cost of the calls under each rate limit, by its name. */
  readonly costs: Readonly<Record<string, number>>;
}

/** Counts jobs of one upstream, in the order of their submission. It keeps no bodies, so the list may be a long stream. */
export async function countCalls(
  jobs: Iterable<CountedJob> | AsyncIterable<CountedJob>,
  { packs, limits }: PackRules,
): Promise<CountedCalls> {
  const lanes = new Map<string, Lane>();
  const totals = limits.map(() => 0);
  let [count, calls, cost] = [0, 0, 0];
  for await (const job of jobs) {
    count += 1;
    const costs = limits.map(({ name }) => job.costs?.[name] ?? job.cost);
    const name = `${job.queue}/${job.partitionKey ?? ''}`;
    const lane = lanes.get(name) ?? { position: 0, records: new Set(), open: new Map() };
    if (packs) lanes.set(name, lane);
    if (packs && !enterLane(lane, job)) continue;
    // Put the job into a pack, and add to the totals what the pack costs more with it. A new pack has the cost 0.
    const pack = packFor(lane, describeElement(job, packs ?? undefined), costs, limits);
    const joined = joinCosts(pack.costs, costs, limits);
    for (const at of totals.keys()) totals[at]! += joined[at]! - pack.costs[at]!;
    calls += Number(pack.cost === 0);
    cost += Math.max(0, job.cost - pack.cost);
    pack.cost = Math.max(pack.cost, job.cost);
    pack.costs = joined;
  }
  return { jobs: count, calls, cost, costs: Object.fromEntries(limits.map(({ name }, at) => [name, totals[at]!])) };
}

/** Whether a pack costs the sum of its jobs under this limit. Otherwise it costs as much as its most expensive job. */
export function sumsItems({ per_item, cost_from }: Pick<PackLimit, 'per_item' | 'cost_from'>): boolean {
  return per_item === true || Boolean(cost_from);
}

/** How many waiting jobs a claim reads after the first job of a pack, to fill that pack. */
export function lookAheadOf(maxItems: number): number {
  return Math.max(1_000, 4 * maxItems);
}

/** A pack is closed once this many jobs were too large or too costly for it (`k_max_misfits` of `fn.fill_pack`). */
const maxMisfits = 10;
/** After so many jobs of a lane, its closed packs are dropped. */
const sweepEvery = 10_000;

interface Lane {
  /** How many jobs have entered the lane. */
  position: number;
  /** The ordering keys so far. Each names a record at the API, whose jobs run one after the other. */
  readonly records: Set<string>;
  /** The packs that can still take jobs, by the `kind` of their elements. */
  readonly open: Map<string, OpenPack[]>;
}

interface OpenPack {
  /** The position of the last job that may join. */
  readonly lastPosition: number;
  readonly keys: Set<string>;
  freeItems: number;
  freeBytes: number;
  misfits: number;
  /** 0: it has no job yet. */
  cost: number;
  costs: readonly number[];
}

/** What one job adds to the array in the body of a pack. */
interface Element {
  readonly entry: PackEntry;
  /** Equal for jobs that can share a call. */
  readonly kind: string;
  /** The id in the element, and the job's ordering key. Two jobs that share one of these cannot share a pack. */
  readonly keys: readonly string[];
  /** The length of the element, with the comma that joins it to the array. */
  readonly bytes: number;
  readonly bodyBytes: number;
}

/**
 * Returns false if the job adds no call, because it has `supersede` and replaces an earlier job of its ordering key.
 */
function enterLane(lane: Lane, { orderingKey, supersede }: CountedJob): boolean {
  // A job that waits for an earlier job of its ordering key is not in the lane yet, so it takes no position.
  if (orderingKey !== undefined && lane.records.has(orderingKey)) return supersede !== true;
  if (orderingKey !== undefined) lane.records.add(orderingKey);
  lane.position += 1;
  if (lane.position % sweepEvery !== 0) return true;
  for (const [kind, packs] of lane.open) if (!packs.some((pack) => isOpen(pack, lane))) lane.open.delete(kind);
  return true;
}

/** null: the job is an ordinary call. */
function describeElement(job: CountedJob, packs: readonly PackEntry[] | undefined): Element | null {
  const entry = job.body === null || job.bodyIsText ? undefined : findPackEntry(packs, job);
  if (entry === undefined) return null;
  const body = Buffer.from(job.body!);
  const element = onlyElementOf(body, entry);
  if (element === null) return null;
  // Jobs share a call only if their bodies are equal outside the element.
  const start = element.byteOffset - body.byteOffset;
  const outside = exactCanonicalJson(body.toString('utf8', 0, start) + body.toString('utf8', start + element.length));
  const headers = Object.entries(job.headers ?? {}).sort();
  const { method, path, timeoutMs, supersede = false, payloadVersion, orderingKey } = job;
  const key = packKeyOf(element, entry);
  if (key === null && entry.key !== undefined) return null;
  return {
    entry,
    kind: JSON.stringify([method, path, headers, timeoutMs, supersede, payloadVersion, outside]),
    keys: [...(key === null ? [] : [`key ${key}`]), ...(orderingKey === undefined ? [] : [`record ${orderingKey}`])],
    bytes: element.length + 1,
    bodyBytes: body.length,
  };
}

/** Puts the element into the first pack that has room for it, or into a new one. Leaves the costs to the caller. */
function packFor(
  lane: Lane,
  element: Element | null,
  costs: readonly number[],
  limits: readonly PackLimit[],
): Pick<OpenPack, 'cost' | 'costs'> {
  const unpriced = { cost: 0, costs: limits.map(() => 0) };
  if (element === null) return unpriced;
  const { entry, kind, keys, bytes, bodyBytes } = element;
  const open = (lane.open.get(kind) ?? []).filter((pack) => isOpen(pack, lane));
  lane.open.set(kind, open);
  for (const pack of open) {
    if (keys.some((key) => pack.keys.has(key))) continue;
    const joined = joinCosts(pack.costs, costs, limits);
    if (bytes > pack.freeBytes || limits.some((limit, at) => joined[at]! > (windowCapacity(limit) ?? Infinity))) {
      pack.misfits += 1;
      continue;
    }
    for (const key of keys) pack.keys.add(key);
    pack.freeItems -= 1;
    pack.freeBytes -= bytes;
    return pack;
  }
  const room = { freeItems: entry.max_items - 1, freeBytes: entry.max_bytes - bodyBytes, misfits: 0 };
  open.push({ ...unpriced, ...room, lastPosition: lane.position + lookAheadOf(entry.max_items), keys: new Set(keys) });
  return open.at(-1)!;
}

function isOpen({ freeItems, misfits, lastPosition }: OpenPack, { position }: Lane): boolean {
  return freeItems > 0 && misfits < maxMisfits && position <= lastPosition;
}

function joinCosts(pack: readonly number[], job: readonly number[], limits: readonly PackLimit[]): number[] {
  return limits.map((limit, at) => (sumsItems(limit) ? pack[at]! + job[at]! : Math.max(pack[at]!, job[at]!)));
}
