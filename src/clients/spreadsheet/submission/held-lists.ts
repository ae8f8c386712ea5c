/**
 * Checks the row numbers that a user gives to `--held-done` and `--retry-held`. After a look at the API, the user says
 * `--held-done 5` (the call took effect) or `--retry-held 6` (send it again).
 *
 * A user who types ids instead of row numbers shifts every decision to another row, and could repeat a POST. So if any
 * entry names no row that is or was held, the run ignores both lists, and shows the numbers of the held rows.
 */

import { quoted } from '../../../system/errors.ts';
import { isServerFailure } from '../../../system/job-values.ts';
import type { Attempt, Job } from '../../library/generated/api-types.ts';
import type { Calls } from '../calls/calls.ts';
import { unlessGone } from '../expected-errors.ts';
import type { Objection } from '../objections/objection.ts';
import type { StoredCall } from './call-list.ts';
import type { KnownCalls } from './known-calls.ts';
import { addRow, noRows, rowWords } from './plan-summary.ts';
import type { PlannedSubmission } from './submission.ts';

export type ListEntry = number | { readonly first: number; readonly last: number };
/** true: all rows that the option applies to. */
export type RowChoice = boolean | readonly ListEntry[];

export interface HeldChoices {
  readonly heldDone?: RowChoice | undefined;
  readonly retryHeld?: RowChoice | undefined;
}

/** Finding out whether a row was held in the past costs one request for each job. This bounds them for a long range. */
const maxJobsRead = 500;
const maxEntriesNamed = 5;

export function numbersIn(...choices: ReadonlyArray<RowChoice | undefined>): Set<number> {
  const numbers = new Set<number>();
  for (const entry of choices.flatMap(entriesOf)) {
    const { first, last } = typeof entry === 'number' ? { first: entry, last: entry } : entry;
    for (let number = first; number <= last; number++) numbers.add(number);
  }
  return numbers;
}

/**
 * Returns one objection if any entry is wrong.
 * @param known must have the `history` of the listed rows, that is, all their earlier calls
 */
export async function heldListObjections(
  submission: PlannedSubmission,
  known: KnownCalls,
  { heldDone, retryHeld }: HeldChoices,
): Promise<Objection[]> {
  const { calls } = submission;
  const listed = numbersIn(heldDone, retryHeld);
  if (listed.size === 0) return [];
  const { count, first } = known.rows;
  const isHeld = (index: number) => calls.shownState?.(index) === 'held' || isInDoubt(known.callOf(first[index]!));
  const [indexes, held] = [new Map<number, number>(), noRows()];
  for (let index = 0; index < count; index++) {
    if (listed.has(calls.numberOf(index))) indexes.set(calls.numberOf(index), index);
    if (isHeld(index)) addRow(held, calls.numberOf(index));
  }
  const wrong: string[] = [];
  for (const [flag, choice] of [
    ['--held-done', heldDone],
    ['--retry-held', retryHeld],
  ] as const) {
    for (const entry of entriesOf(choice)) {
      if (wrong.length === maxEntriesNamed) break;
      const rows = [...numbersIn([entry])].flatMap((number) => indexes.get(number) ?? []);
      const history = () => rows.flatMap((index) => known.history.get(first[index]!) ?? []);
      if (rows.some(isHeld) || (await wasAnyHeld(submission, history()))) continue;
      wrong.push(`${flag} ${typeof entry === 'number' ? entry : `${entry.first}-${entry.last}`}`);
    }
  }
  if (wrong.length === 0) return [];
  const { unit } = calls;
  const cause = `${wrong.join(' and ')} ${wrong.length === 1 ? 'names' : 'name'} no held ${unit}, so the lists of held ${unit}s are ignored`;
  const now = held.count === 0 ? `No ${unit} is held` : `Held: ${rowWords(unit, held)}`;
  const remedy = [`List the numbers of ${unit}s, not their ids`, now, ...keyWords(calls, held.rows)].join('. ');
  return [{ rows: [], count: 0, cause, remedy }];
}

/** `Their keys are "4" in row 5, "5" in row 6`. Empty without a key column. @param numbers in the order of the file */
export function keyWords(
  { shortKeyOf, numberOf, total, unit }: Pick<Calls, 'shortKeyOf' | 'numberOf' | 'total' | 'unit'>,
  numbers: readonly number[],
): string[] {
  if (shortKeyOf === undefined || numbers.length === 0) return [];
  const words: string[] = [];
  for (let index = 0; index < total && words.length < numbers.length; index++) {
    const number = numberOf(index);
    if (number === numbers[words.length]) words.push(`${quoted(shortKeyOf(index))} in ${unit} ${number}`);
  }
  return [`${numbers.length === 1 ? 'Its key is' : 'Their keys are'} ${words.join(', ')}`];
}

function entriesOf(choice: RowChoice | undefined): readonly ListEntry[] {
  return typeof choice === 'object' ? choice : [];
}

function isInDoubt(call: StoredCall | undefined): boolean {
  return call?.state === 'held' || call?.isOutcomeUnknown === true;
}

async function wasAnyHeld({ client, signal }: PlannedSubmission, calls: StoredCall[]): Promise<boolean> {
  if (calls.some(isInDoubt)) return true;
  for (const { name } of calls.sort((a, b) => b.attempts - a.attempts).slice(0, maxJobsRead)) {
    const job = await client!.getJob(name!.jobId, { signal }).catch(unlessGone);
    if (job !== undefined && showsDoubt(job)) return true;
  }
  return false;
}

/**
 * Whether the job may have been held once: a person (`receipt`) or a lookup at the API (`reconciled`) has settled it,
 * or one of its attempts has left open what the API did.
 */
function showsDoubt({ evidence, attempts }: Job): boolean {
  return evidence === 'receipt' || evidence === 'reconciled' || attempts.some(leftDoubt);
}

function leftDoubt({ outcome, status }: Attempt, at: number, all: readonly Attempt[]): boolean {
  if (status === null) return outcome !== 'not_sent';
  // A 408, or a 5xx other than 503, leaves the effect open. A later attempt can also reveal a hold: only a person repeats a call
  // that got a 2xx, and a response that matched one of the user's rules may have been held by that rule.
  const isRepeated = at < all.length - 1 && outcome !== 'throttled';
  return (isServerFailure(status) && status !== 503) || (isRepeated && (status < 300 || all[at]!.rule !== null));
}
