/** The problems of a batch's held and ended jobs, of which one leads the poll's own step. Only reads. */
import type { Database } from '../../db/database.ts';
import { numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import { type Advice, adviseOnGroups, alone } from './advise.ts';
import { combineOutlooks, outlookOfManyFailures } from './outlook.ts';
import { type Outlook, type Problem, problem } from './problem.ts';
import { type Findings, sampled, waitFor } from './problem-list.ts';
import {
  type ClosedJobs,
  type DescribedGroup,
  findClosedJobs,
  findFailuresOfBatch,
  idsOf,
  maxCauses,
  readGroupsOf,
  sampleFailures,
} from './read-facts.ts';
import { areStuck, findOnlyFailing, type Replacement, readOpenReplacements } from './read-outlook.ts';
import { asksIfWanted } from './requests.ts';
import { item, pollOf, say, words } from './say.ts';
import type { AdvisedRequest } from './schemas.ts';
import { adviseOnSuspectsOf } from './suspects.ts';
import { describeEnd, were } from './titles.ts';

interface Batch {
  readonly tenant: string;
  readonly batchId: string;
  readonly jobs: Readonly<Record<(typeof failureStates)[number], number>>;
  readonly duplicates: number;
  readonly hasSeveralUpstreams: boolean;
  /** It has at least so many failures that are not dismissed. */
  readonly minFailures: number;
  /** A retry of all causes could select a failure that nothing has checked. */
  readonly mayFailMore: boolean;
  /** It has no conclusion yet, whatever its replacements do. */
  readonly goesOn: boolean;
}

/** A poll examines no more failures than these, so that its cost is bounded. */
const maxFailures = 1_000;
/** Where its conclusion does not depend on them, it reads only so many closed jobs, and follows only so many replacements. */
const maxClosed = 300;
const maxFollowed = 20;
export const failureStates = ['held', 'failed', 'cancelled', 'expired'] as const;

const closings: Readonly<Record<ClosedJobs['kind'], string>> = {
  held: 'dismissed, but still held',
  replaced: 'replaced',
  dismissed: 'dismissed or erased without a success',
  not_sent: 'ended by a receipt, and not sent',
  deleted: 'deleted without a receipt of a success',
};

/** This bounds the cost of a poll. */
const maxReplacements = 1_000;

/** null: each of them, or its last replacement, has succeeded. */
export async function adviseOnBatch(database: Database, batch: Batch): Promise<Findings | null> {
  const { tenant, batchId } = batch;
  const failures = await adviseOnFailures(database, batch);
  const hasStep = failures?.isOpen && (batch.goesOn || failures.outlook === 'open_step');
  const kinds = await findClosedJobs(database, batchId, maxFailures, hasStep ? maxClosed : null);
  if (failures === null && kinds.length === 0) return null;
  const closed = await adviseOnClosed(database, kinds);
  const ofClosed = failures?.isOpen ? undefined : (closed[0]?.outlook ?? (failures ? undefined : 'goes_on'));
  const outlook = combineOutlooks([ofClosed, failures?.outlook]);
  const decides = outlook !== 'open_step' && !batch.goesOn;
  const replaced = kinds.find(({ kind }) => kind === 'replaced')?.ids ?? [];
  const unlisted =
    sum(failureStates.map((state) => batch.jobs[state])) - sum(failures?.problems.map(({ jobs }) => jobs!));
  const isCut = hasStep
    ? unlisted > maxClosed || batch.duplicates > maxClosed
    : sum(kinds.map(({ ids }) => ids.length)) === maxFailures;
  const toFollow = decides ? (isCut ? null : replaced) : replaced.slice(0, maxFollowed);
  const last = toFollow?.length === 0 ? null : await followReplacements(database, tenant, batchId, toFollow);
  const pointer = last?.batchId && words`The replacement needs a step, which ${pollOf(last.batchId)} has.`;
  const entries = closed.map((each, at) => ({
    ...each,
    leads: at === 0 && !failures?.isOpen,
    ...(isCut && { title: `At least ${each.title}` }),
    ...(pointer && each.is === 'replaced' && { step: pointer, needsStep: true }),
  }));
  return { problems: [...(failures?.problems ?? []), ...entries], outlook: decides && last ? last.outlook : outlook };
}

/** null: it has none. `isOpen`: one has a step or an offer, which comes before that of any closed job. */
async function adviseOnFailures(database: Database, batch: Batch): Promise<(Findings & { isOpen: boolean }) | null> {
  const { batchId } = batch;
  const failures =
    batch.minFailures > maxFailures ? null : await findFailuresOfBatch(database, batchId, maxFailures + 1);
  if (failures?.length === 0) return null;
  const groups = failures === null || failures.length > maxFailures ? null : await readGroupsOf(database, failures);
  if (groups === null || groups.length > maxCauses) {
    const outlook = await outlookOfManyFailures(database, batchId);
    const states = failureStates.filter((state) => batch.jobs[state] > 0);
    const sample = await sampleFailures(database, batchId, states);
    // Only cancelled or expired jobs in doubt need a person, which the outlook shows if there are no others.
    const isFinal = ({ state }: DescribedGroup) => isEnded(state) && !sample.every((each) => isEnded(each.state));
    const found = sample.map((group) => ofGroup(batch, group, sample, isFinal(group) ? 'final' : outlook));
    return { problems: mergeEnded(found).map((each) => sampled(each, batchId)), outlook, isOpen: true };
  }
  const advice = await adviseOnGroups(database, batchId, groups);
  const causes = groups.flatMap((group, at) =>
    advice[at] ? { ...ofGroup(batch, group, groups, advice[at].outlook, advice[at]), advice: advice[at] } : [],
  );
  const suitsRetryOfAll = groups.length > 1 && !batch.mayFailMore && advice.every((each) => each?.suitsRetryOfAll);
  const open = causes.filter(({ advice }) => advice.step.is !== 'none' || advice.requests.length > 0);
  const [first] = open.toSorted((a, b) => effortOf(a.advice) - effortOf(b.advice));
  const ordered = causes.map((cause) => ({
    ...inOrder(cause, causes, first),
    leads: cause === first,
    suitsRetryOfAll,
  }));
  const outlook = suitsRetryOfAll ? 'open_step' : combineOutlooks(advice.map((each) => each?.outlook ?? 'goes_on'));
  return { problems: mergeEnded(ordered), outlook, isOpen: first !== undefined };
}

type Cause = Problem & { readonly advice: Advice };

/**
 * Follows the replaced jobs of a batch into other batches, because their outlook is that of their replacements.
 * null: no replacement is open. `batchId`: of the replacement that needs a person.
 * @param closedJobs they include the replaced jobs. null: this must search for them
 */
async function followReplacements(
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

/** The cancelled jobs get one entry, and so do the expired ones, so each of their groups counts them all. */
function ofGroup(
  batch: Batch,
  group: DescribedGroup,
  all: readonly DescribedGroup[],
  outlook: Outlook,
  advice?: Advice,
): Problem {
  const example = { ...group, ...advice?.example };
  const { state, orderedIds, upstream, status, message, jobId: job_id } = example;
  const same = isEnded(state) ? all.filter((each) => each.state === state) : [group];
  const jobs = sum(same.map((each) => each.jobs));
  const needsStep = outlook === 'open_step' || (state === 'failed' && advice?.step.is === 'resubmit');
  const where = batch.hasSeveralUpstreams && !isEnded(state) ? ` for ${upstream}` : '';
  const title = `${numberOfJobs(jobs)}${where} ${describeEnd(example, jobs).text}`;
  const cause = !isEnded(state) && { cause: group.cause, upstream, status, message };
  return problem(
    state as (typeof failureStates)[number],
    { title, jobs, job_id, orderedIds, needsStep, ...cause },
    advice,
  );
}

/** The cause that has the job of this one's step. If that job is in another batch, the first cause that waits for it. */
function ownerOfStep(cause: Cause, all: readonly Cause[]): Cause {
  const { stepJobId } = cause.advice;
  if (stepJobId === undefined) return cause;
  const ofJob = all.find(({ orderedIds }) => orderedIds?.includes(stepJobId));
  return ofJob ?? all.find(({ advice }) => advice.stepJobId === stepJobId)!;
}

/**
 * A cause whose step is for another one's job waits for that one. Two causes can wait for each other in two ordering keys.
 * So a waiting cause takes the step that another one has for its own job, which is the first of its order.
 * So does a cause that would need no action, such as a cancelled job: its own step might never let the other one go on.
 * If the `first` cause waits, its offer to dismiss the job in its way moves to the cause of that job.
 */
function inOrder(cause: Cause, all: readonly Cause[], first: Cause | undefined): Problem {
  const owner = ownerOfStep(cause, all);
  const waiting = all.filter((other) => other !== cause && ownerOfStep(other, all) === cause);
  const awaiting = owner === cause && (cause.needsStep || waiting.length === 0) ? cause : waiting[0];
  if (awaiting === undefined) return waitFor(cause, owner, 'A retry of these jobs would overtake it.');
  const needsStep = [cause, ...waiting].some((each) => each.needsStep);
  const dismiss = waiting.find((each) => each === first)?.step.requests.find(isGivingUp);
  const offer =
    dismiss &&
    !awaiting.step.requests.some(isGivingUp) &&
    say(words`If you no longer want the call for ${item(dismiss.idempotency_key!)}, dismiss it.`, dismiss);
  return { ...cause, step: say(awaiting.step, offer), needsStep };
}

function isGivingUp({ when, path }: AdvisedRequest): boolean {
  return when === 'not_wanted' && path.endsWith('/dismiss');
}

function sum(counts: readonly number[] = []): number {
  return counts.reduce((total, count) => total + count, 0);
}

function isEnded(state: string): boolean {
  return state === 'cancelled' || state === 'expired';
}

/** The one entry of the cancelled or expired jobs has the most urgent of their steps. */
function mergeEnded(problems: readonly Problem[]): Problem[] {
  const urgency = ({ needsStep, step }: Problem) => 2 * Number(needsStep) + Number(step.requests.length > 0);
  return [...Map.groupBy(problems, ({ id }) => id).values()].map((same) => ({
    ...same.toSorted((a, b) => urgency(b) - urgency(a))[0]!,
    leads: same.some(({ leads }) => leads),
    orderedIds: same.length === 1 ? same[0]!.orderedIds : same.flatMap(({ orderedIds }) => orderedIds ?? []),
  }));
}

/** The first job of each kind stands for all. */
async function adviseOnClosed(database: Database, kinds: readonly ClosedJobs[]) {
  const examples = kinds.map(({ ids }) => alone(ids[0]!));
  const advice = await adviseOnGroups(database, null, examples);
  return kinds.flatMap(({ kind, ids }, at) => {
    const title = `${numberOfJobs(ids.length)} ${were(ids.length)} ${closings[kind]}`;
    const outlook = advice[at]?.outlook;
    const facts = { title, cause: 'closed', jobs: ids.length, job_id: ids[0]!, orderedIds: ids };
    return outlook ? { ...problem(kind, { ...facts, needsStep: outlook === 'open_step' }, advice[at]), outlook } : [];
  });
}

/** What Sluice can decide comes first. A refused item may never succeed, nor a cancelled one be wanted, so these must hide no step. */
function effortOf({ step, requests }: Advice): number {
  if (step.is === 'judge' || requests.some(({ when }) => when === null)) return 0;
  if (step.is !== 'search' && asksIfWanted(requests.at(-1))) return 3;
  const hasFailedAgain = requests.some(({ when }) => when === 'record_absent_and_cause_fixed');
  const mayNeverEnd = step.is === 'correct' || step.is === 'look_only' || hasFailedAgain || requests.length === 0;
  return mayNeverEnd ? 2 : 1;
}
