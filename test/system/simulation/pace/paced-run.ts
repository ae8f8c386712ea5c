/** One worker sends an endless batch to a model of a rate limiter, through the real SQL and with a stepped clock. */
import type { Test } from 'tap';
import { ifRefused } from '../../../../src/engine/decisions/outcome/quotas/refusal.ts';
import { decideSettlement } from '../../../../src/engine/decisions/outcome/settle.ts';
import type { SettleRow } from '../../../../src/engine/io/settle/settle-jobs.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { upstream } from '../../../support/claimed-job.ts';
import { useSteppedClaims } from '../../../support/stepped-claims.ts';
import { onRecall, recalled } from '../departures.ts';
import type { Limiter, Verdict } from '../limiters.ts';
import { Worker } from '../worker.ts';

export interface PacedRun {
  readonly limiter: Limiter;
  readonly seconds: number;
  /** Calls per second at a time. */
  readonly quota: (atS: number) => number;
  /** The limit that the user has stated, per second. */
  readonly limit?: number | undefined;
  readonly pace?: 'even' | 'off' | undefined;
}

/** What the limiter saw between two times. */
export type Span = (fromS: number, toS: number) => { readonly perSecond: number; readonly refusedShare: number };

/** The map counts the jobs that fail, so only attempts count. */
const retry = { for_s: 0 };
const api = upstream({ retry });

export async function runPaced(t: Test, { limiter, seconds, quota, limit, pace }: PacedRun): Promise<Span> {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', { pace, retry });
  if (limit !== undefined) await store.putLimit('stated', { limit, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 2500 });
  const beginUs = await store.clockUs();
  const worker = new Worker(store.workerId, 32);
  const seen: { atS: number; isRefused: boolean }[] = [];
  const agenda: { atUs: number; run(): unknown }[] = [];
  const plan = (atUs: number, run: () => unknown) => {
    agenda.push({ atUs: Math.round(atUs), run });
    agenda.sort((one, other) => one.atUs - other.atUs);
  };
  const arrive = (job: ClaimedJob, atUs: number, sentAfterMs: number) => {
    const atS = (atUs - beginUs) / 1e6;
    const verdict = limiter(atS, quota(atS), job.idempotencyKey);
    seen.push({ atS, isRefused: verdict.status !== 200 });
    plan(atUs + (verdict.takesS ?? 0.005) * 1e6, async () => {
      await store.setClock(nowUs);
      await store.settle([job], {
        ...settlementOf(job, verdict),
        sentAfterMs,
        endedAfterMs: sentAfterMs + (nowUs - atUs) / 1000,
        acceptedAgoMs: Math.min(1e9, (nowUs - acceptedUs) / 1000),
      });
      if (verdict.status === 200) acceptedUs = nowUs;
      worker.release(job);
      if (job.counted || verdict.status !== 200) worker.wake();
    });
  };

  let nowUs = beginUs;
  let acceptedUs = 0;
  const unsent = new Set<ClaimedJob>();
  await onRecall(store.database, (isNamed) => {
    const jobs = [...unsent].filter((job) => isNamed(job) && unsent.delete(job));
    if (jobs.length === 0) return;
    plan(nowUs, async () => {
      await store.settle(jobs, recalled);
      for (const job of jobs) worker.release(job);
      worker.wake();
    });
  });
  while (nowUs < beginUs + seconds * 1e6) {
    while (agenda.length > 0 && agenda[0]!.atUs <= nowUs) await agenda.shift()!.run();
    if (worker.claimsAtUs <= nowUs) {
      await store.setClock(nowUs);
      const { jobs } = await worker.claim(store.database, nowUs);
      for (const [nth, job] of jobs.entries()) {
        // Calls arrive with a jitter of up to 1.5 ms.
        const atUs =
          (job.startsAtMs ?? nowUs / 1000 + 3 + nth / 10) * 1000 + (((seen.length + unsent.size) * 617) % 1500);
        const sentAfterMs = (atUs - nowUs) / 1000;
        unsent.add(job);
        plan(atUs, () => unsent.delete(job) && arrive(job, atUs, sentAfterMs));
      }
    }
    nowUs = Math.max(nowUs, Math.min(agenda[0]?.atUs ?? Number.POSITIVE_INFINITY, worker.claimsAtUs));
  }
  const failed = await store.database.query(`select reason from sluice.done_jobs where state = 'failed'`);
  if (pace !== 'off') t.same(failed, [], 'failed jobs');
  return spanOf(seen);
}

export function spanOf(seen: readonly { readonly atS: number; readonly isRefused: boolean }[]): Span {
  return (fromS, toS) => {
    const calls = seen.filter(({ atS }) => atS >= fromS && atS < toS);
    const refused = calls.filter(({ isRefused }) => isRefused).length;
    return { perSecond: (calls.length - refused) / (toS - fromS), refusedShare: refused / calls.length };
  };
}

export function holds(t: Test, seen: ReturnType<Span>, leastPerSecond: number, maxRefused: number): void {
  t.ok(seen.perSecond >= leastPerSecond, `${seen.perSecond.toFixed(1)} calls accepted per second`);
  t.ok(seen.refusedShare <= maxRefused, `${(seen.refusedShare * 100).toFixed(1)} % refused`);
}

/** As a worker decides it. */
export function settlementOf(job: ClaimedJob, { status, retryAfterS }: Verdict): Partial<SettleRow> {
  const headers = retryAfterS === undefined ? {} : { 'retry-after': String(retryAfterS) };
  const result = { kind: 'answered', answer: { status, headers, body: Buffer.alloc(0), excerpt: '' } } as never;
  const settlement = decideSettlement(job, api, result, { random01: 0.5, nowWallMs: 0 });
  const outage = status === 503 ? api.outage : null;
  return { ...settlement, status, outage, ifRefused: ifRefused(job, api, settlement, status) };
}
