/**
 * Counts what a run is about to do with the rows of a file, compared with earlier runs, and words that for the user.
 * The main line is, for example, `200 rows: 192 unchanged, 5 changed, 3 new; 8 calls`. Notes below it name the
 * exceptions, such as `rows 4, 9 are sent again`.
 */

import { type NotSent, notSentWords } from '../../../system/text-file/not-sent.ts';
import { type Sentence, sentence, terminalOption } from '../../../system/text-file/sentence.ts';
import type { Calls } from '../calls/calls.ts';
import type { Decision, Kind, KnownCall } from './decide-row.ts';

export interface RowCount {
  count: number;
  /** The numbers of the first few. */
  readonly rows: number[];
}

export interface PlanSummary {
  readonly unit: Calls['unit'];
  rows: number;
  /** The calls that the run makes, not counting retries. Equal rows are one call. */
  calls: number;
  /** Each row is of one kind. */
  readonly kinds: Readonly<Record<Kind, RowCount>>;
  /** Unchanged rows whose job from an earlier run still waits to be sent. */
  readonly waiting: RowCount;
  /** Unchanged rows that an option such as `--retry` sends again. */
  readonly resent: RowCount;
  /** Retried rows whose call the API has already accepted. The retry only polls the API for the outcome. */
  readonly polled: RowCount;
  /** Unchanged rows that have failed and are not retried. */
  readonly failed: RowCount;
  /** Rows whose earlier call may have taken effect. They are "held" until the user decides about them. */
  readonly held: RowCount;
  /** Held rows whose call did take effect, as the user says with `--held-done`. */
  readonly done: RowCount;
  /** The file is an earlier run's output and shows these rows as succeeded, but the service knows no call for them. */
  readonly kept: RowCount;
  /** The rows that are reported and not sent, by cause. */
  readonly notSent: Partial<Record<NotSent, RowCount>>;
}

const maxRows = 10;

export function emptySummary(unit: Calls['unit']): PlanSummary {
  const kinds = { unchanged: noRows(), changed: noRows(), new: noRows() };
  const [waiting, resent, failed, held, done, kept] = [noRows(), noRows(), noRows(), noRows(), noRows(), noRows()];
  return {
    unit,
    rows: 0,
    calls: 0,
    kinds,
    waiting,
    resent,
    polled: noRows(),
    failed,
    held,
    done,
    kept,
    notSent: {},
  };
}

export function noRows(): RowCount {
  return { count: 0, rows: [] };
}

export function addRow(group: RowCount, number: number): void {
  if (group.count++ < maxRows) group.rows.push(number);
}

/**
 * Three actions send nothing. With `answer`, the row gets the answer of its earlier call. With `keep`, it counts as a
 * success because the file or the user says so. With `report`, it is refused, and the output gives the reason.
 */
export function isSent({ action }: Decision): boolean {
  return action !== 'answer' && action !== 'keep' && action !== 'report';
}

export function isOnlyPolled(decision: Decision): boolean {
  return decision.action === 'retry' && decision.call.retryPolls === true;
}

interface CountedRow {
  readonly number: number;
  /** false: an earlier row is equal. */
  readonly isFirst: boolean;
  readonly call: KnownCall | undefined;
  readonly decision: Decision;
}

export function countRow(summary: PlanSummary, { number, isFirst, call, decision }: CountedRow): void {
  summary.rows += 1;
  addRow(summary.kinds[decision.kind], number);
  if (decision.recordsDone) addRow(summary.done, number);
  switch (decision.action) {
    case 'keep':
      addRow(summary[decision.why], number);
      break;
    case 'report':
      summary.notSent[decision.why] ??= noRows();
      addRow(summary.notSent[decision.why]!, number);
      if (notSentWords[decision.why].state === 'held') addRow(summary.held, number);
      break;
    case 'answer': {
      const { state } = decision.call;
      if ((state === 'failed' || state === 'held') && !decision.recordsDone) addRow(summary[state], number);
      break;
    }
    default:
      decision.action satisfies 'send' | 'replace' | 'continue' | 'retry';
      if (isOnlyPolled(decision)) {
        addRow(summary.polled, number);
        break;
      }
      if (decision.kind === 'unchanged') addRow(call?.state === 'waiting' ? summary.waiting : summary.resent, number);
      if (isFirst) summary.calls += 1;
  }
}

/** Whether a row waits for a decision about its earlier call, although the batch has no job for it. */
export function holdsUnsentRows({ notSent }: PlanSummary): boolean {
  return Object.keys(notSent).some((why) => notSentWords[why as NotSent].state === 'held');
}

/** `200 rows: 192 unchanged, 5 changed, 3 new; 8 calls` */
export function planLine({ unit, rows, kinds, calls }: PlanSummary, packedCalls?: number): string {
  const counts = Object.entries(kinds).map(([kind, { count }]) => `${count} ${kind}`);
  return `${rows} ${unit}${rows === 1 ? '' : 's'}: ${counts.join(', ')}; ${callWords(calls, packedCalls)}`;
}

/** `2000 calls`, or `about 20 calls` if Sluice combines the jobs into 20 bulk calls. */
export function callWords(jobs: number, packedCalls: number | undefined): string {
  const calls = packedCalls ?? jobs;
  return `${packedCalls === undefined ? '' : 'about '}${calls} ${calls === 1 ? 'call' : 'calls'}`;
}

/** The lines below `planLine`: why its calls are not simply the changed and new rows. */
export function planNotes(summary: PlanSummary): Sentence[] {
  const line = lineAbout.bind(null, summary);
  return [
    ...line(summary.waiting, 'still waits', 'still wait', ' to be sent'),
    ...line(summary.resent, 'is', 'are', ' sent again'),
    ...line(summary.polled, 'is', 'are', ' only polled again'),
    ...line(summary.done, 'is', 'are', ' recorded as having taken effect'),
    ...line(
      summary.kept,
      'has',
      'have',
      sentence` no known call, but the table shows a success. Only ${terminalOption('--again')} sends such a row`,
    ),
    ...notSentNotes(summary),
  ];
}

/** One line for each reason why rows are reported, with its remedy. */
function notSentNotes(summary: PlanSummary): Sentence[] {
  return Object.entries(summary.notSent).flatMap(([why, group]) => {
    // The run has a separate warning for these two causes, which names the rows.
    if (why === 'respelled' || why === 'unfiltered') return [];
    const { isEdit, cause, remedy } = notSentWords[why as NotSent];
    const [one, many] = isEdit ? ['was edited and is', 'were edited and are'] : ['is', 'are'];
    return lineAbout(summary, group, one, many, sentence` not sent, because ${cause}. ${remedy}`);
  });
}

export function lineAbout(
  { unit }: Pick<Calls, 'unit'>,
  group: RowCount,
  one: string,
  many: string,
  rest: Sentence = '',
): Sentence[] {
  return group.count === 0 ? [] : [sentence`${rowWords(unit, group)} ${group.count === 1 ? one : many}${rest}`];
}

/** `row 2`, `rows 2, 3`, or `195 rows (2, 3, …)` */
export function rowWords(unit: string, { count, rows }: RowCount): string {
  if (count > rows.length) return `${count} ${unit}s (${rows.join(', ')}, …)`;
  return `${unit}${count === 1 ? '' : 's'} ${rows.join(', ')}`;
}
