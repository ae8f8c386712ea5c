/** Replicas send jobs to a model of an API, on a stepped clock. Each judges its calls with the worker's real code. */
import { decideSettlement } from '../../../../src/engine/decisions/outcome/settle.ts';
import type { SettleRow } from '../../../../src/engine/decisions/outcome/settle-row.ts';
import { toRow } from '../../../../src/engine/io/attempt/attempt-row.ts';
import type { JobAt } from '../../../../src/engine/model/jobs/job.ts';
import type { CallResult } from '../../../../src/engine/model/jobs/outcome.ts';
import { SeenResponses } from '../../../../src/engine/worker/seen-responses.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { upstream as parseUpstream } from '../../../support/claimed-job.ts';
import { Dice } from '../dice.ts';
import { hangs, type Server } from './servers.ts';

export interface Scenario {
  readonly server: () => Server;
  /** A quota under `"pace": "even"`. Absent: no quota, and `"auto"`. */
  readonly perMinute?: number;
  readonly hasKeys?: boolean;
  /** Absent: the default of 15 s. */
  readonly timeoutS?: number;
  /** Absent: one endless batch. */
  readonly batches?: readonly { readonly atS: number; readonly count: number }[];
  /** Whether each call of a job hangs. The jobs are numbered from 0, in the order of their first calls. */
  readonly hangsAt?: (nth: number) => boolean;
  /** Each job begins with so many calls behind it. Only the model of the claim reads this. */
  readonly earlierCalls?: number;
  /** The next claim comes a drawn time after a settle, up to this. Only the model of the claim reads this. */
  readonly claimsWithinMs?: number;
  /** Of each replica. */
  readonly slots?: number;
  /** A gateway gives up after this time. */
  readonly gatewayS?: number;
  /** Absent: 504. */
  readonly gatewayStatus?: number;
  /** The replicas then forget what they have seen. */
  readonly restartAtS?: number;
  readonly seconds?: number;
}

export interface Run extends Scenario {
  readonly replicas: number;
  readonly seed: number;
  /** As under `"pace": "off"`, no call tells the rule its length. */
  readonly withoutRule?: boolean;
}

/** The claims and settles of all replicas. Times are milliseconds since the start. */
export interface Scheduler {
  /** The next time at which a claim may find something. */
  readonly claimsAtMs: number;
  add(nowMs: number, count: number): Promise<void>;
  claim(nowMs: number): Promise<{ replica: number; job: JobAt<'call'>; leavesInMs: number }[]>;
  settle(nowMs: number, replica: number, job: JobAt<'call'>, row: SettleRow): Promise<void>;
  /** null: no limit is in force. */
  limit(): Promise<number | null>;
}

export interface Ended {
  readonly atS: number;
  readonly tookS: number;
  readonly hasSucceeded: boolean;
  readonly isRetry: boolean;
  readonly limit: number | null;
}

export function definitionOf({ perMinute, hasKeys, timeoutS }: Scenario): Record<string, unknown> {
  const pace = perMinute === undefined ? 'auto' : 'even';
  const timeout = timeoutS && { timeout_ms: 1000 * timeoutS };
  return { pace, ...timeout, idempotency_header: hasKeys ? 'Idempotency-Key' : null, retry: { for_s: 86_400 } };
}

export async function runCalls(run: Run, scheduler: Scheduler): Promise<Ended[]> {
  const {
    seconds = 600,
    gatewayS = Infinity,
    gatewayStatus = 504,
    restartAtS = Infinity,
    batches = [{ atS: 0, count: Infinity }],
  } = run;
  const upstream = parseUpstream(definitionOf(run));
  const [server, dice] = [run.server(), new Dice(run.seed)];
  let nowMs = 0;
  const clock = { ...systemClock, monotonicMs: () => nowMs };
  const newReplicas = () => Array.from({ length: run.replicas }, () => new SeenResponses(clock));
  let seen = newReplicas();
  const ended: Ended[] = [];
  const agenda: { atMs: number; run(): unknown }[] = [];
  const plan = (inMs: number, run: () => unknown) => {
    const atMs = nowMs + inMs;
    agenda.splice(agenda.findLastIndex((each) => each.atMs <= atMs) + 1, 0, { atMs, run });
  };
  plan(restartAtS * 1000, () => (seen = newReplicas()));
  for (const { atS, count } of batches) plan(atS * 1000, () => scheduler.add(nowMs, count));
  const numbers = new Map<string, number>();
  let claimed = 0;

  const send = (replica: number, job: JobAt<'call'>, sentAfterMs: number) => {
    if (!numbers.has(job.jobId)) numbers.set(job.jobId, numbers.size);
    const serve = run.hangsAt?.(numbers.get(job.jobId)!) ? hangs : server;
    const takesMs = 1000 * serve(nowMs / 1000, dice, claimed - ended.length) + 2 + 3 * dice.next();
    const tookMs = Math.min(takesMs, upstream.timeout_ms, 1000 * gatewayS + 2 + 3 * dice.next());
    const status = tookMs === takesMs ? 200 : tookMs < upstream.timeout_ms ? gatewayStatus : null;
    plan(tookMs, async () => {
      const result = resultOf(status, sentAfterMs, tookMs);
      const settlement = decideSettlement(job, upstream, result, { random01: dice.next(), nowWallMs: 0, tookMs });
      const call = { result, response: null, endedAfterMs: sentAfterMs + tookMs, callMs: tookMs };
      const row = seen[replica]!.note('api', job, toRow(job, upstream, settlement, call));
      await scheduler.settle(nowMs, replica, job, run.withoutRule ? { ...row, timing: undefined } : row);
      const limit = await scheduler.limit();
      ended.push({
        atS: nowMs / 1000,
        tookS: tookMs / 1000,
        hasSucceeded: status === 200,
        isRetry: job.calls > 0,
        limit,
      });
    });
  };

  while (nowMs < seconds * 1000) {
    while (agenda[0]!.atMs <= nowMs) await agenda.shift()!.run();
    if (scheduler.claimsAtMs <= nowMs) {
      for (const { replica, job, leavesInMs } of await scheduler.claim(nowMs)) {
        claimed += 1;
        plan(leavesInMs, () => send(replica, job, leavesInMs));
      }
    }
    nowMs = Math.max(nowMs, Math.min(agenda[0]!.atMs, scheduler.claimsAtMs));
  }
  return ended;
}

function resultOf(status: number | null, sentAfterMs: number, waitedMs: number): CallResult {
  if (status === null) return { kind: 'no_answer', reason: 'timeout', error: 'timeout', sentAfterMs };
  const answer = { status, headers: {}, body: Buffer.alloc(0), complete: true, excerpt: '', truncated: false };
  return { kind: 'answered', answer: { ...answer, sha256: '00' }, sentAfterMs, waitedMs };
}

/** What the callers saw between two times. */
export function figuresOf(ended: readonly Ended[], fromS = 0, toS = Infinity) {
  const calls = ended.filter(({ atS }) => atS >= fromS && atS < toS);
  const succeeded = calls.filter(({ hasSucceeded }) => hasSucceeded).length;
  const wasLimited = calls.some(({ limit }) => limit !== null);
  return { succeeded, lostShare: 1 - succeeded / calls.length, wasLimited };
}
