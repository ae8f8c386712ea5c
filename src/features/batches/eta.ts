/**
 * Estimates when a batch will end: when the last job of each of its lanes will pass all rate limits and other gates. Lanes
 * under one limit take turns, so up to n jobs of each other lane come before the n-th job of a lane.
 *
 * The estimate does not include jobs that are submitted later, future failures and cooldowns, or changes of a pace.
 * Times are microseconds since 1970 on the database's clock.
 */
import type { WindowSize } from '../../engine/windows/account-sizes.ts';
import { lastStartUs, type PaceInForce } from '../../engine/windows/pace-in-force.ts';
import {
  emptyWindow,
  rollWindow,
  type WindowRule,
  type WindowState,
  windowCapacity,
  windowLetsThroughAtUs,
} from '../../engine/windows/rate-window.ts';

/** A number of jobs, and what they cost together. */
export interface Work {
  readonly count: number;
  readonly cost: number;
}

/** What jobs cost under the rate limits that they name, relative to their `cost`. */
export type CostFactors = Readonly<Record<string, number>>;

/** Jobs that are not due, and when the first and the last of them fall due. */
export interface ScheduledWork extends Work {
  readonly firstUs: number;
  readonly lastUs: number;
}

/** A lane in which jobs wait, of the batch or of others. */
export interface BusyLane extends Work {
  readonly id: number;
  readonly queue: string;
  readonly upstream: string;
  /** Empty: none. */
  readonly partitionKey: string;
  /** Names of the rate limits over it. */
  readonly limits: readonly string[];
  readonly costFactors: CostFactors;
  /** Its queue or its upstream is paused. */
  readonly paused: boolean;
}

/** Work for an upstream under some rate limits. */
export type LimitedWork = Pick<BusyLane, 'count' | 'cost' | 'upstream' | 'limits' | 'costFactors'>;

/** A lane in which the batch has something to start. */
export interface BatchLane extends Omit<BusyLane, 'count' | 'cost'> {
  readonly fifo: boolean;
  /** Due jobs up to the last one of the batch, including jobs of other batches before it. */
  readonly ready: Work;
  /** Jobs of the batch that are not due; null: there is none. */
  readonly scheduled: ScheduledWork | null;
}

export interface EtaLimit {
  readonly rule: WindowRule & { readonly max_in_flight: number | null; readonly by_partition: boolean };
  /** By partition key. A limit without partitions uses the empty key. No entry: nothing was admitted. */
  readonly windows: ReadonlyMap<string, EtaWindow>;
}

export interface EtaWindow {
  readonly state: WindowState | null;
  readonly paused: boolean;
  /** Absent: that of the limit. */
  readonly size?: WindowSize;
}

export interface EtaCooldown {
  readonly kind: 'upstream' | 'limit';
  readonly name: string;
  /** Empty: the whole upstream. */
  readonly partitionKey: string;
  readonly untilUs: number;
}

export interface EtaFacts {
  readonly nowUs: number;
  readonly lanes: readonly BatchLane[];
  /** Stored lanes with due jobs, including the lanes of the batch. */
  readonly busy: readonly BusyLane[];
  /** An estimate of all work that the batch has left. `lanes` and `busy` have only a part if there are many lanes. */
  readonly totals: readonly LimitedWork[];
  readonly limits: ReadonlyMap<string, EtaLimit>;
  readonly cooldowns: readonly EtaCooldown[];
  /** The paces over `lanes`. */
  readonly paces: readonly PaceInForce[];
  /** Upstreams with `"pace": "even"`. Their calls are spread even if no pace is stored yet. */
  readonly evenUpstreams: readonly string[];
  /** The total slots of live workers. */
  readonly slots: number;
  /** Jobs of the batch under way. */
  readonly running: number;
  /** How its calls have gone so far. */
  readonly observed: {
    /** Calls that a job takes, 1 or more. */
    readonly callsPerJob: number;
    /** How long one takes; null: none has ended. */
    readonly callMs: number | null;
    /** Jobs of the batch that end in a second; null: too few have. */
    readonly perSecond: number | null;
  };
}

export interface ProjectedEnd {
  readonly atUs: number;
  /** The rate limit, or the cooling or paced upstream, that decides it; null: neither does. */
  readonly limitedBy: string | null;
}

/** Returns null if the batch is stopped or its end is unknown. */
export function projectEnd(facts: EtaFacts): ProjectedEnd | null {
  const { lanes, slots, running, observed } = facts;
  if (slots === 0 || lanes.some(({ paused }) => paused)) return null;
  if (lanes.length === 0 && running === 0) return null;
  let latest = endOfTotals(facts);
  /** The lanes under each window and pace, so that they are searched once. */
  const lanesUnder = new Map<string, BusyLane[]>();
  for (const lane of lanes) {
    const end = endOfLane(lane, facts, lanesUnder);
    if (end === null) return null;
    if (end.atUs > latest.atUs) latest = end;
  }
  return { ...latest, atUs: Math.ceil(latest.atUs + (observed.callMs ?? 0) * 1_000) };
}

/** The earliest time at which the slots, the shared rate limits and the paces can have admitted the work of all lanes. */
function endOfTotals({ totals, limits, paces, nowUs, slots, observed }: EtaFacts): ProjectedEnd {
  const { callsPerJob, callMs } = observed;
  const callsUs = sumOf(totals).count * callsPerJob * (callMs ?? assumedCallMs) * 1_000;
  let end: ProjectedEnd = { atUs: nowUs + callsUs / slots, limitedBy: null };
  for (const name of new Set(totals.flatMap((each) => each.limits))) {
    const { rule, windows } = limits.get(name)!;
    if (rule.by_partition) continue;
    const work = sumOf(totals.filter((each) => each.limits.includes(name)).map((each) => workUnder(name, each, each)));
    const atUs = admittedUs(windows.get('')?.state ?? null, rule, nowUs, work, callsPerJob) ?? nowUs;
    if (atUs > end.atUs) end = { atUs, limitedBy: name };
  }
  for (const pace of paces.filter(({ partition_key }) => partition_key === '')) {
    const { count } = sumOf(totals.filter(({ upstream }) => upstream === pace.upstream));
    const atUs = lastStartUs(pace, nowUs, count * callsPerJob);
    if (atUs > end.atUs) end = { atUs, limitedBy: pace.upstream };
  }
  return end;
}

function sumOf(parts: readonly Work[]): Work {
  return parts.reduce((a, b) => ({ count: a.count + b.count, cost: a.cost + b.cost }), { count: 0, cost: 0 });
}

/** When the last job of the lane starts, or null if that is unknown. */
function endOfLane(lane: BatchLane, facts: EtaFacts, lanesUnder: Map<string, BusyLane[]>): ProjectedEnd | null {
  const cooling = cooldownOver(lane, facts);
  const startUs = Math.max(facts.nowUs, cooling?.untilUs ?? 0);
  const gates = gatesOver(lane, facts, lanesUnder);
  if (gates === null) return null;
  const scheduled = lane.scheduled ?? { count: 0, cost: 0, firstUs: facts.nowUs, lastUs: facts.nowUs };
  let end: ProjectedEnd = { atUs: startUs, limitedBy: null };
  if (scheduled.lastUs > end.atUs) end = { atUs: scheduled.lastUs, limitedBy: null };
  for (const { name, opensUs, shared } of gates) {
    const priced = (work: Work) => workUnder(name, lane, work);
    const all = priced({ count: lane.ready.count + scheduled.count, cost: lane.ready.cost + scheduled.cost });
    let atUs = opensUs(startUs, shared(all));
    if (scheduled.count > 0 && scheduled.firstUs > startUs && atUs !== null) {
      // Jobs that become due together wait for each other from then on.
      const after = opensUs(scheduled.firstUs, priced(scheduled));
      atUs = after === null ? null : Math.max(atUs, after);
    }
    if (atUs === null) return null;
    if (atUs > end.atUs) end = { atUs, limitedBy: name };
  }
  // The cooldown limits the batch if it is at least half of the time.
  const waitedUs = startUs - facts.nowUs;
  if (cooling !== null && waitedUs > 0 && waitedUs * 2 >= end.atUs - facts.nowUs) {
    return { ...end, limitedBy: cooling.name };
  }
  return end;
}

/** The work of a lane at its cost under this rate limit. */
function workUnder(limit: string | null, { costFactors }: Pick<BusyLane, 'costFactors'>, { count, cost }: Work): Work {
  return { count, cost: cost * ((limit === null ? undefined : costFactors[limit]) ?? 1) };
}

/** The time of a call if none has ended yet. */
const assumedCallMs = 100;

/** Limits the work of a lane: a rate limit, a pace, the worker slots, or an order. */
interface Gate {
  /** The name of the rate limit, or of the paced upstream; null: it is something else. */
  readonly name: string | null;
  /** When this work has passed, if it starts at `fromUs`; null: never. */
  readonly opensUs: (fromUs: number, work: Work) => number | null;
  /** Adds the work of other lanes that passes the gate before the end of this work. */
  readonly shared: (own: Work) => Work;
}

/** null: a gate is closed for ever, or nothing is known about the speed. */
function gatesOver(lane: BatchLane, facts: EtaFacts, lanesUnder: Map<string, BusyLane[]>): Gate[] | null {
  const { limits, slots, observed, busy, totals } = facts;
  const { callsPerJob, callMs, perSecond } = observed;
  const gates: Gate[] = [];
  const paced = (perCallUs: number) => (fromUs: number, work: Work) => fromUs + work.count * callsPerJob * perCallUs;
  const spread = (pace: Parameters<typeof lastStartUs>[0]) => (fromUs: number, work: Work) =>
    lastStartUs(pace, fromUs, work.count * callsPerJob);
  let limited = false;
  for (const name of lane.limits) {
    const limit = limits.get(name);
    if (limit === undefined) continue;
    const key = limit.rule.by_partition ? lane.partitionKey : '';
    const window = limit.windows.get(key);
    const rule = { ...limit.rule, ...window?.size };
    const sharing =
      lanesUnder.get(`${name} ${key}`) ??
      busy
        .filter((each) => each.limits.includes(name) && (!rule.by_partition || each.partitionKey === key))
        .map((each) => ({ ...each, ...workUnder(name, each, each) }));
    lanesUnder.set(`${name} ${key}`, sharing);
    const shared = (own: Work) => sharedWork(sharing, lane.id, own);
    if (window?.paused || rule.limit === 0) return null;
    if (rule.limit !== null) {
      limited = true;
      const opensUs = (fromUs: number, work: Work) =>
        admittedUs(window?.state ?? null, rule, fromUs, work, callsPerJob);
      gates.push({ name, opensUs, shared });
      if (rule.per <= longestEvenSeconds && facts.evenUpstreams.includes(lane.upstream)) {
        gates.push({ name, opensUs: spread({ per_second: rule.limit / rule.per, next_us: null }), shared });
      }
    }
    if (rule.max_in_flight !== null && callMs !== null) {
      limited = true;
      gates.push({ name, opensUs: paced((callMs * 1_000) / rule.max_in_flight), shared });
    }
  }
  for (const pace of facts.paces.filter((each) => isUnder(lane, each))) {
    limited = true;
    const key = `/${pace.upstream}/${pace.partition_key}`;
    const sharing = lanesUnder.get(key) ?? busy.filter((each) => isUnder(each, pace));
    lanesUnder.set(key, sharing);
    gates.push({ name: pace.upstream, opensUs: spread(pace), shared: (own) => sharedWork(sharing, lane.id, own) });
  }
  const eachUs = (callMs ?? assumedCallMs) * 1_000;
  if (lane.fifo) gates.push({ name: null, opensUs: paced(eachUs), shared: (own) => own });
  gates.push({
    name: null,
    opensUs: paced(eachUs / slots),
    shared: (own) => sharedWork(busy, lane.id, own),
  });
  if (!limited) {
    if (perSecond === null) return null;
    // The measured rate applies to the whole batch, so add up all its lanes.
    const own = facts.lanes.reduce((sum, each) => sum + each.ready.count + (each.scheduled?.count ?? 0), 0);
    const count = Math.max(own, sumOf(totals).count);
    gates.push({ name: null, opensUs: (fromUs) => fromUs + (count / perSecond) * 1e6, shared: (work) => work });
  }
  return gates;
}

/** `"pace": "even"` follows only limits with this period or a shorter one. */
const longestEvenSeconds = 60;

function isUnder(lane: Pick<BusyLane, 'upstream' | 'partitionKey'>, { upstream, partition_key }: PaceInForce): boolean {
  return lane.upstream === upstream && (partition_key === '' || partition_key.trim() === lane.partitionKey);
}

/** When a window has let `work` through, if it admits calls as early as it can. null: never. */
export function admittedUs(
  state: WindowState | null,
  rule: WindowRule,
  fromUs: number,
  { count, cost }: Work,
  callsPerJob = 1,
): number | null {
  if (rule.limit === null) return fromUs;
  const capacity = windowCapacity(rule);
  if (capacity === null) return null;
  if (count === 0) return fromUs;
  const each = Math.max(1, cost / count);
  // A part of the window stays unused if the capacity is not a multiple of the cost.
  const usable = each >= capacity ? capacity : Math.floor(capacity / each) * each;
  const need = (Math.max(1, cost * callsPerJob) * capacity) / usable;
  return windowLetsThroughAtUs(rollWindow(state ?? emptyWindow(rule, fromUs), rule, fromUs), rule, fromUs, need);
}

/** The latest cooldown over a lane. */
function cooldownOver(lane: BatchLane, { cooldowns }: EtaFacts): EtaCooldown | null {
  let latest: EtaCooldown | null = null;
  for (const cooldown of cooldowns) {
    const over = cooldown.kind === 'upstream' ? cooldown.name === lane.upstream : lane.limits.includes(cooldown.name);
    if (!over || (cooldown.partitionKey !== '' && cooldown.partitionKey.trim() !== lane.partitionKey)) continue;
    if (latest === null || cooldown.untilUs > latest.untilUs) latest = cooldown;
  }
  return latest;
}

/**
 * The work that passes a gate until the last job of `own` has passed. Lanes take turns, so each other lane gets as many
 * jobs through as this one, unless it has fewer.
 */
function sharedWork(lanes: readonly BusyLane[], laneId: number, own: Work): Work {
  let { count, cost } = own;
  for (const lane of lanes) {
    if (lane.id === laneId || lane.paused || lane.count === 0) continue;
    const turns = Math.min(lane.count, own.count);
    count += turns;
    cost += (turns * lane.cost) / lane.count;
  }
  return { count, cost };
}
