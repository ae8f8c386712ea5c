/** Workers send jobs to a model of an API, through the real SQL and with a stepped clock. Tests judge the API's log. */
import type { Test } from 'tap';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { SeenResponses } from '../../../../src/engine/worker/seen-responses.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { upstream } from '../../../support/claimed-job.ts';
import { newWorker } from '../../../support/claims.ts';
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
  readonly replicas?: number;
  readonly perMinute?: number;
  readonly definition?: Record<string, unknown>;
  readonly isFifo?: boolean;
  /** Ends the run before `seconds`. */
  isOver?(log: readonly LoggedCall[], atS: number): boolean;
  api(job: number, atS: number, log: readonly LoggedCall[]): Reply & { takesS?: number };
}

export async function runLogged(
  t: Test,
  { jobs, seconds, slots = 32, replicas = 1, perMinute, definition = {}, isFifo, isOver, api }: LoggedRun,
) {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', definition);
  if (isFifo) await store.putQueue('default', { ordering: 'fifo' });
  if (perMinute) await store.putLimit('api', { limit: perMinute, per: 60, upstreams: ['api'] });
  await store.addJobs({ count: jobs });
  const beginUs = await store.clockUs();
  let nowUs = beginUs;
  const [dice, parsed] = [new Dice(1), upstream(definition)];
  const workers = [new Worker(store.workerId, slots)];
  while (workers.length < replicas) workers.push(new Worker(await newWorker(store.database), slots));
  const clock = { ...systemClock, monotonicMs: () => nowUs / 1000 };
  const responses = new Map(workers.map((worker) => [worker, new SeenResponses(clock)]));
  const workerOf = (job: ClaimedJob) => workers.find(({ held }) => held.has(job))!;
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
      const worker = workerOf(job);
      await store.settle([job], responses.get(worker)!.note('api', job, rowOf(job, parsed, call, times)), worker.id);
      running.delete(job);
      worker.release(job);
      worker.wake();
    }
    for (const worker of workers) {
      const own = returned.filter((job) => worker.held.has(job));
      if (own.length > 0) await store.settle(own, recalled, worker.id);
      for (const job of own) worker.release(job);
    }
    returned.length = 0;
    for (const worker of workers.filter(({ claimsAtUs }) => claimsAtUs <= nowUs)) {
      for (const claimed of (await worker.claim(store.database, nowUs)).jobs) {
        unsent.set(claimed, { claimedUs: nowUs, startsUs: Math.round((claimed.startsAtMs ?? 0) * 1000) });
      }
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
      Math.min(
        ...workers.map(({ claimsAtUs }) => claimsAtUs),
        ...startsUs,
        ...[...running.values()].map(({ endsUs }) => endsUs),
      ),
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
