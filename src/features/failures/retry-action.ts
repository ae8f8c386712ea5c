/**
 * The retry of many jobs (`actions/act-on-jobs.ts`), for batches, dead letters and filters alike. `chooseJobs` decides which of the
 * selected jobs go. It keeps nothing between steps, so pages, cursors and dry runs agree.
 */

import { findJobsAfter, findLastDoubts, findUnsafeRepeats } from '../../engine/io/jobs/repeats.ts';
import { idsOf, type JobAction, type Run } from '../actions/act-on-jobs.ts';
import type { JobFilter } from '../jobs/job-filter.ts';
import { type SelectedJob, selectJobs } from '../jobs/lists.ts';
import { blockLaterHeads, blockLaterJobs, releaseLaterJobs } from './keep-order.ts';
import { readHeldInPacks } from './queries.ts';
import { retryable, retryableIn } from './retry.ts';
import { type RetryOutcome, retryJobs } from './retry-jobs.ts';
import { warnOfDoubts, warnOfPacks, warnOfSkips, warnOfUnwanted } from './retry-warnings.ts';
import { findWholePacks } from './whole-packs.ts';

interface RetryOptions {
  readonly freshKey?: boolean;
  readonly lookOnly?: boolean | undefined;
  readonly isProven?: boolean | undefined;
  /** Takes the held jobs of a sealed pack only together, even if the pack cannot keep its key. */
  readonly keepsPacks?: boolean;
}

interface Choice {
  readonly jobs: readonly SelectedJob[];
  /** The selected jobs that are skipped, because they could apply a call twice. */
  readonly doubts: readonly string[];
  readonly partialPacks: readonly string[];
}

type Retry = Run & RetryOptions;
export type Selection = Pick<Run, 'database' | 'tenant' | 'filter'>;
export type Narrow = NonNullable<Run['narrow']>;

export function retryAction(options: RetryOptions): JobAction {
  return {
    order: 'asc',
    // It leaves out later failures, so that it ends.
    usualFilter: (beganUs) => ({ states: retryable, restingSinceUs: beganUs }),
    beforeEachStep: blockLaterJobs,
    prepare: (run, jobs) => blockLaterHeads(run, idsOf(jobs)),
    finish: releaseLaterJobs,
    async step(run, selected) {
      const retry = { ...run, ...options };
      const { jobs, doubts, partialPacks } = await chooseJobs(retry, selected);
      const unwanted = selected.filter((job) => isUnwanted(job, run.filter));
      const outcomes = await retryEach(retry, idsOf(jobs));
      return {
        changed: jobs.filter((_, at) => outcomes[at]!.kind === 'retried'),
        overtaken: outcomes.filter(({ kind }) => kind === 'overtaken').length,
        inDoubt: doubts.length,
        warnings: {
          ...warnOfDoubts(doubts),
          ...warnOfPacks(partialPacks),
          ...warnOfUnwanted(unwanted),
          ...warnOfSkips(idsOf(jobs), outcomes),
        },
        partialPacks,
      };
    },
  };
}

async function chooseJobs(retry: Retry, selected: readonly SelectedJob[]): Promise<Choice> {
  const wanted = selected.filter((job) => !isUnwanted(job, retry.filter));
  if (retry.lookOnly) return { jobs: wanted, doubts: [], partialPacks: [] };
  const { skippedPacks, partialPacks } = await checkPacks(retry, selected);
  const jobs = wanted.filter(({ sealedPack }) => sealedPack === null || !skippedPacks.includes(sealedPack));
  if (namesDoubts(retry.filter)) return { jobs, doubts: [], partialPacks };
  const doubts = await findRepeats(retry, idsOf(selected));
  const skipped = new Set([...doubts, ...(await findJobsBehindDoubts(retry, idsOf(jobs), doubts))]);
  return { jobs: jobs.filter(({ id }) => !skipped.has(id)), doubts, partialPacks };
}

/** A cancel or an expiry says that the call should not be made. Only a request that names the job or its state takes that back. */
function isUnwanted({ state }: SelectedJob, { jobIds, packId, states }: JobFilter): boolean {
  return (state === 'cancelled' || state === 'expired') && jobIds == null && packId == null && states?.length !== 1;
}

/** Such a request is a person's decision about the jobs in doubt that it selects. */
function namesDoubts({ jobIds, packId, states, inDoubt }: JobFilter): boolean {
  return jobIds != null || packId != null || inDoubt === true || states?.every((state) => state === 'held') === true;
}

function retryEach(
  { database, tenant, filter, freshKey = false, lookOnly, isProven, dryRun }: Retry,
  jobIds: readonly string[],
): Promise<RetryOutcome[]> {
  const request = { tenant, jobIds, from: retryableIn(filter), freshKey, lookOnly, dismissed: false, dryRun };
  return retryJobs(database, { ...request, isProven, skipsRepeated: filter.jobIds == null });
}

/** Picks the jobs whose unsafe call the retry could repeat. A job that it skips anyway is none of them. */
async function findRepeats(retry: Retry, jobIds: readonly string[]): Promise<string[]> {
  const unsafe = jobIds.length === 0 ? [] : await findUnsafeRepeats(retry.database, jobIds, retry.freshKey === true);
  const outcomes = unsafe.length === 0 ? [] : await retryEach({ ...retry, dryRun: true }, unsafe);
  return unsafe.filter((_, at) => outcomes[at]!.kind === 'retried');
}

/** Picks the jobs that would overtake a skipped job in doubt, which another step or page may have. */
async function findJobsBehindDoubts(
  retry: Retry,
  jobIds: readonly string[],
  doubts: readonly string[],
): Promise<string[]> {
  const found = await selectAmong(retry, await findLastDoubts(retry.database, jobIds));
  const others = await findRepeats(retry, idsOf((await retry.narrow?.(found)) ?? found));
  return findJobsAfter(retry.database, jobIds, [...doubts, ...others]);
}

export async function selectAmong(
  { database, tenant, filter }: Selection,
  jobIds: readonly string[],
  more: JobFilter = {},
): Promise<SelectedJob[]> {
  if (jobIds.length === 0) return [];
  const walk = { tenant, filter: { ...filter, ...more, jobIds }, before: null, limit: jobIds.length };
  return (await selectJobs(database, walk)).items;
}

/**
 * Finds the sealed packs of these held jobs that have a held job which the retry leaves out. A pack is partial if the filter is
 * the cause, and not a dismissal. A job that has ended needs no check, because a claim holds it unless its pack can go.
 */
async function checkPacks(
  run: Retry,
  jobs: readonly SelectedJob[],
): Promise<{ skippedPacks: string[]; partialPacks: string[] }> {
  const skippedPacks: string[] = [];
  const partialPacks: string[] = [];
  const named = run.filter.jobIds && new Set(run.filter.jobIds);
  const selectsAll = async (jobIds: readonly string[], notDismissed: boolean) => {
    if (named && !jobIds.every((id) => named.has(id))) return false;
    const found = await selectAmong(run, jobIds, { notDismissed });
    return ((await run.narrow?.(found)) ?? found).length === jobIds.length;
  };
  // A proven retry needs no check either: its jobs are held again if a part of their pack is missing.
  const held = run.isProven ? [] : jobs.filter(({ state, sealedPack }) => state === 'held' && sealedPack !== null);
  const packs = new Set(
    run.keepsPacks ? held.map(({ sealedPack }) => sealedPack!) : await findWholePacks(run.database, idsOf(held)),
  );
  for (const { packId, jobIds } of packs.size === 0 ? [] : await readHeldInPacks(run.database, [...packs])) {
    if (await selectsAll(jobIds, true)) continue;
    skippedPacks.push(packId);
    if (!(await selectsAll(jobIds, false))) partialPacks.push(packId);
  }
  return { skippedPacks, partialPacks };
}
