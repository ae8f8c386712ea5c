/**
 * A job is in doubt while it is leased without the mark of a prefetched job: after a kill, its outcome would be unknown. This
 * file counts such jobs in the database, and can keep outcomes from being written.
 */
import type { Test } from 'tap';
import { FaultPointError, type FaultPoints } from '../../src/system/fault-points.ts';
import { type Claims, useClaims } from './claims.ts';
import { useUpstream } from './upstream.ts';
import { startWorker } from './worker.ts';

export const slots = 8;

export async function setup(t: Test, definition: object, count: number) {
  const upstream = await useUpstream(t);
  const store = await useClaims(t);
  const api = { base_url: upstream.url, allow_private_addresses: true, ...definition };
  await store.putUpstream('api', api);
  await store.addJobs({ count });
  const settles = { failWith: null as string | null, failed: 0 };
  const start = (others: FaultPoints = { pass: () => undefined }) => {
    const pass: FaultPoints['pass'] = (point) => {
      if (point !== 'settle.before' || settles.failWith === null) return others.pass(point);
      settles.failed += 1;
      return Promise.reject(new FaultPointError(point, settles.failWith));
    };
    return startWorker(t, { connectionString: store.connectionString, concurrency: slots, faultPoints: { pass } });
  };
  return { store, api, settles, start, calls: () => upstream.log.requests.length };
}

export async function count({ database }: Claims, from: string): Promise<number> {
  return (await database.query<{ n: number }>(`select count(*)::int as n from ${from}`))[0]!.n;
}

/** The most jobs in doubt that were seen until the condition held. */
export async function maxInDoubt(
  store: Claims,
  until: () => boolean | Promise<boolean>,
  which = 'true',
): Promise<number> {
  const from = `sluice.running_jobs r join sluice.jobs j on j.id = r.job_id
                 where not exists (select from sluice.claims_ahead a where a.id = r.claim_ahead) and ${which}`;
  let most = 0;
  do most = Math.max(most, await count(store, from));
  while (!(await until()));
  return most;
}

export const haveEnded = (store: Claims, jobs: number) => async () => (await count(store, 'sluice.done_jobs')) === jobs;
