/** One worker sends jobs to a model of an API, through the real SQL and with a stepped clock. Tests judge the API's log. */
import type { Test } from 'tap';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { SeenResponses } from '../../../../src/engine/worker/seen-responses.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { upstream } from '../../../support/claimed-job.ts';
import { useSteppedClaims } from '../../../support/stepped-claims.ts';
import { onRecall, recalled } from '../departures.ts';
import { Dice } from '../dice.ts';
import { Worker } from '../worker.ts';
import { rowOf } from './rows.ts';
import type { Reply } from './scenario.ts';

export interface LoggedCall extends Reply {
  /** Counts from 1, in order of acceptance. */
  readonly job: number;
  readonly atS: number;
  readonly takesS: number;
}

export interface LoggedRun {
  readonly jobs: number;
  readonly seconds: number;
  readonly slots?: number;
  readonly definition?: Record<string, unknown>;
  readonly isFifo?: boolean;
  /** Ends the run before `seconds`. */
  isOver?(log: readonly LoggedCall[], atS: number): boolean;
  api(job: number, atS: number, log: readonly LoggedCall[]): Reply & { takesS?: number };
}

export async function runLogged(
  t: Test,
  { jobs, seconds, slots = 32, definition = {}, isFifo, isOver, api }: LoggedRun,
) {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', definition);
  if (isFifo) await store.putQueue('default', { ordering: 'fifo' });
  await store.addJobs({ count: jobs });
  const beginUs = await store.clockUs();
  let nowUs = beginUs;
  const [worker, dice, parsed] = [new Worker(store.workerId, slots), new Dice(1), upstream(definition)];
  const responses = new SeenResponses({ ...systemClock, monotonicMs: () => nowUs / 1000 });
  const log: LoggedCall[] = [];
  const running = new Map<ClaimedJob, { call: LoggedCall; sentAfterMs: number; endsUs: number }>();
  const unsent = new Map<ClaimedJob, { claimedUs: number; startsUs: number }>();
  const returned: ClaimedJob[] = [];
  await onRecall(store.database, (isNamed) =>
    returned.push(...[...unsent.keys()].filter((job) => isNamed(job) && unsent.delete(job))),
  );
  while (nowUs < beginUs + seconds * 1e6 && !isOver?.(log, (nowUs - beginUs) / 1e6)) {
    await store.setClock(nowUs);
    for (const [job, { call, sentAfterMs, endsUs }] of running) {
      if (endsUs > nowUs) continue;
      const times = { sentAfterMs, endedAfterMs: sentAfterMs + call.takesS * 1000, random01: dice.next() };
      await store.settle([job], responses.note('api', rowOf(job, parsed, call, times)));
      running.delete(job);
      worker.release(job);
      worker.wake();
    }
    if (returned.length > 0) await store.settle(returned, recalled);
    for (const job of returned.splice(0)) worker.release(job);
    for (const claimed of worker.claimsAtUs <= nowUs ? (await worker.claim(store.database, nowUs)).jobs : []) {
      unsent.set(claimed, { claimedUs: nowUs, startsUs: Math.round((claimed.startsAtMs ?? 0) * 1000) });
    }
    for (const [claimed, { claimedUs, startsUs }] of unsent) {
      if (startsUs > nowUs) continue;
      unsent.delete(claimed);
      const [job, atS] = [Number(claimed.idempotencyKey.slice(1)), (nowUs - beginUs) / 1e6];
      const call = { job, atS, takesS: 0.05, ...api(job, atS, log) };
      log.push(call);
      running.set(claimed, {
        call,
        sentAfterMs: (nowUs - claimedUs) / 1000,
        endsUs: nowUs + Math.round(call.takesS * 1e6),
      });
    }
    const startsUs = [...unsent.values()].map((each) => each.startsUs);
    nowUs = Math.max(
      nowUs,
      Math.min(worker.claimsAtUs, ...startsUs, ...[...running.values()].map(({ endsUs }) => endsUs)),
    );
  }
  const failed = await store.database.query<{ job: number }>(
    `select substr(j.idempotency_key, 2)::int as job from sluice.done_jobs d join sluice.jobs j on j.id = d.job_id where d.state = 'failed'`,
  );
  return {
    log,
    successes: log.filter(({ status }) => status === 200),
    failed: failed.length,
    failedJobs: failed.map(({ job }) => job),
  };
}

/** The calls that left after a throttle had come back, and before the end of its Retry-After. */
export function insideRetryAfter(log: readonly LoggedCall[]): LoggedCall[] {
  const us = (seconds: number) => Math.round(seconds * 1e6);
  return log.filter((call) =>
    log.some(
      ({ atS, takesS, retryAfterS = 0 }) =>
        us(call.atS) >= us(atS + takesS) && us(call.atS) < us(atS + takesS + retryAfterS),
    ),
  );
}
