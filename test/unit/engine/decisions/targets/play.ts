/** Hands the responses of one lane to the controller, one settle each, and keeps in memory what a settle stores. */
import { noResponse, type SettleRow } from '../../../../../src/engine/decisions/outcome/settle-row.ts';
import { refusalKindOf, refusalOf } from '../../../../../src/engine/decisions/targets/blame.ts';
import { type Reaction, react } from '../../../../../src/engine/decisions/targets/controller.ts';
import { phaseOf } from '../../../../../src/engine/decisions/targets/phase.ts';
import {
  healthyTarget,
  isHealthy,
  type Lane,
  type Lease,
  type Target,
} from '../../../../../src/engine/decisions/targets/state.ts';

export type Reply = Partial<SettleRow>;
/** Each letter of `jobs` is a job. Steps are listed in the order in which their responses are settled. */
export type Step = readonly [sentMs: number, jobs: string, reply: Reply];
type History = Pick<Lease, 'calls' | 'spent' | 'throttles' | 'firstRefusals'>;

const beginMs = 1_790_000_000_000;
const key = { kind: 'upstream', name: 'api', partition_key: '' } as const;
const uncalled: History = { calls: 0, spent: 0, throttles: 0, firstRefusals: null };
const usualLane: Lane = {
  ...{ id: 1, upstream: 'api', scope: '', host: '', limits: [], isFifo: false },
  ...{ movedMs: null, credentialsMs: null, stop: null, stopVersion: null, token: null },
  ...{ paceMode: 'off', statedPace: null, maxAttempts: 5, hasUntried: true, hasUncalled: false },
};
const usualRow = {
  ...noResponse,
  ...{ step: 'call', epoch: 1, upstream: 'api', laneId: 1, sentAfterMs: 0, endedAfterMs: 10 },
  ...{ throttle: null, answeredWithoutThrottle: true, charge: 'attempt' },
};

/** The state after the last step. A backoff has no jitter, and the fleet has 32 slots. */
export function play(steps: readonly Step[], settings: Partial<Lane> = {}) {
  const lane = { ...usualLane, ...settings };
  const histories = new Map<string, History>();
  const reactions: Reaction[] = [];
  let target = healthyTarget(key);
  let nowMs = beginMs;
  for (const [sentMs, jobs, reply] of steps) {
    for (const jobId of jobs) {
      const row = { ...usualRow, ...reply, jobId } as SettleRow;
      const lease = leaseOf(jobId, beginMs + sentMs, histories.get(jobId) ?? uncalled);
      nowMs = Math.max(nowMs, lease.admittedMs + row.endedAfterMs!);
      const reaction = react({ nowMs, slots: 32, leases: [lease], lanes: [lane], targets: [target] }, [row], () => 0);
      target = reaction.targets.find(({ after }) => after.kind === 'upstream')?.after ?? target;
      if (isHealthy(target, nowMs)) target = healthyTarget(key);
      for (const { stop } of reaction.stops) lane.stop = stop;
      histories.set(jobId, historyAfter(lease, reaction.rows[0]!));
      reactions.push(reaction);
    }
  }
  return { ...describeTarget(target, nowMs), ...describeJobs(reactions), stop: lane.stop?.state ?? null };
}

function leaseOf(jobId: string, admittedMs: number, history: History): Lease {
  const job = { jobId, epoch: 1, laneId: 1, seq: 0, createdMs: beginMs, maxAttempts: null, passesStop: false };
  return { ...job, ...history, admittedMs };
}

function historyAfter(lease: Lease, row: SettleRow): History {
  const kind = refusalKindOf(row);
  const refusal = refusalOf({ ...lease, row, lane: usualLane, nowMs: 0, random01: 0 });
  const firstRefusals = { ...lease.firstRefusals };
  if (kind !== null) firstRefusals[kind] = { ...(firstRefusals[kind] ?? refusal), lastEndedMs: refusal.endedMs };
  return {
    calls: lease.calls + 1,
    spent: lease.spent + Number(row.charge !== 'none'),
    throttles: lease.throttles + Number(row.charge === 'throttle'),
    firstRefusals,
  };
}

function describeTarget(target: Target, nowMs: number) {
  return {
    phase: phaseOf(target, nowMs),
    phaseAfterWait: phaseOf(target, Infinity),
    hasRow: !isHealthy(target, nowMs),
    pauseMs: Math.max(0, target.until - nowMs),
    reason: target.reason,
    ramp: target.ramp,
    blamed: letters(target.memory.blamed?.map(({ jobId }) => jobId) ?? []),
    outage: target.outage_since !== null,
    probesPath: target.memory.jobProbeMs !== undefined,
    pacedBy: target.pace_status,
    perSecond: target.per_second,
    callsLeft: target.quota_left,
    tokensLeft: target.quota_tokens?.[0]?.left,
    resetMs: target.quota_until === null ? null : target.quota_until - nowMs,
    callsAfterReset: target.quota_size,
  };
}

function describeJobs(reactions: readonly Reaction[]) {
  const rows = reactions.flatMap((reaction) => reaction.rows);
  const ended = rows.filter(({ next }) => next.kind === 'done' && next.state === 'failed').map(({ jobId }) => jobId);
  const { charge, next } = rows.at(-1)!;
  return {
    failed: letters(ended),
    refunded: letters(reactions.flatMap(({ refunds }) => refunds.map(({ jobId }) => jobId))),
    lastCharge: charge,
    lastJob: next.kind,
  };
}

function letters(jobs: readonly string[]): string {
  return [...new Set(jobs)].sort().join('');
}
