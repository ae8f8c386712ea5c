/**
 * Compares a table with its earlier calls, before `sluice submit` uploads it. Suppose that three nightly files set a
 * price to 10, 8 and 10. A row's idempotency key comes from its request, so the third write would be dropped as a
 * duplicate of the first, and the API would keep 8. For PUT, PATCH and DELETE, `planSubmission` therefore gives such a
 * row a new key. POSTs keep their keys, but can raise an objection.
 *
 * Unlike `sluice run`, `submit` replaces no call, because it cannot tell an outdated write from one that adds. The
 * ordering key of the record, or a FIFO queue, keeps the retry of the 10 from landing after the 8.
 */

import { notSentWords } from '../../../system/text-file/not-sent.ts';
import { type Sentence, sentence } from '../../../system/text-file/sentence.ts';
import { keyedItems } from '../../in-process/items.ts';
import type { Lines } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { digestOfAll } from '../calls/digest.ts';
import { pathPattern } from '../calls/path-pattern.ts';
import { unlessForbidden } from '../expected-errors.ts';
import { type Objection, ObjectionRows, withoutKnownStrays } from '../objections/objection.ts';
import { hadNoEffect, type StoredCall } from '../submission/call-list.ts';
import type { PlanOptions } from '../submission/compare-rows.ts';
import { withKey } from '../submission/item-keys.ts';
import { gatherCalls } from '../submission/known-calls.ts';
import { planSubmission } from '../submission/plan-submission.ts';
import { accountFilter } from '../submission/read-calls.ts';
import { hasRows, type OwnKeys, type Submission, submissionKey } from '../submission/submission.ts';
import type { ItemPipe } from './item-pipe.ts';
import { replayPlan } from './replay-plan.ts';

export interface SubmitPlan {
  readonly lines: Lines;
  /** The same lines have the same key, so that the command can continue its batch. undefined: a new batch. */
  readonly idempotencyKey: string | undefined;
  /** Without the objections to the file itself. */
  readonly objections: readonly Objection[];
  readonly behindNotes?: readonly Sentence[];
  /** false for a row that was submitted before. undefined: the rows were not compared. */
  readonly sends?: (index: number) => boolean;
}

type Options = Pick<PlanOptions, 'path' | 'name' | 'undone' | 'mergeEqual' | 'sameUrl' | 'key' | 'columns'> & {
  readonly method?: string | undefined;
  readonly keyColumn?: string | undefined;
};

const unreadable: Objection = {
  rows: [],
  count: 0,
  cause:
    'The API key may not read the earlier calls, so a row whose value returns, as in 10, 8 and 10, would not be sent',
  remedy: 'Use a key that also has the scope read',
};

/** Stores nothing. */
export async function planSubmit(submission: Submission, options: Options): Promise<SubmitPlan> {
  const { calls, defaults } = submission;
  const { method = 'POST' } = options;
  const plain = unplanned(calls, defaults);
  if (!hasRows(calls) || method === 'GET') return plain;
  const own: OwnKeys = { items: () => keyedItems(calls.items(), defaults), changed: 'none' };
  if (method !== 'POST') {
    const plan = await planWrites(submission, own, options).catch(unlessForbidden);
    return plan ?? { ...plain, objections: [unreadable] };
  }
  // An API key without the scope `read` cannot look up the earlier POSTs, and gets no warning.
  return (await planPosts(submission, own, options).catch(unlessForbidden)) ?? plain;
}

/**
 * Objects to POSTs that equal an earlier call, and so would be dropped as duplicates. It also objects to POSTs that a
 * spreadsheet has only saved in another form. If the user goes on, each of these is a duplicate of its earlier call.
 */
async function planPosts(submission: Submission, own: OwnKeys, options: Options): Promise<SubmitPlan> {
  const { calls, defaults } = submission;
  const plain = unplanned(calls, defaults);
  const seeksEqual = !options.mergeEqual && options.keyColumn === undefined;
  // The user has confirmed the rows of this file when it got its batch.
  if (!seeksEqual && (await hasBatch(submission, plain))) return { ...plain, sends: () => false };
  if (!(await hasEarlierCalls(submission, options))) return plain;
  const { callOf, rows, equalPosts } = await gatherCalls(submission, own, options);
  const isReshaped = (call?: StoredCall) =>
    call?.match === 'reshaped' && !hadNoEffect(call) && options.columns !== 'new';
  const isDuplicate = (call: StoredCall) => isReshaped(call) || (call.hasOwnKey === true && !call.isKeyForgotten);
  const objections = seeksEqual ? equalPosts.objections(calls, callOf, isDuplicate, 'use "sluice run --again"') : [];
  const reshaped = new ObjectionRows();
  for (const [index, first] of rows.first.entries()) if (isReshaped(callOf(first))) reshaped.add(calls.numberOf(index));
  const sends = (index: number) => !callOf(rows.first[index]!)?.hasOwnKey;
  if (reshaped.count === 0) return { ...plain, objections, sends };
  const cause = sentence`not sent, because ${notSentWords.reshaped.cause}`;
  const remedy = 'If these are the same rows, keep --columns same in the command. If they are new, add --columns new';
  if (options.columns === undefined) objections.push(...reshaped.objections({ cause, remedy, skipsRows: true }));
  async function* lines() {
    for await (const { index, text } of own.items()) {
      const call = callOf(rows.first[index]!);
      yield isReshaped(call) ? withKey(text, call!.name!.key, { duplicate_of: call!.name!.jobId }) : text;
    }
  }
  return { lines, idempotencyKey: submissionKey({ sha256: await digestOfAll(lines()) }, defaults), objections, sends };
}

async function hasBatch({ client, signal }: Submission, { idempotencyKey }: SubmitPlan): Promise<boolean> {
  return (await client.submitLines([], { idempotencyKey: idempotencyKey! }).findBatch({ signal })) !== undefined;
}

/** If no row has gone to the table's path, the comparison and its pass over the file can be skipped. */
async function hasEarlierCalls({ client, defaults, signal }: Submission, { path }: Options): Promise<boolean> {
  const filter = { ...accountFilter(defaults), path_prefix: pathPattern(path || '/').literals[0]! };
  return !(await client.listCalls(filter, { signal }).next()).done;
}

/** The lines as the file has them. */
export function unplanned(input: Calls | ItemPipe, defaults: Submission['defaults']): SubmitPlan {
  return { lines: input.lines, idempotencyKey: submissionKey(input, defaults), objections: [] };
}

async function planWrites(submission: Submission, own: OwnKeys, options: Options): Promise<SubmitPlan> {
  const { path, name, undone, sameUrl, key } = options;
  if (!(await hasEarlierCalls(submission, options))) return unplanned(submission.calls, submission.defaults);
  // The command has already shown the file's objections, and has kept back each DELETE whose query is empty
  // (`lostFilters`). The plan must not do either again.
  const { lostFilters: _withheld, ...calls } = { ...submission.calls, objections: [] };
  const plan = await planSubmission({ ...submission, calls }, own, {
    path,
    name,
    undone,
    sameUrl,
    key,
    isSubmit: true,
  });
  if (key !== undefined) return { ...plan, ...(await replayPlan(submission, own, plan, key)), idempotencyKey: key };
  // A key from the lines could replay a refusal whose cause has passed.
  if (plan.idempotencyKey !== undefined || plan.dependsOnStates) return plan;
  return { ...plan, idempotencyKey: submissionKey({ sha256: await digestOfAll(plan.lines()) }, submission.defaults) };
}

/** The objections to the file itself, with those that only `submit` has. */
export function objectionsToFile(calls: Calls, { sends }: SubmitPlan): Objection[] {
  const objections = sends ? withoutKnownStrays(calls.objections, sends) : calls.objections;
  const isPost = (calls.options?.method ?? 'POST') === 'POST';
  return [...(isPost ? objections.map(warnOfSecondPost) : objections), ...repeatedPosts(calls)];
}

/**
 * `--nulls` and `--merged-cells` change the body of a row, and so its key. `submit` cannot tell that such a row was
 * sent before, so the advice to add one of them gets a warning.
 */
function warnOfSecondPost(objection: Objection): Objection {
  if (objection.option?.name !== 'nulls' && objection.option?.name !== 'mergedCells') return objection;
  return {
    ...objection,
    remedy: sentence`${objection.remedy}. If these rows were submitted without that option, it POSTs them again`,
  };
}

/**
 * The file may be the output of a run, with a `state` for each row. `run` skips the POSTs that it shows as succeeded or
 * held, but `submit` ignores that column, so it warns of them.
 */
function repeatedPosts({ result, shownState, total, numberOf }: Calls): Objection[] {
  const rows = new ObjectionRows();
  for (let index = 0; result?.method === 'POST' && index < total; index++) {
    if (['succeeded', 'held'].includes(shownState?.(index) ?? '')) rows.add(numberOf(index));
  }
  return rows.objections({
    cause: 'shown as succeeded or held, but submit repeats a POST that was edited or that the service does not know',
    remedy: 'Use sluice run for a result, or delete these rows',
  });
}
