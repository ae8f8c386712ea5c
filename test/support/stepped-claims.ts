/** A store with the upstream `api`, a clock that only the test moves, and a worker whose calls end at once. */
import type { Test } from 'tap';
import type { SettleRow } from '../../src/engine/io/settle/settle-jobs.ts';
import type { ClaimedJob } from '../../src/engine/model/jobs/job.ts';
import { type Claims, useClaims } from './claims.ts';

export interface SteppedClaims extends Claims {
  wait(seconds: number): Promise<void>;
  /** Starts all that may start, every `step` seconds, and settles it with `fields`. Returns the calls in their order. */
  run(seconds: number, step?: number, fields?: Partial<SettleRow>): Promise<ClaimedJob[]>;
}

export async function useSteppedClaims(t: Test, { fresh = false } = {}): Promise<SteppedClaims> {
  const store = await useClaims(t, { max: 1, fresh });
  await store.putUpstream('api');
  await store.database.query('select setseed(0.5)');
  // A whole second, and ahead of the real clock, by which jobs are stored.
  let nowUs = (Math.ceil((await store.clockUs()) / 1_000_000) + 600) * 1_000_000;
  await store.setClock(nowUs);
  const wait = (seconds: number) => {
    nowUs += Math.round(seconds * 1_000_000);
    return store.setClock(nowUs);
  };
  return {
    ...store,
    wait,
    async run(seconds, step = 0.25, fields = {}) {
      const calls: ClaimedJob[] = [];
      for (let steps = Math.round(seconds / step); steps > 0; steps -= 1) {
        for (let { jobs } = await store.claim(32); jobs.length > 0; { jobs } = await store.claim(32)) {
          calls.push(...jobs);
          await store.settle(jobs, fields);
        }
        await wait(step);
      }
      return calls;
    },
  };
}

/** How many of the calls have these members. */
export function countOf(calls: readonly ClaimedJob[], which: Partial<ClaimedJob>): number {
  const members = Object.entries(which);
  return calls.filter((job) => members.every(([name, value]) => job[name as keyof ClaimedJob] === value)).length;
}
