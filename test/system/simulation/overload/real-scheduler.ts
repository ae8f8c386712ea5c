/** The real claims and settles, on a database whose clock the run moves. */
import type { Test } from 'tap';
import { fn } from '../../../../src/db/functions.ts';
import { registerWorker } from '../../../../src/engine/io/claim/leases.ts';
import { settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import type { JobAt } from '../../../../src/engine/model/jobs/job.ts';
import { useSteppedClaims } from '../../../support/stepped-claims.ts';
import { Dice } from '../dice.ts';
import { Worker } from '../worker.ts';
import { definitionOf, type Run, type Scheduler } from './run.ts';

export async function realScheduler(t: Test, run: Run): Promise<Scheduler> {
  const { replicas, slots = 32, perMinute, seed } = run;
  const store = await useSteppedClaims(t);
  const { database } = store;
  await store.putUpstream('api', definitionOf(run));
  if (perMinute !== undefined) await store.putLimit('quota', { limit: perMinute, per: 60, upstreams: ['api'] });
  await database.query('delete from sluice.workers');
  const workers = Array.from({ length: replicas }, () => new Worker(crypto.randomUUID(), slots, false));
  for (const { id } of workers)
    await registerWorker(database, { workerId: id, host: 'simulation', pid: 1, concurrency: slots }, 1_000_000_000);
  const beginUs = await store.clockUs();
  const usOf = (nowMs: number) => beginUs + Math.round(nowMs * 1000);
  const dice = new Dice(seed + 2 ** 30);

  return {
    get claimsAtMs() {
      return Math.min(...workers.map(({ claimsAtUs }) => claimsAtUs - beginUs)) / 1000;
    },
    async add(nowMs, count) {
      await store.setClock(usOf(nowMs));
      await store.addJobs({ count: Math.min(count, 4000) });
      await database.query(`update sluice.jobs set method = 'POST'`);
      for (const worker of workers) worker.wake();
    },
    async claim(nowMs) {
      const worker = dice.pick(workers.filter(({ claimsAtUs }) => claimsAtUs <= usOf(nowMs)));
      await store.setClock(usOf(nowMs));
      const { jobs } = await worker.claim(database, usOf(nowMs));
      return jobs.map((job) => ({
        replica: workers.indexOf(worker),
        job: job as JobAt<'call'>,
        leavesInMs: job.startsAtMs === null ? 3 : job.startsAtMs - usOf(nowMs) / 1000,
      }));
    },
    async settle(nowMs, replica, job, row) {
      await store.setClock(usOf(nowMs));
      const worker = workers[replica]!;
      await settleJobs(database, worker.id, [row], { random: () => dice.next() });
      worker.release(job);
      if (job.counted || row.outcome !== 'success') worker.wake();
    },
    async limit() {
      const [row] = await database.query<{ limit: number | null }>(
        `select max(${fn}.overload_limit(t, ${fn}.at_us(${fn}.clock_us()))) as limit from sluice.targets t`,
        [],
        'simulation-limit',
      );
      return row!.limit;
    },
  };
}
