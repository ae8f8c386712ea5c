/**
 * Plans what a run submits for a file, and writes nothing to the service. Suppose that a table of 200 PATCHes ran
 * yesterday, and today 5 rows are edited and 3 are new. The plan still has one item for each row, so that the output
 * has an answer for each. The 192 unchanged rows keep their keys, so the service takes them as duplicates and makes no
 * call. The other 8 rows have keys that the service has not seen.
 *
 * compare-rows.ts decides what happens to each row. This file turns the decisions into the items, and into the steps
 * that follow the submission, such as a retry of the failed jobs. plan-remarks.ts has the notes and objections for the
 * user.
 */
import type { Sentence } from '../../../system/text-file/sentence.ts';
import type { Lines } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { withoutOrder } from '../calls/record-order.ts';
import type { Objection } from '../objections/objection.ts';
import type { StoredCall } from './call-list.ts';
import { noSteps, type Steps } from './carry-out.ts';
import { type Comparison, compareRows, type PlannedRow, type PlanOptions } from './compare-rows.ts';
import { type Decision, mayHaveActed } from './decide-row.ts';
import { keyIn, keyNotSent, withKey } from './item-keys.ts';
import { OldAnswers } from './old-answers.ts';
import { behindNotes, followerNotes } from './order-notes.ts';
import { notesOfPlan, objectionsToPlan } from './plan-remarks.ts';
import { countRow, emptySummary, isOnlyPolled, isSent, type PlanSummary } from './plan-summary.ts';
import { type OwnItem, type OwnKeys, type PlannedSubmission, submissionKey } from './submission.ts';

export interface Plan {
  readonly lines: Lines;
  /** undefined: a new batch. */
  readonly idempotencyKey: string | undefined;
  readonly summary: PlanSummary;
  /** Notes for the user, shown below the line with the counts. */
  readonly notes: readonly Sentence[];
  /** The reasons to stop and ask the user before sending, including those about the file itself. */
  readonly objections: readonly Objection[];
  /** This run continues an interrupted `--again`, but `--first` limits its calls, so some rows remain for later. */
  readonly leavesAgain?: boolean;
  /** The requests that follow the submission (carry-out.ts). */
  readonly steps: Steps;
  /** By row: how many calls its job had made before this run. */
  readonly attempts: ArrayLike<number>;
  /** By row: whether its job had succeeded. */
  readonly succeeded: ArrayLike<number>;
}

export interface FilePlan extends Plan {
  readonly lines: Calls['lines'];
  /** By row: the N of the suffix `~again-N`, which gives a row that is sent anew a new key. 0: no suffix. */
  readonly repeats: Uint32Array;
  /** Whether the same command would have other lines later, because a row replaces a call or is kept back. */
  readonly dependsOnStates: boolean;
  /** What a repeated upload must know about the jobs that its lines have made. */
  readonly known: Pick<Comparison['known'], 'unorderedJobs' | 'replacedKeys'>;
  /** The part of `notes` about rows that wait behind an earlier call. */
  readonly behindNotes: readonly Sentence[];
  /** Whether this run makes the call of the row. */
  sends(index: number): boolean;
  /** Whether it depends on `--replace` that the row takes the place of its earlier call. */
  isReplaceable(index: number): boolean;
  /** The line of one row. */
  lineOf(item: OwnItem): string;
  /** Only the rows that will be sent, for examples and for the expected time. */
  sending(): Calls;
}

/**
 * The entry.
 * @param own the file's items with their idempotency keys. `own.changed` is usually `none`: each has the key in its
 * text. `some`: a few have got another. `former`: all have the keys that an earlier release gave them.
 */
export async function planSubmission(
  submission: PlannedSubmission,
  own: OwnKeys,
  options: PlanOptions,
): Promise<FilePlan> {
  const { calls, defaults } = submission;
  const comparison = await compareRows(submission, own, options);
  const counts = countRows(comparison);
  const { summary, sent, byRow } = counts;
  // If no row needs a suffix or a reference to an earlier job, the items follow from the file alone. The batch then
  // gets an idempotency key from the file's hash, so that running the same file again continues the same batch.
  const isPlain = counts.hasPlainKeys && own.changed !== 'some' && !options.again && !options.unfinishedAgain;
  const sha256 = own.changed === 'former' ? calls.formerSha256! : calls.sha256;
  const behind = [...followerNotes(comparison), ...behindNotes(comparison)];
  async function* lines(isWanted = (_index: number) => true) {
    for await (const item of own.items()) if (isWanted(item.index)) yield lineOf(item, comparison.rowAt(item.index));
  }
  return {
    ...byRow,
    lines: isPlain && own.changed === 'none' ? calls.lines : () => lines(),
    idempotencyKey: isPlain ? (options.key ?? submissionKey({ sha256 }, defaults)) : undefined,
    summary,
    notes: [...(await notesOfPlan(comparison, counts)), ...behind],
    objections: await objectionsToPlan(comparison, counts),
    leavesAgain: options.unfinishedAgain !== undefined && summary.notSent.later !== undefined,
    steps: counts.steps,
    dependsOnStates: counts.dependsOnStates,
    known: comparison.known,
    behindNotes: behind,
    sends: (index) => sent[index] === 1,
    isReplaceable: (index) => comparison.rowAt(index).isReplaceable(),
    lineOf: (item) => lineOf(item, comparison.rowAt(item.index)),
    sending() {
      const indexes = Uint32Array.from(sent.keys()).filter((index) => sent[index] === 1);
      const items = () => lines((index) => sent[index] === 1);
      const numberOf = (at: number) => calls.numberOf(indexes[at]!);
      return { ...calls, total: indexes.length, distinct: summary.calls, items, lines: items, numberOf };
    },
  };
}

/** Goes through the decisions once, and collects all that the plan needs from them. */
function countRows({ submission, options, known, listedToRetry, rowAt }: Comparison) {
  const [{ calls }, { count, first }] = [submission, known.rows];
  const oldAnswers = new OldAnswers(submission, known);
  const [summary, steps] = [emptySummary(calls.unit), noSteps()];
  const [attempts, succeeded, repeats] = [new Uint32Array(count), new Uint8Array(count), new Uint32Array(count)];
  const sent = new Uint8Array(count);
  let [hasKnownRows, hasPlainKeys, dependsOnStates, conflicts] = [false, true, false, 0];
  if (options.retryHeld === true) steps.retried.add('held');
  for (let index = 0; index < count; index++) {
    const { call, decision, repeat } = rowAt(index);
    const isFirst = first[index] === index;
    countRow(summary, { number: calls.numberOf(index), isFirst, call, decision });
    if (isFirst && call !== undefined) addSteps(steps, index, call, decision);
    if (decision.action === 'retry' && call?.state === 'failed' && listedToRetry.has(calls.numberOf(index)))
      steps.listedJobs.push(call.name!.jobId!);
    repeats[index] = repeat;
    sent[index] = Number(isSent(decision) && !isOnlyPolled(decision));
    // The decision has a `call` if the row reuses its earlier job: for its answer, or to continue or retry it.
    const keepsJob = 'call' in decision;
    const hasOrder = call?.hasOrderingKey === true || !known.rows.orders[index];
    // A row's key is *plain* if the row can be submitted just as the file has it.
    hasPlainKeys &&= repeat === 0 && (keepsJob ? isNamedByKey(call!) && hasOrder : decision.action === 'send');
    dependsOnStates ||= !keepsJob && decision.action !== 'send' && !calls.lostFilters?.has(index);
    if (!keepsJob) continue;
    hasKnownRows = true;
    attempts[index] = call!.attempts;
    succeeded[index] = Number(call!.state === 'succeeded');
    if (succeeded[index]) {
      oldAnswers.add(index, call!);
      options.onEarlierAnswer?.(calls.numberOf(index), call!.startedMs);
    }
    if (call!.hasOtherHeaders && isNamedByKey(call!)) conflicts += 1;
  }
  const byRow = { attempts, succeeded, repeats };
  return { summary, steps, sent, byRow, oldAnswers, hasKnownRows, hasPlainKeys, dependsOnStates, conflicts };
}

/** Whether the row's own idempotency key will still lead the service to this earlier call. */
function isNamedByKey({ hasOwnKey = false, isKeyExpiring, isKeyForgotten }: StoredCall): boolean {
  return hasOwnKey && !isKeyExpiring && !isKeyForgotten;
}

/**
 * Notes what must follow the submission for this row. A failed job is retried. If the earlier call may have taken
 * effect, the service holds the job until a person decides, so that job must be released.
 */
function addSteps(steps: Steps, index: number, call: StoredCall, { action, recordsDone }: Decision): void {
  if (recordsDone) steps.doneKeys.push(call.name!.key);
  if (action === 'retry' && call.state === 'failed') {
    for (const state of ['failed', 'expired', 'cancelled'] as const) steps.retried.add(state);
  } else if (action === 'retry' || (action === 'replace' && mayHaveActed(call))) steps.released.add(index);
}

/**
 * The JSON text of a row's item. Usually that is `text`, unchanged. In the exceptions, the item gets another
 * idempotency key, or names an earlier job: with `replaces` if it corrects that job, or with `duplicate_of` if it
 * reuses it.
 */
function lineOf(item: OwnItem, { call, decision, repeat }: PlannedRow): string {
  const { key, hasOtherKey, replaces: given } = item;
  // A known job gets no ordering key afterwards, and the service would warn that it has ignored one.
  const text = 'call' in decision && !call!.hasOrderingKey ? withoutOrder(item.text) : item.text;
  if (key === null) return text;
  // The key of the row's earlier job, if an item can still replace that job.
  const replaceable = call?.isKeyForgotten || call?.isDeleted || call?.isTaken ? undefined : call?.name?.key;
  if (decision.action === 'report' || decision.action === 'keep') {
    // The row must not be sent, but the batch needs one item for each row. So it gets an item that is invalid on
    // purpose: the service rejects an item that replaces itself. Its key ends in the reason (not-sent.ts).
    const own = keyNotSent(decision.why, key);
    return withKey(text, own, { replaces: own });
  }
  if (decision.action === 'replace' && replaceable) return withKey(text, keyIn(repeat, key), { replaces: replaceable });
  // The row reuses an earlier job that its own key would not find, so the item names that job.
  if ('call' in decision && !isNamedByKey(call!)) {
    return withKey(text, call!.name!.key, { duplicate_of: call!.name!.jobId });
  }
  // The row is sent anew, so its key gets the suffix `~again-N`. A `replaces` from the user's file (`given`) is left
  // out, because the first call has carried it out.
  if (repeat > 0) return withKey(text, keyIn(repeat, key));
  return hasOtherKey ? withKey(text, key, { replaces: given }) : text;
}
