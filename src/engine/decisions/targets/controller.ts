/**
 * Decides what ended calls mean for other calls:
 * - A 429 with `Retry-After: 30` pauses all calls to its target for 30 s.
 * - Ten 502s in a row begin an outage. The jobs that fail in it get their attempts back.
 * - A 401 stops the lane.
 *
 * The entry is `react`, a pure function from the stored state (`state.ts`) and the new outcomes to the next state. It
 * calls `reactAtTargets` and `reactInLanes`, which apply the rules in the files beside this one. The settle stores the
 * result if no other worker has changed the state meanwhile.
 */
import { isDeepStrictEqual } from 'node:util';
import type { SettleRow } from '../outcome/settle-row.ts';
import { countsAsQuestion } from '../outcome/step-result.ts';
import { isSuccess, noteSuccess, refusalKindOf, surelyWorkedMs } from './blame.ts';
import { close, grow, throttle } from './cooldown.ts';
import { haveCallsFailed } from './outages/evidence.ts';
import { excuse, spendsInOutage } from './outages/excuse.ts';
import { fail, notePathProbe, succeed } from './outages/stored-outage.ts';
import { limitOverload } from './overload/overload.ts';
import { adjustPace } from './pace/pace.ts';
import { hasUnendedOutage, wasClosedByOutage } from './phase.ts';
import { noteQuota } from './quota/quota.ts';
import {
  type Call,
  type Failure,
  healthyTarget,
  type Lane,
  type State,
  type Stop,
  startOf,
  type Target,
  type TargetKey,
  type Token,
} from './state.ts';
import { accept, afterLookup, refuse, refuseLiveCall } from './stop.ts';
import { forgetBlame } from './throttled-job.ts';

export interface Reaction {
  /** The outcomes to write, in their order. */
  readonly rows: readonly SettleRow[];
  readonly targets: readonly { readonly before: Target; readonly after: Target }[];
  /** `stop` null: the lane is open. */
  readonly stops: readonly { readonly lane: Lane; readonly stop: Stop | null }[];
  readonly tokens: readonly Token[];
  /** Jobs that get back the attempts that they have spent in an outage. */
  readonly refunds: readonly Failure[];
  /** Targets whose pace a refusal has begun or lowered. */
  readonly slowed: readonly Target[];
}

export function react(state: State, rows: readonly SettleRow[], random: () => number): Reaction {
  const leases = new Map(state.leases.map((lease) => [`${lease.jobId}/${lease.epoch}`, lease]));
  // A row without `laneId` returns its job unstarted. Its lane then has a job that has not been tried (`hasUntried`),
  // with which `stop.ts` can test a refused token.
  const refilled = new Set(
    rows
      .filter(({ laneId }) => laneId === undefined)
      .map(({ jobId, epoch }) => leases.get(`${jobId}/${epoch}`)?.laneId),
  );
  const lanes = new Map(
    state.lanes.map((lane) => [lane.id, { ...lane, hasUntried: lane.hasUntried || refilled.has(lane.id) }]),
  );
  // Join each row with its lease and lane. The rules may replace `call.row`. Rows that say nothing about the API are
  // left out: the lease is gone, the job was not started, or the API has only replayed a stored error (`isFutile`).
  const callOfRow = rows.map((row): Call | undefined => {
    const lease = leases.get(`${row.jobId}/${row.epoch}`);
    return lease === undefined || row.laneId === undefined || row.isFutile
      ? undefined
      : { ...lease, lane: lanes.get(lease.laneId)!, nowMs: state.nowMs, random01: random(), row };
  });
  const calls = callOfRow.filter((call) => call !== undefined);
  const ofTargets = reactAtTargets(state, calls);
  const ofLanes = reactInLanes(calls);
  return { rows: rows.map((row, nth) => callOfRow[nth]?.row ?? row), ...ofTargets, ...ofLanes };
}

function reactAtTargets(state: State, calls: readonly Call[]): Pick<Reaction, 'targets' | 'refunds' | 'slowed'> {
  const targets = new Drafts(state.targets);
  // Usually all calls are `current`. But if the upstream's address has changed (`movedMs`), the calls from before that
  // say little about the new address. Only their throttles still count.
  const current = new Set(calls.filter(({ lane, admittedMs }) => (lane.movedMs ?? 0) <= admittedMs));
  // Adjust each target's limit on calls in flight, and its rate.
  const byTarget = Map.groupBy(current, (call) => targets.ofLane(call.lane));
  for (const [target, own] of byTarget) limitOverload(target, own, state);
  const slowed = [...byTarget].filter(([target, own]) => adjustPace(target, own)).map(([target]) => target);
  const excused = new Map<string, Failure>();
  const down = new Set<Target>();
  // Take the calls in order. A throttle pauses the target, a failure may begin an outage, and a success may end one.
  for (const [nth, call] of calls.entries()) {
    const { lane, row } = call;
    const [target, host] = [targets.ofLane(lane), targets.hostOf(lane)];
    const kind = refusalKindOf(row);
    if (kind === 'throttle') {
      throttle(target, targets.sharingCooldown(lane), call);
      continue;
    }
    // The job has got through, so it is not the cause of the target's throttles.
    if (row.answeredWithoutThrottle) forgetBlame(target, call);
    if (!current.has(call)) continue;
    // Only in an outage: a GET of `probe_path` has tested whether the API is back.
    if (row.step === 'probe' && row.verdict !== undefined) notePathProbe(target, host, call, row.verdict);
    if (isSuccess(row)) {
      if (showsHealth(row, target)) noteSuccess(target, call);
      for (const level of [target, host]) if (showsHealth(row, level)) succeed(level, call);
    }
    // The jobs that this failure excuses; null: it is no part of an outage. If the target is only one account or
    // partition (it has a `scope`), the failure also counts for its host.
    const inOutage =
      kind === 'failure' ? fail(target, lane.scope === '' ? null : host, call, hasLaterSuccess(calls, nth)) : null;
    // The Retry-After of a failure. It comes second, so that a longer pause of the outage stays.
    if (row.throttle !== null) {
      for (const level of [target, ...targets.sharingCooldown(lane)])
        close(level, call, { ...row.throttle, reason: 'throttled' });
    }
    if (inOutage !== null) down.add(target);
    // A job can be excused twice. Keep the entry with a `firstCall`, because only that one gives attempts back.
    for (const each of inOutage ?? []) if (excused.get(each.jobId)?.firstCall == null) excused.set(each.jobId, each);
    if (inOutage === null) for (const level of targets.over(lane)) if (widensRamp(row, level)) grow(level, call);
  }
  // Record the quotas that the responses report, and excuse the calls that have failed in an outage.
  for (const call of current) {
    noteQuota(targets.ofLane(call.lane), targets.hostOf(call.lane), call, state.slots);
    const isInOutage = excused.has(call.jobId) || down.has(targets.ofLane(call.lane));
    if (isInOutage && refusalKindOf(call.row) === 'failure' && !spendsInOutage(targets.ofLane(call.lane), call))
      excuse(call);
  }
  return {
    targets: targets.changes(),
    refunds: [...excused.values()].filter(({ firstCall }) => firstCall !== null),
    slowed,
  };
}

/**
 * Whether this response is evidence that the target works. A question is no evidence while calls fail, because an API
 * can answer reads while its writes fail.
 */
function showsHealth(row: SettleRow, target: Target): boolean {
  return !countsAsQuestion(row) || !haveCallsFailed(target.memory.failures);
}

/** After a pause, the ramp starts at 1. Returns whether this response lets it grow. */
function widensRamp(row: SettleRow, target: Target): boolean {
  // Only for a `live` call, which an application sends through the gateway: it may pass the pause of an outage. It
  // counts only if it has succeeded and the outage has ended.
  if (row.step === 'live' && wasClosedByOutage(target)) return isSuccess(row) && !hasUnendedOutage(target);
  // A success has ended the outage, so this refusal concerns only its job, as under the quota of one feature. If the
  // ramp stayed at 1, such jobs would take turns as probes without a pause, and each would leave its pack.
  if (row.code === 'unavailable') return wasClosedByOutage(target) && !hasUnendedOutage(target);
  return row.answeredWithoutThrottle && (!hasUnendedOutage(target) || showsHealth(row, target));
}

/**
 * Whether a later call in this settle has just succeeded at the same target. Errors often come back faster than
 * successes, so the failures before that success must not begin an outage.
 */
function hasLaterSuccess(calls: readonly Call[], nth: number): boolean {
  const { lane, nowMs } = calls[nth]!;
  const isSameTarget = (other: Lane) => other.upstream === lane.upstream && other.scope === lane.scope;
  return calls.some(
    (call, at) =>
      at > nth &&
      isSameTarget(call.lane) &&
      isSuccess(call.row) &&
      !countsAsQuestion(call.row) &&
      startOf(call) + surelyWorkedMs >= nowMs,
  );
}

/**
 * Stops each lane whose credentials were refused, and opens it again when they work (`stop.ts`). A 401 may also discard
 * the lane's OAuth token. Sluice's own searches and polls have their own rule (`afterLookup`), and a refused call
 * through the gateway (`live`) stops no lane.
 */
function reactInLanes(calls: readonly Call[]): Pick<Reaction, 'stops' | 'tokens'> {
  const stops = new Map(calls.map(({ lane }) => [lane, lane.stop]));
  const tokens = new Map<string, Token>();
  for (const call of calls) {
    const { lane, row } = call;
    const key = `${lane.token?.upstream}/${lane.token?.partition_key}`;
    const token = row.tokenVersion === undefined ? null : (tokens.get(key) ?? (lane.token && { ...lane.token }));
    const stop = stops.get(lane) ?? null;
    if (countsAsQuestion(row)) stops.set(lane, afterLookup(stop, token, call));
    else if (refusalKindOf(row) !== 'stop') stops.set(lane, accept(stop, token, call));
    else if (row.step !== 'live') stops.set(lane, refuse(stop, token, call));
    else if (token !== null) refuseLiveCall(token, call);
    if (token !== null && !isDeepStrictEqual(token, lane.token)) tokens.set(key, token);
  }
  const changed = [...stops].filter(([lane, stop]) => stop !== lane.stop).map(([lane, stop]) => ({ lane, stop }));
  return { stops: changed, tokens: [...tokens.values()] };
}

/** Copies of the targets, which the rules change. */
class Drafts {
  readonly #drafts = new Map<string, { before: Target; after: Target }>();

  constructor(stored: readonly Target[]) {
    for (const target of stored) this.get(target, target);
  }

  ofLane({ upstream, scope }: Lane): Target {
    return this.get({ kind: 'upstream', name: upstream, partition_key: scope });
  }

  hostOf({ upstream, host }: Lane): Target {
    return this.get({ kind: 'host', name: upstream, partition_key: host });
  }

  /** The rate limits that close with the lane's target. */
  sharingCooldown({ limits }: Lane): Target[] {
    return limits.flatMap((limit) => (limit.sharesCooldown ? this.get(limit) : []));
  }

  /** Everything that can pause the lane: its target, its host and its rate limits. */
  over(lane: Lane): Target[] {
    return [this.ofLane(lane), this.hostOf(lane), ...lane.limits.map((limit) => this.get(limit))];
  }

  get(key: TargetKey, stored?: Target): Target {
    const name = `${key.kind}/${key.name}/${key.partition_key}`;
    return this.#drafts.getOrInsertComputed(name, () => {
      const before = stored ?? healthyTarget(key);
      return { before, after: { ...before, memory: { ...before.memory } } };
    }).after;
  }

  changes(): Reaction['targets'] {
    return [...this.#drafts.values()].filter(({ before, after }) => JSON.stringify(before) !== JSON.stringify(after));
  }
}
