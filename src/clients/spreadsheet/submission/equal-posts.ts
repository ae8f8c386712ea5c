/**
 * January's payments have the row `rent,400`, and so do February's. Without a key column, both rows have one key, so February's
 * rent would get January's answer and never be paid. But a file that is resumed, mended or extended repeats its rows too, and
 * those must not be sent. Three signs tell a new file from a continued one, and each raises an objection:
 * - January's run also sent a row that this file lacks, such as `gas,61`. A row that the API refused may have been mended.
 * - No row of this file was submitted for eight days, so not even a weekly job is repeating it.
 * - One batch has finished the whole file over twelve hours ago. An export that has grown has several batches, so its
 *   quiet nights raise nothing. One that has not yet grown does, so this objection renews the keys. Otherwise its first
 *   new row would meet the second sign after eight days, and repeat all POSTs after thirty.
 */
import { systemClock } from '../../../system/clock.ts';
import { option, type Sentence, sentence } from '../../../system/text-file/sentence.ts';
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { type Objection, ObjectionRows } from '../objections/objection.ts';
import type { StoredCall } from './call-list.ts';
import { mayHaveActed } from './decide-row.ts';
import type { RowIndex } from './row-index.ts';

/** A week, and a day for a weekly job that starts late. */
const quietMs = 8 * 86_400_000;
/** Longer than a day's work on a file, and shorter than the gap between two nightly jobs. */
const finishedMs = 12 * 3_600_000;

/** A run can wait for its quota for days. If the file comes again so soon after its last call, the user wants its output. */
const justEndedMs = 3_600_000;

/** The calls of one batch that no row finds by its key. */
interface OtherCalls {
  /** How many of them may have taken effect. */
  sent: number;
  submittedMs: number;
}

export class EqualPosts {
  readonly #rows: RowIndex;
  readonly #others = new Map<number, OtherCalls>();
  /** One call of each batch that a row finds by its key. */
  readonly #own = new Map<number, ListedCall>();
  #submittedMs = 0;
  #calledMs = 0;

  constructor(rows: RowIndex) {
    this.#rows = rows;
  }

  /** Notes a call that a row of the file finds by its key. */
  addOwn(listed: ListedCall, call: StoredCall): void {
    this.#own.set(call.batch, listed);
    this.#submittedMs = Math.max(this.#submittedMs, submittedMs(listed));
    this.#calledMs = Math.max(this.#calledMs, Date.parse(listed.called_at ?? listed.started_at));
  }

  /** Notes any other call of a table with this method and path. */
  addOther(listed: ListedCall, call: StoredCall): void {
    if (listed.batch_id === null) return;
    const others = this.#others.get(call.batch) ?? { sent: 0, submittedMs: 0 };
    others.sent += Number(wasTaken(call));
    others.submittedMs = Math.max(others.submittedMs, submittedMs(listed));
    this.#others.set(call.batch, others);
  }

  /**
   * @param callOf the known call of the first row with a key
   * @param isSkipped whether a row that has a successful call gets its answer
   * @param again how this command sends all rows anew
   */
  objections(
    { kind, result, numberOf }: Calls,
    callOf: (index: number) => StoredCall | undefined,
    isSkipped: (call: StoredCall, index: number) => boolean,
    again: Sentence,
  ): Objection[] {
    const { count, first, comparedAs, hasKeyColumn } = this.#rows;
    // Only POSTs without a key column are ambiguous. If the input is the output of an earlier run (`result`), its
    // `state` column already says which rows were sent.
    if ((kind !== 'table' && kind !== 'rows') || comparedAs !== 'POST' || hasKeyColumn || result) return [];
    const { lacked, lastMs } = this.#withOtherColumns(callOf);
    const isOver = systemClock.wallMs() - this.#calledMs >= justEndedMs;
    const isQuiet = isOver && systemClock.wallMs() - lastMs >= quietMs;
    const finished = isOver ? this.#finishedBy(callOf, isSkipped) : undefined;
    const rows = new ObjectionRows();
    for (let index = 0; index < count; index++) {
      const call = callOf(first[index]!);
      if (call?.state !== 'succeeded' || !isSkipped(call, index)) continue;
      if (finished || isQuiet || (lacked.get(call.batch) ?? 0) > 0) rows.add(numberOf(index));
    }
    let sign = 'that run also sent rows that this file lacks';
    if (isQuiet) sign = `no row of this file was submitted after ${new Date(lastMs).toISOString().slice(0, 10)}`;
    if (finished) sign = `that run, on ${finished.started_at.slice(0, 10)}, sent all rows of this file`;
    return rows.objections({
      cause: `not sent, because an earlier run made the same POST. But ${sign}, so it may be a new one, such as next month's equal payment`,
      remedy: sentence`If it is the same, ${option('--merge-equal')} sends nothing for such rows, and gives them their earlier answers. If all rows are new, ${again}. To tell such rows apart, give each an id that no other file uses, and name that column with ${option('--key-column')}`,
      skipsRows: true,
      ...(finished && {
        renewal: {
          idempotency_key: finished.idempotency_key,
          duplicate_of: finished.job_id,
          path: finished.path ?? '/',
        },
      }),
    });
  }

  /** If one batch has sent every row over twelve hours ago, and all have succeeded: a call of that batch. */
  #finishedBy(
    callOf: (index: number) => StoredCall | undefined,
    isSkipped: (call: StoredCall, index: number) => boolean,
  ): ListedCall | undefined {
    const [batch, latestMs] = [callOf(0)?.batch ?? -1, systemClock.wallMs() - finishedMs];
    for (let index = 0; index < this.#rows.count; index++) {
      const call = callOf(this.#rows.first[index]!);
      const isDone = call?.state === 'succeeded' && call.match === 'same' && isSkipped(call, index);
      if (!isDone || call.batch !== batch || call.startedMs > latestMs) return undefined;
    }
    return this.#own.get(batch);
  }

  /**
   * Returns how many sent calls of each batch this file lacks, and when its rows were last submitted. A row that has
   * gained or lost a column has another key, so its call was noted by `addOther`. This corrects both values for it.
   */
  #withOtherColumns(callOf: (index: number) => StoredCall | undefined) {
    const lacked = new Map([...this.#others].map(([batch, { sent }]) => [batch, sent]));
    let lastMs = this.#submittedMs;
    for (let index = 0; index < this.#rows.count; index++) {
      const call = callOf(index);
      if (call?.match !== 'reshaped' && call?.match !== 'rekeyed') continue;
      lastMs = Math.max(lastMs, call.startedMs, this.#others.get(call.batch)?.submittedMs ?? 0);
      if (wasTaken(call)) lacked.set(call.batch, (lacked.get(call.batch) ?? 0) - 1);
    }
    return { lacked, lastMs };
  }
}

function wasTaken(call: StoredCall): boolean {
  return mayHaveActed(call) || call.retryPolls === true;
}

function submittedMs({ started_at, submitted_at }: ListedCall): number {
  return Math.max(Date.parse(started_at), Date.parse(submitted_at));
}
