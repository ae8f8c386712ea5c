/** Follows the replaced jobs of a batch into other batches, because their outlook is that of their replacements. */

import type { Database } from '../../db/database.ts';
import { adviseOnGroups } from './advise.ts';
import type { Outlook } from './problem.ts';
import { idsOf, maxCauses, readGroupsOf } from './read-facts.ts';
import { areStuck, findOnlyFailing, type Replacement, readOpenReplacements } from './read-outlook.ts';
import { adviseOnSuspectsOf } from './suspects.ts';

/** This bounds the cost of a poll. */
const maxReplacements = 1_000;

/**
 * null: no replacement is open. `batchId`: of the replacement that needs a person.
 * @param closedJobs they include the replaced jobs. null: this must search for them
 */
export async function followReplacements(
  database: Database,
  tenant: string,
  batchId: string,
  closedJobs: readonly string[] | null,
): Promise<{ readonly outlook: Outlook; readonly batchId?: string } | null> {
  const all = await readOpenReplacements(database, batchId, closedJobs, maxReplacements);
  if (all.length === 0) return null;
  const inState = (...states: Replacement['state'][]) => all.filter(({ state }) => states.includes(state));
  // As with the batch's own failures, only `/failures` has the steps for so many.
  const failed = inState('failed');
  const failures =
    failed.length === maxReplacements
      ? { open: failed[0] }
      : await examineFailures(database, inState('failed', 'unsent'));
  const open =
    inState('held')[0] ??
    failures.open ??
    (await findOpenSuspect(database, tenant, inState('suspect'))) ??
    (await findStuck(database, inState('waiting', 'running')));
  const goesOn = failures.haveChanged || inState('waiting', 'running').length > 0;
  return open === undefined
    ? { outlook: goesOn ? 'goes_on' : 'final' }
    : { outlook: 'open_step', batchId: open.batchId };
}

/** `haveChanged`: someone has acted on one of them since it was read, which must not look like the end. */
async function examineFailures(
  database: Database,
  ended: readonly Replacement[],
): Promise<{ open?: Replacement | undefined; haveChanged?: boolean }> {
  if (ended.length === 0) return {};
  const groups = await readGroupsOf(database, idsOf(ended));
  if (groups.length > maxCauses) return { open: ended[0] };
  const advice = await adviseOnGroups(database, null, groups);
  const open = groups.find((_, at) => advice[at]?.outlook === 'open_step');
  if (open !== undefined) return { open: ended.find(({ jobId }) => jobId === open.firstId) ?? ended[0] };
  const final = groups.filter((_, at) => advice[at]?.outlook === 'final');
  return { haveChanged: final.reduce((sum, { jobs }) => sum + jobs, 0) < ended.length };
}

/** The first one stands for all. */
async function findOpenSuspect(
  database: Database,
  tenant: string,
  suspects: readonly Replacement[],
): Promise<Replacement | undefined> {
  const [first] = suspects;
  if (first === undefined) return undefined;
  const { outlook } = await adviseOnSuspectsOf(database, tenant, first.batchId, suspects.length);
  return outlook === 'final' ? undefined : first;
}

/** One of them, if each waits for a person, or is in a batch of which only failing jobs are left. */
async function findStuck(database: Database, unfinished: readonly Replacement[]): Promise<Replacement | undefined> {
  if (unfinished.length === 0) return undefined;
  const failing = await findOnlyFailing(
    database,
    unfinished.map(({ batchId }) => batchId),
  );
  const others = unfinished.filter(({ batchId }) => !failing.has(batchId));
  if (others.some(({ state }) => state === 'running')) return undefined;
  return (await areStuck(database, idsOf(others))) ? (others[0] ?? unfinished[0]) : undefined;
}
