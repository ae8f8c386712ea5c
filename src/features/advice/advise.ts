/** The advice for groups of failures, and for one job. Only reads. */
import type { Database } from '../../db/database.ts';
import { holdsAlone } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { proveRepeats } from '../../engine/io/jobs/repeats.ts';
import type { JobFacts } from './job-facts.ts';
import { nextStep, type Step } from './next-step.ts';
import { combineOutlooks, type Finding, outlookOfStep } from './outlook.ts';
import { type DescribedGroup, findFreeInOrder, type Group, type Kind, readFacts, readGroupsOf } from './read-facts.ts';
import { item, say, type Words, words } from './say.ts';
import { describeStep } from './words.ts';

export type { DescribedGroup, Group };

export interface Advice extends Finding {
  readonly step: Step;
  /** The step is for this job, which comes first in an order. */
  readonly stepJobId?: string;
  /** One retry of all causes suits this group too. */
  readonly suitsRetryOfAll: boolean;
  /** The group's job whose retry is least safe. It takes the place of the group's own example. */
  readonly example: { readonly jobId: string; readonly message: string | null; readonly label: string | null };
}

/** The jobs that decide the step of a group. */
interface Deciding {
  /** Its job whose retry is least safe. */
  readonly own: string;
  /** A failure without a proof that its retry would overtake. */
  readonly earlier: string | undefined;
}

/** In the order of the groups. null: its deciding job has succeeded or runs again. @param batchId null: they are dead letters */
export async function adviseOnGroups(
  database: Database,
  batchId: string | null,
  groups: readonly Group[],
): Promise<(Advice | null)[]> {
  if (groups.length === 0) return [];
  const asked = groups.flatMap((group) => [group.firstId, group.head, group.passed, ...group.doubts, ...group.earlier]);
  const proofs = await proveRepeats(database, distinct(asked));
  const lacksProof = (id: string) => !holdsAlone(proofs.get(id));
  const deciding = groups.map(
    ({ doubts, firstId, earlier }): Deciding => ({
      own: doubts.find(lacksProof) ?? doubts.find((id) => proofs.get(id)?.is === 'same_key') ?? doubts[0] ?? firstId,
      earlier: earlier.find(lacksProof),
    }),
  );
  const heads = distinct([...groups.map(({ head }) => head), ...deciding.map(({ earlier }) => earlier)]);
  const others = distinct([...groups.map(({ passed }) => passed), ...deciding.map(({ own }) => own)]);
  const facts = await readFacts(database, batchId, [...heads, ...others], heads, proofs);
  const sharesOrder = groups.some(({ head }) => head !== null);
  const advice = groups.map((group, at): Advice | null => {
    const factsOf = (id: string): JobFacts => ({ ...facts.get(id)!, ...(id === group.passed && { isPassed: true }) });
    const job = factsOf(deciding[at]!.own);
    const step = ['scheduled', 'ready', 'running'].includes(job.state) ? null : nextStep(job, group.jobs);
    if (step === null) return null;
    const suitsRetryOfAll = deciding[at]!.earlier === undefined && suitsOneRetry(group, job, step, sharesOrder);
    const firstId = findFirstInOrder(group, deciding[at]!, job, step);
    const outlook = outlookOfStep(step, job);
    const example = { jobId: job.jobId, message: job.groupMessage, label: job.call?.label };
    const shared = { suitsRetryOfAll, example };
    if (firstId === null) return { step, outlook, ...describeStep(step, job, { ...group, batchId }), ...shared };
    const first = adviseOnFirst(factsOf(firstId), batchId);
    return { ...first, outlook: combineOutlooks([outlook, first.outlook]), ...shared };
  });
  for (const [at, each] of advice.entries()) {
    if (each?.step.is === 'search')
      advice[at] = { ...each, ...say(each, await adviseOnSafePart(database, batchId, groups[at]!)) };
  }
  return advice;
}

function distinct(ids: ReadonlyArray<string | null | undefined>): string[] {
  return [...new Set(ids.filter((id) => id != null))];
}

function suitsOneRetry(group: Group, job: JobFacts, step: Step, sharesOrder: boolean): boolean {
  if (group.doubts.length > 0 || group.followsOutsider || group.passed !== null) return false;
  // Its question is another one: whether the calls are still wanted.
  if (job.state === 'cancelled' || job.state === 'expired') return false;
  const isFirstRefusal = step.is === 'correct' && !step.freshKey && !job.hasFailedAgain;
  return step.is === 'retry' || (sharesOrder && isFirstRefusal);
}

/** The one job that needs a step before the group may get its own. null: none. */
function findFirstInOrder(group: Group, { own, earlier }: Deciding, job: JobFacts, step: Step): string | null {
  if (step.is === 'none' || step.is === 'dismiss' || step.is === 'judge') return null;
  if (earlier !== undefined && earlier !== own) return earlier;
  // In an ordering key, a job in doubt has already overtaken the failures before it.
  const isSearch = step.is === 'search' || step.is === 'look_only';
  const head = isSearch && job.isInDoubt && !group.hasFifo ? null : group.head;
  // Each passed job needs its own answer to whether it is still wanted.
  return head ?? (group.jobs > 1 ? group.passed : null);
}

function adviseOnFirst(facts: JobFacts, batchId: string | null): Omit<Advice, 'suitsRetryOfAll' | 'example'> {
  // A cancel of this job has not ended its doubt.
  const job = { ...facts, closed: null };
  const step = nextStep(job);
  if (step === null) return { step: { is: 'none', why: 'deleted' }, ...pollAgain };
  const scope = { batchId, jobs: 1, inDoubt: 1, isBehind: true };
  return { step, ...describeStep(step, job, scope), stepJobId: job.jobId, outlook: outlookOfStep(step, job) };
}

/** null: the job needs no person. The caller has checked its tenant. */
export async function adviseOnJob(database: Database, jobId: string): Promise<Advice | null> {
  const [group = alone(jobId)] = await readGroupsOf(database, [jobId]);
  const [advice = null] = await adviseOnGroups(database, null, [group]);
  return advice;
}

/** The group of a job that is not among the failures. */
export function alone(jobId: string): Group {
  return { firstId: jobId, jobs: 1, inDoubt: 0, doubts: [jobId], earlier: [], head: null, passed: null };
}

export const pollAgain: Finding = { ...say('A job has just changed, so poll again.'), outlook: 'goes_on' };

/**
 * The step for the jobs of a group that need not wait for another job's search by hand.
 *
 * Invariant: its request selects only jobs that have a proof and stay in order. If no filter of a batch does that, it takes one job.
 *
 * null: the group has no such job. @param batchId null: they are dead letters
 */
async function adviseOnSafePart(database: Database, batchId: string | null, group: Group): Promise<Words | null> {
  for (const kind of await findProvenKinds(database, group.kinds ?? [])) {
    const ordered = kind.ordered ?? [];
    const free = await findFreeInOrder(database, ordered);
    const jobId = ordered.includes(kind.id) ? free[0] : kind.id;
    if (jobId === undefined) continue;
    const isAllWithoutDoubt = kind.hadNoEffect && kind.jobs === group.jobs - group.inDoubt;
    const jobs = isAllWithoutDoubt && free.length === ordered.length ? kind.jobs : 1;
    const job = (await readFacts(database, batchId, [jobId], [], await proveRepeats(database, [jobId]))).get(jobId)!;
    const step = nextStep(job, jobs);
    if (step === null || !('proof' in step)) continue;
    return say(
      words`Not every job with this cause needs a search. For ${jobs === 1 ? item(job.key) : `${jobs} of them`}:`,
      describeStep(step, job, { batchId, jobs, inDoubt: 0 }),
    );
  }
  return null;
}

/** The largest first. */
async function findProvenKinds(database: Database, kinds: readonly Kind[]): Promise<Kind[]> {
  if (kinds.length === 0) return [];
  const proofs = await proveRepeats(
    database,
    kinds.map(({ id }) => id),
  );
  return kinds.filter(({ id }) => holdsAlone(proofs.get(id))).toSorted((a, b) => b.jobs - a.jobs);
}
