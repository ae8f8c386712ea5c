/** The retry and the dismissal of many jobs (`actions/act-on-jobs.ts`). Both leave out later failures, so that they end. */
import { idsOf, type JobAction, type Run, withIds } from '../actions/act-on-jobs.ts';
import { type SelectedJob, selectJobs } from '../jobs/lists.ts';
import { dismissJobs } from './dismiss-jobs.ts';
import { blockLaterHeads, holdLaterJobs, releaseLaterJobs } from './keep-order.ts';
import { findFailures, readHeldInPacks } from './queries.ts';
import { retryable } from './retry.ts';
import { type RetryableState, retryJobs } from './retry-jobs.ts';

export const dismissAction: JobAction = {
  order: 'asc',
  usualFilter: (beganUs) => ({ states: retryable, notDismissed: true, restingSinceUs: beganUs }),
  async step(run, jobs) {
    const act = run.dryRun ? findFailures : dismissJobs;
    return { changed: withIds(jobs, await act(run.database, run.tenant, idsOf(jobs), statesOf(run))) };
  },
};

interface RetryOptions {
  readonly freshKey?: boolean;
  /** Skips the held jobs of a sealed pack unless it retries them all, because they would go under a new key. */
  readonly keepsPacks?: boolean;
}

export function retryAction({ freshKey = false, keepsPacks = false }: RetryOptions): JobAction {
  return {
    order: 'asc',
    usualFilter: (beganUs) => ({ states: retryable, restingSinceUs: beganUs }),
    beforeEachStep: holdLaterJobs,
    prepare: (run, jobs) => blockLaterHeads(run, idsOf(jobs)),
    finish: releaseLaterJobs,
    async step(run, selected) {
      const { database, tenant, dryRun } = run;
      const partialPacks = keepsPacks ? await findPartialPacks(run, selected) : [];
      const jobs = selected.filter(({ sealedPack }) => sealedPack === null || !partialPacks.includes(sealedPack));
      const request = { tenant, jobIds: idsOf(jobs), from: statesOf(run), freshKey, dismissed: false, dryRun };
      const outcomes = await retryJobs(database, request);
      return {
        changed: jobs.filter((_, at) => outcomes[at]!.kind === 'retried'),
        overtaken: outcomes.filter(({ kind }) => kind === 'overtaken').length,
        partialPacks,
      };
    },
  };
}

function statesOf({ filter }: Run): RetryableState[] {
  return retryable.filter((state) => filter.states?.includes(state));
}

/** The sealed packs of these jobs that have a held job which the retry leaves out. */
async function findPartialPacks({ database, tenant, filter }: Run, jobs: readonly SelectedJob[]): Promise<string[]> {
  const partial: string[] = [];
  const packs = new Set(jobs.flatMap(({ sealedPack }) => sealedPack ?? []));
  for (const { packId, jobIds } of packs.size === 0 ? [] : await readHeldInPacks(database, [...packs])) {
    const walk = { tenant, filter: { ...filter, jobIds, notDismissed: true }, before: null, limit: jobIds.length };
    if ((await selectJobs(database, walk)).items.length < jobIds.length) partial.push(packId);
  }
  return partial;
}
