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
      const { skippedPacks, partialPacks } = await checkPacks(run, keepsPacks ? selected : []);
      const jobs = selected.filter(({ sealedPack }) => sealedPack === null || !skippedPacks.includes(sealedPack));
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

/**
 * Finds the sealed packs of these held jobs that have a held job which the retry leaves out. A pack is partial if the filter is
 * the cause, and not a dismissal. A job that has ended needs no check, because a claim holds it unless its pack can go.
 */
async function checkPacks(
  { database, tenant, filter }: Run,
  jobs: readonly SelectedJob[],
): Promise<{ skippedPacks: string[]; partialPacks: string[] }> {
  const skippedPacks: string[] = [];
  const partialPacks: string[] = [];
  const selectsAll = async (jobIds: readonly string[], notDismissed: boolean) => {
    const walk = { tenant, filter: { ...filter, jobIds, notDismissed }, before: null, limit: jobIds.length };
    return (await selectJobs(database, walk)).items.length === jobIds.length;
  };
  const packs = new Set(jobs.filter(({ state }) => state === 'held').flatMap(({ sealedPack }) => sealedPack ?? []));
  for (const { packId, jobIds } of packs.size === 0 ? [] : await readHeldInPacks(database, [...packs])) {
    if (await selectsAll(jobIds, true)) continue;
    skippedPacks.push(packId);
    if (!(await selectsAll(jobIds, false))) partialPacks.push(packId);
  }
  return { skippedPacks, partialPacks };
}
