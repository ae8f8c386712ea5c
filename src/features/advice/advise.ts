/** The advice for groups of failures, for one job, and for the jobs of a batch. Only reads. */
import type { Database } from '../../db/database.ts';
import { findUnsafeRepeats } from '../../engine/io/jobs/repeats.ts';
import { nextStep, type Step } from './next-step.ts';
import { findClosedJob, findFailuresOfBatch, type Group, readFacts, readGroupsOf } from './read-facts.ts';
import { describeRetryOfAll, describeStep } from './words.ts';

export type { Group };

export interface Advice {
  readonly step: Step;
  readonly text: string;
  /** The step is for this job, which comes first in an ordering key. */
  readonly stepJobId?: string;
  /** One retry of all causes suits this group too. */
  readonly suitsRetryOfAll: boolean;
}

/** A poll examines no more failures and causes than these, so that its cost is bounded. */
const maxFailures = 1_000;
const maxCauses = 20;

/**
 * In the order of the groups. The job that makes a retry least safe decides for its group.
 * null: that job has succeeded or runs again. @param batchId null: they are dead letters
 */
export async function adviseOnGroups(
  database: Database,
  batchId: string | null,
  groups: readonly Group[],
): Promise<(Advice | null)[]> {
  if (groups.length === 0) return [];
  const doubts = groups.flatMap((group) => [...group.doubts, ...group.earlier, ...(group.head ? [group.head] : [])]);
  const unsafe = new Set(doubts.length === 0 ? [] : await findUnsafeRepeats(database, doubts, false));
  const sharesOrder = groups.some(({ head }) => head !== null);
  const deciding = groups.map((group) => ({
    own: group.doubts.find((id) => unsafe.has(id)) ?? group.doubts[0] ?? group.firstId,
    earlier: group.earlier.find((id) => unsafe.has(id)),
    head: group.head ?? undefined,
  }));
  const jobIds = deciding.flatMap(({ own, earlier, head }) => [own, earlier, head].filter((id) => id !== undefined));
  const facts = await readFacts(database, jobIds, unsafe);
  return groups.map(({ jobs, inDoubt, followsOutsider }, at) => {
    const { own, earlier, head } = deciding[at]!;
    const job = facts.get(own)!;
    const step = ['scheduled', 'ready', 'running'].includes(job.state) ? null : nextStep(job, jobs);
    if (step === null) return null;
    const isFirstRefusal = step.is === 'correct' && !step.freshKey && !job.hasFailedAgain;
    const suitsRetryOfAll =
      inDoubt === 0 &&
      !followsOutsider &&
      earlier === undefined &&
      (step.is === 'retry' || (sharesOrder && isFirstRefusal));
    // A job in doubt has already overtaken the failures before it.
    const ahead = earlier ?? (step.is === 'search' && inDoubt > 0 ? undefined : head);
    if (ahead !== undefined && earlier !== own && step.is !== 'none' && step.is !== 'dismiss') {
      // A cancel of the earlier job has not ended its doubt.
      const first = { ...facts.get(ahead)!, closed: null };
      const firstStep = nextStep(first);
      const scope = { batchId, jobs: 1, inDoubt: 1, isBehind: true };
      if (firstStep !== null)
        return { step: firstStep, text: describeStep(firstStep, first, scope), stepJobId: ahead, suitsRetryOfAll };
    }
    return { step, text: describeStep(step, job, { batchId, jobs, inDoubt }), suitsRetryOfAll };
  });
}

/** null: the job needs no person. The caller has checked its tenant. */
export async function adviseOnJob(database: Database, jobId: string): Promise<Advice | null> {
  const alone = { firstId: jobId, jobs: 1, inDoubt: 0, doubts: [jobId], earlier: [], head: null };
  const [group = alone] = await readGroupsOf(database, [jobId]);
  const [advice = null] = await adviseOnGroups(database, null, [group]);
  return advice;
}

/** The first step for the held and ended jobs of a batch. null: each of them, or its last replacement, has succeeded. */
export async function adviseOnBatch(database: Database, batchId: string): Promise<string | null> {
  const seeFailures = `Each cause has its next step in GET /v1/batches/${batchId}/failures`;
  const failures = await findFailuresOfBatch(database, batchId, maxFailures + 1);
  if (failures.length > maxFailures)
    return `More than ${maxFailures.toLocaleString('en-US')} jobs have not succeeded. ${seeFailures}`;
  const groups = failures.length === 0 ? [] : await readGroupsOf(database, failures);
  if (groups.length > maxCauses) return `The failures have ${groups.length} causes. ${seeFailures}`;
  const advice = await adviseOnGroups(database, batchId, groups);
  if (groups.length > 1 && advice.every((each) => each?.suitsRetryOfAll))
    return describeRetryOfAll(batchId, failures.length, groups.length);
  const open = advice.filter((each) => each !== null).filter(({ step }) => step.is !== 'none');
  // A refused item may never succeed, so it must not hide the other steps.
  const first = open.find(({ step }) => step.is !== 'correct') ?? open[0];
  if (first !== undefined)
    return open.length === 1 ? first.text : `This is one of ${open.length} causes in /failures. ${first.text}`;
  const closedJob = await findClosedJob(database, batchId);
  if (closedJob === null && failures.length === 0) return null;
  const closed = closedJob === null ? null : await adviseOnJob(database, closedJob);
  return [advice[0]?.text, closed?.text].filter(Boolean).join(' ') || pollAgain(batchId);
}

export function pollAgain(batchId: string): string {
  return `A job has just changed. Poll again: GET /v1/batches/${batchId}`;
}
