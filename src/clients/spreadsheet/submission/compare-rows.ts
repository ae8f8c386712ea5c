/**
 * Decides which rows of a file need a call, as the first step of plan-submission.ts. A user can run the same file
 * again, and rows that were already sent must not be sent twice. So this reads the rows' earlier calls, and
 * gives `decideRow` the facts of each row together with the user's options. For example, the POST of row 7 failed
 * yesterday. With `--retry`, its decision is `retry`. Without it, the decision is `answer`: the row keeps that failure,
 * and makes no call.
 */
import type { NotSent } from '../../../system/text-file/not-sent.ts';
import type { Calls } from '../calls/calls.ts';
import type { StoredCall } from './call-list.ts';
import type { Decision } from './decide-row.ts';
import { type HeldChoices, heldListObjections, numbersIn } from './held-lists.ts';
import { type GatherOptions, gatherCalls, type KnownCalls } from './known-calls.ts';
import { isSent } from './plan-summary.ts';
import { decideWithGuards, type GuardedRow, type GuardOptions, whyOwnCallStays } from './row-guards.ts';
import { hasRows, type OwnKeys, type PlannedSubmission } from './submission.ts';
import { findUndoneRows } from './undone-rows.ts';

export interface PlanOptions extends GatherOptions, HeldChoices {
  readonly again?: boolean | undefined;
  readonly undone?: GuardOptions['undone'];
  readonly retry?: boolean | undefined;
  readonly replace?: boolean | undefined;
  readonly spelling?: GuardOptions['spelling'];
  /** Whether the notes name the cells that changed. */
  readonly dryRun?: boolean | undefined;
  /** The most calls that the run sends. */
  readonly first?: number | undefined;
  /**
   * Set if this plan continues an interrupted run with `--again`. By row: the number that the run gave its new key,
   * such as 1 for `~again-1`.
   */
  readonly unfinishedAgain?: Uint32Array | undefined;
  /** Is called for each row that gets the answer of an earlier success, instead of a call. */
  readonly onEarlierAnswer?: ((number: number, startedMs: number) => void) | undefined;
  /**
   * The rows that the existing output file (`--out`) shows as succeeded, each with its idempotency key. They are read
   * only if a POST is new. `isInTable`: the input still has that row, perhaps with another request.
   */
  readonly shownAtOut?: (() => AsyncIterable<{ number: number; key: string; isInTable: boolean }>) | undefined;
}

export interface PlannedRow {
  readonly call: StoredCall | undefined;
  readonly decision: Decision;
  /** Whether it depends on `--replace` that the row takes the place of its call. */
  readonly isReplaceable: () => boolean;
  /**
   * A row that is sent anew needs a new idempotency key, which gets a suffix such as `~again-2`. This is that number.
   * 0: the key has no suffix.
   */
  readonly repeat: number;
}

export type Comparison = Awaited<ReturnType<typeof compareRows>>;

/**
 * In the result, `rowAt` has the decision of each row. `wantedAt` has the decision that it would get without the limit
 * of `--first`.
 * @param own the file's items with their idempotency keys
 */
export async function compareRows(submission: PlannedSubmission, own: OwnKeys, given: PlanOptions) {
  const { client, calls } = submission;
  // The user decides about a held row with `--held-done` or `--retry-held`.
  const historyOf = numbersIn(given.heldDone, given.retryHeld);
  const known = await gatherCalls(submission, own, { ...given, historyOf });
  const listObjections = await heldListObjections(submission, known, given);
  // If `--held-done` or `--retry-held` names a row that was never held, the numbers may be meant for another file. Both
  // options are then ignored.
  const options = listObjections.length > 0 ? { ...given, heldDone: false, retryHeld: false } : given;
  // Find the successes that a later call has probably undone, such as a POST whose record was deleted since.
  const seeksUndone = client !== undefined && hasRows(calls) && !options.again && options.undone !== 'keep';
  const undone = seeksUndone
    ? await findUndoneRows({ ...submission, client }, own, known, options.path ?? '/')
    : new Set<number>();
  const wantedAt = unlessBlocked(decider(calls, known, undone, options), known, options);
  const rowAt = options.first === undefined ? wantedAt : limited(wantedAt, known, options.first);
  const listedToRetry = numbersIn(options.retryHeld);
  return { submission, own, options: given, known, listObjections, listedToRetry, undone, wantedAt, rowAt };
}

/**
 * Returns the function that decides a row. Equal rows make one call: if the rows at 3 and 8 are equal, `firstEqual[8]`
 * is 3, and both get the decision of 3. So an option that lists one of them applies to both.
 */
function decider(
  calls: Calls,
  known: KnownCalls,
  undone: ReadonlySet<number>,
  options: PlanOptions,
): (index: number) => PlannedRow {
  const { count, first: firstEqual, comparedAs: method } = known.rows;
  const { sameUrl, retryHeld, heldDone, unfinishedAgain } = options;
  // The input can be the output of an earlier run, with a `state` column. `shown` has that state as an index into
  // `shownStates`. Among equal rows, the highest index wins.
  const shown = new Uint8Array(count);
  const shownStates: ReadonlyArray<GuardedRow['shown']> = [undefined, 'held', 'succeeded'];
  const listed = new Map<number, GuardOptions['held']>();
  const [toRetry, done] = [numbersIn(retryHeld), numbersIn(heldDone)];
  for (let index = 0; index < count; index++) {
    const state = calls.shownState?.(index);
    const rank = state === 'succeeded' ? 2 : Number(state === 'held' || state === 'running');
    shown[firstEqual[index]!] = Math.max(shown[firstEqual[index]!]!, rank);
    if (done.has(calls.numberOf(index))) listed.set(firstEqual[index]!, 'done');
    else if (toRetry.has(calls.numberOf(index))) listed.set(firstEqual[index]!, 'retry');
  }
  // Without a list of rows, the option is `true`, and applies to all held rows.
  const held = heldDone === true ? 'done' : retryHeld === true ? 'retry' : undefined;
  const usual: GuardOptions = { ...options, isFifo: calls.isFifo, held };
  return (row) => {
    const index = firstEqual[row]!;
    const [call, lastRepeat] = [known.callOf(index), known.lastRepeat[index]!];
    // An interrupted `--again` continues only with the rows whose new key the service has not seen yet.
    const again = unfinishedAgain ? (unfinishedAgain[index] ?? 0) > lastRepeat : options.again;
    const facts: GuardedRow = {
      method,
      call,
      shown: shownStates[shown[index]!],
      mayBeEdited: known.hasStrayPosts,
      keepsFailure: !sameUrl && (method === 'POST' || (!known.rows.hasKeyColumn && known.rows.sharesUrl[index] === 1)),
      isUndone: undone.has(index),
      ...known.overwrites.openCallsOf(index, call),
      isRespelled: known.respelled.has(index),
      isUnfiltered: calls.lostFilters?.has(index) === true,
    };
    const choices = unfinishedAgain || listed.has(index) ? { ...usual, again, held: listed.get(index) ?? held } : usual;
    const decision = decideWithGuards(facts, choices);
    const isReplaceable = () =>
      [true, false].every(
        (replace) => (decideWithGuards(facts, { ...choices, replace }).action === 'replace') === replace,
      );
    const isNew = decision.action === 'send' || decision.action === 'replace';
    return { call, decision, isReplaceable, repeat: isNew ? lastRepeat + 1 : call?.hasOwnKey ? call.repeat : 0 };
  };
}

/** The `orderOf` the unfinished calls that these decisions neither continue nor end. Empty at a service. */
function ordersLeftOpen(rowAt: (index: number) => PlannedRow, { rows, openOrders }: KnownCalls): Set<number> {
  const left = new Map(openOrders);
  for (let index = 0; index < rows.count && left.size > 0; index++) {
    const { call, decision } = rowAt(index);
    const isTakenOver = 'call' in decision || decision.action === 'replace' || decision.recordsDone;
    if (isTakenOver && call?.name) left.delete(call.name.jobId);
  }
  return new Set(left.values());
}

/**
 * A run without a service sends only its own calls. So a row would wait for ever behind another file's unfinished call
 * with its ordering key, unless this run ends that call.
 */
function unlessBlocked(
  rowAt: (index: number) => PlannedRow,
  known: KnownCalls,
  { replace }: PlanOptions,
): typeof rowAt {
  const blocked = ordersLeftOpen(rowAt, known);
  if (blocked.size === 0) return rowAt;
  return (index) => {
    const row = rowAt(index);
    // A job keeps its ordering key, whatever this command states.
    const ofJob = 'call' in row.decision && row.call!.name ? known.openOrders.get(row.call!.name.jobId) : undefined;
    if (!isSent(row.decision) || !blocked.has(ofJob ?? known.rows.orders[index]!)) return row;
    const isOwn = row.decision.action === 'send' && row.call?.state === 'waiting';
    return reported(row, isOwn ? whyOwnCallStays(row.call!, { replace }) : 'behind');
  };
}

/** Leaves the rows that need more than the first `maxCalls` calls to a later run. */
function limited(rowAt: (index: number) => PlannedRow, known: KnownCalls, maxCalls: number): typeof rowAt {
  const { first: firstEqual, orders } = known.rows;
  let end = 0;
  for (let calls = 0; end < firstEqual.length && calls < maxCalls; end++) {
    if (firstEqual[end] === end && isSent(rowAt(end).decision)) calls += 1;
  }
  const limitedAt = (index: number) => {
    const row = rowAt(index);
    return firstEqual[index]! < end || !isSent(row.decision) ? row : reported(row, 'later');
  };
  // A new call would wait behind the unfinished calls of the rows that are left out.
  const blocked = ordersLeftOpen(limitedAt, known);
  return (index) => {
    const row = limitedAt(index);
    return row.decision.action === 'send' && blocked.has(orders[index]!) ? reported(row, 'behind') : row;
  };
}

function reported(row: PlannedRow, why: NotSent): PlannedRow {
  return { ...row, repeat: 0, decision: { kind: row.decision.kind, action: 'report', why } };
}
