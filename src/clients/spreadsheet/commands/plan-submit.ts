/**
 * Compares a table with its earlier calls, before `sluice submit` uploads it. Suppose that three nightly files set a
 * price to 10, 8 and 10. A row's idempotency key comes from its request, so the third write would be dropped as a
 * duplicate of the first, and the API would keep 8. An edited POST would get a new key, and create a second record.
 * So `submit` plans its rows as `sluice run` does. It takes no verdicts and retries nothing.
 */

import type { Sentence } from '../../../system/text-file/sentence.ts';
import { keyedItems } from '../../in-process/items.ts';
import type { Lines } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { digestOfAll } from '../calls/digest.ts';
import { pathPattern } from '../calls/path-pattern.ts';
import { unlessForbidden } from '../expected-errors.ts';
import { type Objection, ObjectionRows } from '../objections/objection.ts';
import type { PlanOptions } from '../submission/compare-rows.ts';
import { planSubmission } from '../submission/plan-submission.ts';
import { accountFilter } from '../submission/read-calls.ts';
import {
  comparedMethod,
  hasRows,
  type OwnKeys,
  type PlannedSubmission,
  type Submission,
  submissionKey,
} from '../submission/submission.ts';
import type { ItemPipe } from './item-pipe.ts';
import type { RowFlags } from './open-calls.ts';
import { replayPlan } from './replay-plan.ts';

export interface SubmitPlan {
  readonly lines: Lines;
  /** The same lines have the same key, so that the command can continue its batch. undefined: a new batch. */
  readonly idempotencyKey: string | undefined;
  readonly objections: readonly Objection[];
  /** About the rows that wait behind an earlier call. */
  readonly notes?: readonly Sentence[];
}

type Options = Pick<PlanOptions, 'path' | 'name' | 'sameUrl' | 'key'> &
  RowFlags & { readonly method?: string | undefined };

const unreadable: Objection = {
  rows: [],
  count: 0,
  cause:
    'The API key may not read the earlier calls, so an edited POST would be sent again, and an update whose value returns, as in 10, 8 and 10, would not be sent',
  remedy: 'Use a key that also has the scope read',
};

/** Stores nothing. Without a client, the rows are compared with no earlier call. */
export async function planSubmit(submission: PlannedSubmission, options: Options): Promise<SubmitPlan> {
  const { client, calls, defaults } = submission;
  const { method = 'POST', updates } = options;
  const mayCompare = client !== undefined && hasRows(calls) && method !== 'GET';
  // undefined: the API key may not read them.
  const hasCalls = mayCompare && (await hasEarlierCalls({ ...submission, client }, options).catch(unlessForbidden));
  const plan =
    hasCalls || calls.lostFilters
      ? await planWrites({ ...submission, client: hasCalls ? client : undefined }, options)
      : { ...unplanned(calls, defaults), objections: calls.objections };
  // If a POST's id is its whole request, the service alone recognises it.
  const isOwnId = comparedMethod(method, updates) === 'POST' && calls.keyCells === undefined;
  const ofKey = hasCalls === undefined && !isOwnId ? [unreadable] : [];
  return { ...plan, objections: [...plan.objections, ...repeatedPosts(calls), ...ofKey] };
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

async function planWrites(submission: PlannedSubmission, options: Options): Promise<SubmitPlan> {
  // The states that an output shows are only for `run`.
  const { shownState: _shown, result, ...calls } = submission.calls;
  const { client, defaults } = submission;
  const { key } = options;
  const own: OwnKeys = { items: () => keyedItems(calls.items(), defaults), changed: 'none' };
  const given = { ...options, name: result ? undefined : options.name, dryRun: false, isSubmit: true };
  const planned = await planSubmission({ ...submission, calls }, own, given);
  const plan = { ...planned, notes: planned.behindNotes };
  if (key !== undefined) {
    return {
      ...plan,
      ...(client && (await replayPlan({ ...submission, client }, own, plan, key))),
      idempotencyKey: key,
    };
  }
  // A key from the lines could replay a refusal whose cause has passed.
  if (plan.idempotencyKey !== undefined || plan.dependsOnStates) return plan;
  return { ...plan, idempotencyKey: submissionKey({ sha256: await digestOfAll(plan.lines()) }, defaults) };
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
    cause: 'shown as succeeded or held, but submit repeats a POST that the service does not know',
    remedy: 'Use sluice run for a result, or delete these rows',
  });
}
