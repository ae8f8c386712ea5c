/**
 * Before a table is sent, its rows are compared with the known calls of earlier runs. The result is a plan of what to
 * send and what to skip (plan-submission.ts). This file collects what the user must hear about that plan:
 * - `notesOfPlan` only informs, as in "rows 2, 3 are sent again".
 * - `objectionsToPlan` asks the user before the command goes on. For example, a row shows `succeeded` and would be
 *   skipped, but it is the only row without a known call, so it may be a new row that began as a copy of another.
 */

import { excerpt } from '../../../system/text-file/file-error.ts';
import { addOption, option, type Sentence, sentence, terminalOption } from '../../../system/text-file/sentence.ts';
import { unlessGone } from '../expected-errors.ts';
import { lostFilterObjections } from '../objections/lost-filters.ts';
import { type Objection, ObjectionRows, objectionSentence } from '../objections/objection.ts';
import { membersByPath } from './body-members.ts';
import type { Comparison, PlanOptions } from './compare-rows.ts';
import { keyWords } from './held-lists.ts';
import { rowKeyOf } from './item-keys.ts';
import type { KnownCalls } from './known-calls.ts';
import type { OldAnswers } from './old-answers.ts';
import { holdsUnsentRows, isSent, type PlanSummary, planNotes, rowWords } from './plan-summary.ts';
import type { OwnKeys, PlannedSubmission } from './submission.ts';
import { undoneObjections } from './undone-rows.ts';

export const unknownAtOutCause =
  'the result at --out shows a POST as succeeded, but its call is not known here, so this run can repeat it and overwrites its answer';

interface Counts {
  readonly summary: PlanSummary;
  /** By row: 1 if this run makes its call. */
  readonly sent: Uint8Array;
  readonly oldAnswers: OldAnswers;
  /** Whether any row keeps the job of an earlier run. */
  readonly hasKnownRows: boolean;
  /** The number of rows whose call was made with another `--header`. */
  readonly conflicts: number;
}

const maxCells = 5;

export async function notesOfPlan(comparison: Comparison, { summary, oldAnswers, conflicts }: Counts) {
  const { submission, own, options, known } = comparison;
  // The user must check the call of a held row, so name its key.
  const heldKeys = holdsUnsentRows(summary) ? keyWords(submission.calls, summary.held.rows) : [];
  return [
    ...otherNotes(options, conflicts),
    ...(await oldAnswers.notes(options.name)),
    ...earlierValues(comparison),
    ...planNotes(summary),
    ...heldKeys.map((keys) => `Held: ${rowWords(summary.unit, summary.held)}. ${keys}.`),
    ...(options.dryRun ? await changedCells(submission, own, known, summary.kinds.changed.rows) : []),
  ];
}

export async function objectionsToPlan(comparison: Comparison, { summary, sent, oldAnswers, hasKnownRows }: Counts) {
  const { submission, options, known, listObjections, undone, rowAt } = comparison;
  const [{ calls }, { first, method }] = [submission, known.rows];
  // The action `answer` skips a row, because an earlier call already has its result.
  const isAnswered = (index: number) => rowAt(index).decision.action === 'answer';
  return [
    // Objections to the file's content, narrowed to the rows that are sent. The others each have their own module.
    ...calls.objections.flatMap((objection) => objection.among?.((index) => sent[index] === 1) ?? objection),
    ...listObjections,
    ...undoneObjections(calls, method, (index) => undone.has(first[index]!) && isAnswered(index)),
    ...lostFilterObjections(summary.notSent.unfiltered),
    ...(options.sameUrl ? [] : oldAnswers.objections()),
    ...known.respelled.objections(calls, (index) => rowAt(index).decision),
    ...(summary.kinds.new.count > 0 && !options.again ? await unknownAtOut(comparison) : []),
    ...shownWithoutCall(comparison, hasKnownRows),
  ];
}

function otherNotes({ unfinishedAgain }: PlanOptions, conflicts: number): Sentence[] {
  const notes = [
    unfinishedAgain !== undefined &&
      sentence`An earlier run with ${terminalOption('--again')} did not finish. This run continues it.`,
    conflicts > 0 &&
      sentence`Calls that were made with another ${option('--header')} count as conflicts: ${conflicts}.`,
    conflicts > 0 &&
      sentence`The earlier ${option('--header')} shows their answers. ${terminalOption('--retry')} sends the failed ones with this one.`,
  ];
  return notes.filter((note) => note !== false);
}

/**
 * A row was POSTed, and the user has since changed how empty cells are sent, for example with `--empty`. The row is not
 * sent again, because that would create a second record. This note says that the API still has the old values.
 */
function earlierValues({ submission, known, rowAt }: Comparison): Sentence[] {
  const rows = new ObjectionRows();
  for (const index of Uint32Array.from(known.readOtherwise).sort()) {
    const { call, decision } = rowAt(index);
    if (!call?.hasOwnKey && !isSent(decision)) rows.add(submission.calls.numberOf(index));
  }
  const cause = sentence`sent with another ${option('--empty')}, ${option('--nulls')} or ${option('--merged-cells')}, so the API still has the earlier values`;
  return rows.objections({ cause, remedy: 'Correct these records with a PUT or PATCH' }).map(objectionSentence);
}

/**
 * Objects to rows that are skipped only because their `state` cell says so, if that cell is doubtful. There are two
 * cases:
 * - Other rows have known calls, so this row may be a copy.
 * - A run to another path or host may have written the cell (`dispute`).
 */
function shownWithoutCall({ submission, rowAt }: Comparison, hasKnownRows: boolean): Objection[] {
  const { result, total, numberOf } = submission.calls;
  if (result === undefined || !(result.dispute || hasKnownRows)) return [];
  const isOurs = result.origin === 'same' && hasKnownRows;
  const dispute = isOurs ? undefined : result.dispute;
  // `kept`: the cell says `succeeded`. `shown`: so it does, but the row has changed. `shown-held`: it says `held`.
  const causes = dispute ? ['kept', 'shown', 'shown-held'] : ['kept'];
  const rows = new ObjectionRows();
  // Stays true if no row is passed off as succeeded (`keep`). The objection then need not stop the other rows.
  let isWithheld = true;
  for (let index = 0; index < total; index++) {
    const { decision } = rowAt(index);
    if ('why' in decision && causes.includes(decision.why)) rows.add(numberOf(index));
    isWithheld &&= decision.action !== 'keep';
  }
  if (dispute === undefined) {
    return rows.objections({
      cause: 'shown as succeeded and so not sent, but unlike other rows without a known call',
      remedy:
        'If it is a new row that began as a copy, clear its state. Do the same if a proxy has dropped it from an upload. If it was sent, delete the row',
      skipsRows: true,
    });
  }
  const other = dispute === 'destination' ? 'host, upstream or account' : 'method or path';
  return rows.objections({
    cause: `shown as succeeded or held and so not sent, but a run with another ${other} may have written that`,
    remedy: sentence`To send such a row, clear its state. To send all rows anew, ${addOption('--again')}`,
    skipsRows: true,
    ...(isWithheld && { isWithheld }),
  });
}

/** POSTs that the run would send, although the existing file at `--out` shows them as succeeded. */
async function unknownAtOut({ known, wantedAt, options: { shownAtOut } }: Comparison): Promise<Objection[]> {
  const { rows, hasCalls } = known;
  if (rows.comparedAs !== 'POST' || shownAtOut === undefined) return [];
  const unknown = new ObjectionRows();
  for await (const { number, key, isInTable } of shownAtOut()) {
    const index = rows.byKey.get(rowKeyOf(key)!.hash);
    const row = index === undefined ? undefined : wantedAt(index);
    // Usually a row has this key. Object if it would be sent without a known call. If no row has the key, the row may
    // have been edited. Then object only if the input still has it, and the service knows no call at all.
    if (row === undefined ? !hasCalls && isInTable : row.call === undefined && isSent(row.decision))
      unknown.add(number);
  }
  // Up to version 1.6.0, the output could be wrong: after a proxy had dropped rows, later rows got the wrong answers.
  const lost = hasCalls
    ? 'If a proxy has dropped rows of that run, the result is wrong: give another name for --out. Otherwise run'
    : 'Run';
  const remedy = sentence`${lost} the command in the folder of the first run, or use that result as the input. To send the rows anew, ${addOption('--again')}`;
  return unknown.objections({ cause: unknownAtOutCause, remedy });
}

/**
 * Tells the user of `--dry-run` why a row counts as changed since the last run. For the first few such rows, it fetches
 * the job of the row's last call and compares the two requests. That gives lines such as
 * `row 7: "tier" was "gold", is now "silver"`. The name is the member's in the JSON body, which can differ from the
 * column's.
 * @param numbers of the rows, rising
 */
async function changedCells(
  { client, calls, signal }: PlannedSubmission,
  own: OwnKeys,
  known: KnownCalls,
  numbers: readonly number[],
): Promise<string[]> {
  const lines: string[] = [];
  for await (const { index, fields } of own.items()) {
    const number = calls.numberOf(index);
    if (number > (numbers.at(-1) ?? 0)) break;
    const call = numbers.includes(number) ? known.callOf(known.rows.first[index]!) : undefined;
    const found = call?.name && (await client!.getJob(call.name.jobId, { signal }).catch(unlessGone));
    const job = found && !found.erased_at ? found : undefined;
    const changes = job ? differences(job.body, fields.body) : [];
    if (job && job.path !== fields.path) changes.unshift('the URL has changed');
    if (call?.isOverwritten && call.match === 'same') changes.push('a later call has written to its URL');
    const more = changes.length > maxCells ? `; and ${changes.length - maxCells} more` : '';
    if (changes.length > 0) lines.push(`${calls.unit} ${number}: ${changes.slice(0, maxCells).join('; ')}${more}`);
  }
  return lines;
}

function differences(earlier: unknown, present: unknown): string[] {
  const [then, now] = [membersByPath(earlier ?? null), membersByPath(present ?? null)];
  return [...new Set([...now.keys(), ...then.keys()])].flatMap((path) => {
    if (JSON.stringify(then.get(path)) === JSON.stringify(now.get(path))) return [];
    const name = path === '' ? 'the body' : excerpt(path.slice(0, -1).replaceAll('~1', '/').replaceAll('~0', '~'));
    return `${name} was ${shown(then.get(path))}, is now ${shown(now.get(path))}`;
  });
}

function shown(value: unknown): string {
  if (typeof value === 'string') return excerpt(value);
  if (value === undefined) return 'absent';
  return value instanceof Object ? excerpt(JSON.stringify(value)) : String(value);
}
