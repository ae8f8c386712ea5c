/** Follows the replaced jobs of a batch into other batches, because their outlook is that of their replacements. */

import type { Database } from '../../db/database.ts';
import { adviseOnGroups } from './advise.ts';
import { type Finding, type JobFinding, outlookOfSuspects } from './outlook.ts';
import { idsOf, readGroupsOf } from './read-facts.ts';
import { areStuck, findOnlyFailing, type Replacement, readOpenReplacements } from './read-outlook.ts';
import { say } from './say.ts';
import { adviseOnSuspectsOf } from './suspects.ts';

/** These bound the cost of a poll. */
const maxReplacements = 1_000;
const maxCauses = 20;

/** @param advice for the jobs of the batch, which has no open step so far */
export async function withReplacements(
  database: Database,
  tenant: string,
  batchId: string,
  { closedJobs, ...advice }: JobFinding,
): Promise<Finding> {
  const all = await readOpenReplacements(database, batchId, closedJobs ?? null, maxReplacements);
  if (all.length === 0) return advice;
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
  if (open === undefined) return { ...advice, outlook: goesOn ? 'goes_on' : 'final' };
  const read = `GET /v1/batches/${open.batchId}`;
  const pointer = !advice.text.endsWith(read) && `The batch of a replacement has the next step: ${read}`;
  return { ...say(advice, pointer), outlook: 'open_step' };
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
  const advice = await adviseOnSuspectsOf(database, tenant, first.batchId, suspects.length);
  return (await outlookOfSuspects(database, first.batchId, suspects.length, advice)) === 'final' ? undefined : first;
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
