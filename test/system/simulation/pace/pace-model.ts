/** An endless batch against a model of a rate limiter, with the real controller and a model of the claim. It needs no database. */

import { noResponse, type SettleRow } from '../../../../src/engine/decisions/outcome/settle-row.ts';
import { refusalKindOf, refusalOf } from '../../../../src/engine/decisions/targets/blame.ts';
import { react } from '../../../../src/engine/decisions/targets/controller.ts';
import {
  type Call,
  healthyTarget,
  isHealthy,
  type Lane,
  type Lease,
  type Target,
} from '../../../../src/engine/decisions/targets/state.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { claimedJob } from '../../../support/claimed-job.ts';
import { Dice } from '../dice.ts';
import type { Verdict } from '../limiters.ts';
import { type PacedRun, type Span, settlementOf, spanOf } from './paced-run.ts';

interface Job {
  readonly id: string;
  dueMs: number;
  ledger: Pick<ClaimedJob, 'calls' | 'attemptsUsed' | 'throttles'>;
  readonly firstRefusals: NonNullable<Lease['firstRefusals']>;
}

interface Running {
  readonly job: Job;
  readonly admittedMs: number;
  readonly sentMs: number;
  readonly arrivesMs: number;
  verdict: Verdict | undefined;
  endedMs: number;
}

export interface ModelRun extends PacedRun {
  /** The target's row at the start. */
  readonly stored?: Partial<Target>;
  readonly seed?: number;
  /** The period of the stated limit, which allows `limit * periodS` calls in it. */
  readonly periodS?: number;
  /** How long a call that leaves at this time needs to reach the limiter. */
  readonly travelMs?: (atS: number) => number;
}

const beginMs = 1_790_000_000_000;
const stepMs = 5;
const jitterMs = 1.5;
const slots = 32;
const key = { kind: 'upstream', name: 'api', partition_key: '' } as const;

export function runModel(run: ModelRun): { span: Span; failed: number; target: Target } {
  const { limiter, seconds, quota, limit, seed = 1, periodS = 1, travelMs = () => 0 } = run;
  const dice = new Dice(seed);
  const lane = laneOf(run);
  const evenRate = run.pace === 'even' ? lane.statedPace!.fastest : null;
  const seen: { atS: number; isRefused: boolean }[] = [];
  const starts: number[] = [];
  const waiting: Job[] = [];
  let running: Running[] = [];
  let target: Target = { ...healthyTarget(key), ...run.stored };
  let [jobs, failed, acceptedMs] = [0, 0, 0];

  /** Returns the time before which another claim finds nothing, unless a call ends. */
  const claim = (nowMs: number): number => {
    const { until, ramp, job_id, pace_in_flight } = target;
    const isLearned = (target.pace_until ?? 0) > nowMs && target.pace_status !== null;
    const per_second = isLearned ? target.per_second : evenRate;
    const isPaced = per_second !== null;
    if (until > nowMs) return until;
    while (running.length < Math.min(slots, (isPaced && pace_in_flight) || slots)) {
      if (ramp !== null) {
        const ramped = running.filter(({ admittedMs }) => admittedMs >= until);
        const slow = ramped.filter(({ admittedMs }) => target.reason !== 'outage' && admittedMs <= nowMs - 500);
        const nextIsSlowMs = (ramped[slow.length]?.admittedMs ?? Infinity) + 500;
        if (ramped.length >= Math.max(ramp, 2 * slow.length)) return nextIsSlowMs;
      }
      const hasRoomMs = limit === undefined ? 0 : (starts.at(-limit * periodS) ?? 0) + 1000 * periodS + 10;
      if (hasRoomMs > nowMs) return hasRoomMs;
      let sentMs = nowMs + 2 + running.length / 20;
      if (isPaced && pace_in_flight === null) {
        sentMs = Math.max(nowMs + 10, (target.last_start_at ?? 0) + 1000 / per_second);
        if (sentMs > nowMs + 25) return Math.min(sentMs - 25, target.pace_until ?? Infinity);
        target.last_start_at = sentMs;
        if (!isLearned)
          Object.assign(target, { per_second, pace_status: null, pace_until: sentMs + 1000 / per_second + 5000 });
        sentMs += dice.next() * jitterMs;
      }
      const wantsNewJob = ramp === 1 && target.in_row > 1;
      const at = waiting.findIndex(
        ({ id, dueMs }) => !wantsNewJob && dueMs <= nowMs && (ramp === null || id !== job_id),
      );
      const ledger = { calls: 0, attemptsUsed: 0, throttles: 0 };
      const job = at >= 0 ? waiting.splice(at, 1)[0]! : { id: `k${jobs++}`, dueMs: 0, ledger, firstRefusals: {} };
      starts.push(nowMs);
      const arrivesMs = sentMs + travelMs((sentMs - beginMs) / 1000);
      running.push({ job, admittedMs: nowMs, sentMs, arrivesMs, verdict: undefined, endedMs: Infinity });
    }
    return isLearned ? target.pace_until! : Infinity;
  };

  const settle = (ended: readonly Running[], nowMs: number) => {
    if (ended.some(({ verdict }) => verdict!.status === 200)) acceptedMs = nowMs;
    const leases = ended.map(leaseOf);
    const state = { nowMs, slots, leases, lanes: [lane], targets: [target] };
    const rows = ended.map((each) => rowOf(each, nowMs - acceptedMs));
    const reaction = react(state, rows, () => dice.next());
    target = reaction.targets.find(({ after }) => after.kind === 'upstream')?.after ?? target;
    if (isHealthy(target, nowMs)) target = healthyTarget(key);
    for (const [nth, row] of reaction.rows.entries()) {
      const { job } = ended[nth]!;
      const kind = refusalKindOf(row);
      if (kind !== null) {
        const refusal = refusalOf({ ...leases[nth], row } as Call);
        job.firstRefusals[kind] = { ...(job.firstRefusals[kind] ?? refusal), lastEndedMs: refusal.endedMs };
      }
      job.ledger = {
        calls: job.ledger.calls + 1,
        attemptsUsed: job.ledger.attemptsUsed + Number(row.charge === 'attempt'),
        throttles: job.ledger.throttles + Number(row.charge === 'throttle'),
      };
      job.dueMs = nowMs + (row.next.kind === 'scheduled' ? row.next.delayMs : 0);
      if (row.next.kind !== 'done') waiting.push(job);
      else if (row.next.state !== 'succeeded') failed += 1;
    }
  };

  for (let nowMs = beginMs; nowMs < beginMs + seconds * 1000; nowMs += stepMs) {
    const arrived = running.filter(({ verdict, arrivesMs }) => verdict === undefined && arrivesMs <= nowMs);
    for (const call of arrived.sort((one, other) => one.arrivesMs - other.arrivesMs)) {
      const atS = (call.arrivesMs - beginMs) / 1000;
      call.verdict = limiter(atS, quota(atS), call.job.id);
      call.endedMs = call.arrivesMs + (call.verdict.takesS ?? 0.002) * 1000;
      seen.push({ atS, isRefused: call.verdict.status !== 200 });
    }
    const ended = running.filter(({ endedMs }) => endedMs < nowMs);
    running = running.filter(({ endedMs }) => endedMs >= nowMs);
    if (ended.length > 0) settle(ended, nowMs);
    let dueMs = claim(nowMs + 1) - 1;
    // Skips the steps in which nothing can happen.
    for (const { verdict, arrivesMs, endedMs } of running) dueMs = Math.min(dueMs, verdict ? endedMs : arrivesMs);
    nowMs += stepMs * Math.max(0, Math.ceil((dueMs - nowMs) / stepMs) - 1);
  }
  return { span: spanOf(seen), failed, target };
}

function laneOf({ pace, limit }: PacedRun): Lane {
  const route = { id: 1, upstream: 'api', scope: '', host: '', limits: [], isFifo: false };
  const access = { movedMs: null, credentialsMs: null, stop: null, stopVersion: null, token: null };
  // As sql/targets/stated-pace.sql, for the default `slack_ms`.
  const statedPace = limit
    ? { fastest: limit / 1.03, slowest: limit / Math.min(1.15, Math.max(1.03, 1 + 0.025 * limit)) }
    : null;
  const rules = { paceMode: pace ?? 'auto', statedPace, maxAttempts: 5 } as const;
  return { ...route, ...access, ...rules, hasUntried: true, hasUncalled: true };
}

function leaseOf({ job: { id, ledger, firstRefusals }, admittedMs }: Running): Lease {
  const { calls, attemptsUsed, throttles } = ledger;
  const unread = { createdMs: null, passesStop: null, maxAttempts: null };
  const spent = attemptsUsed + throttles;
  return { jobId: id, epoch: 1, laneId: 1, seq: 0, admittedMs, calls, spent, throttles, firstRefusals, ...unread };
}

function rowOf({ job, admittedMs, sentMs, endedMs, verdict }: Running, acceptedAgoMs: number): SettleRow {
  return {
    ...noResponse,
    ...settlementOf(claimedJob(job.ledger), verdict!),
    ...{ step: 'call', jobId: job.id, epoch: 1, upstream: 'api', laneId: 1, acceptedAgoMs },
    sentAfterMs: sentMs - admittedMs,
    endedAfterMs: endedMs - admittedMs,
  } as SettleRow;
}
