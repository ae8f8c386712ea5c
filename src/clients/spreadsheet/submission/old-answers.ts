/**
 * Warns of rows that are not sent because an earlier run has made the same call, where the user may expect a new call.
 * If row 5 of `february.csv` equals a row of `january.csv`, the run prints
 * `row 5: not sent, but answered by the run of "january.csv" on 2026-01-05 09:00 UTC`. If the row is a POST, and a later run has
 * written to its URL, the API may have other values by now. That raises an objection.
 */
import { quoted } from '../../../system/errors.ts';
import { option, sentence } from '../../../system/text-file/sentence.ts';
import { unlessGone } from '../expected-errors.ts';
import { type Objection, ObjectionRows } from '../objections/objection.ts';
import type { StoredCall } from './call-list.ts';
import type { KnownCalls } from './known-calls.ts';
import { addRow, noRows, type RowCount, rowWords } from './plan-summary.ts';
import type { PlannedSubmission } from './submission.ts';

/**
 * The most earlier runs whose file names are fetched, with one request each. A weekly table has this many in a year.
 */
const maxRuns = 52;
const maxNotes = 5;

export class OldAnswers {
  readonly #submission: PlannedSubmission;
  readonly #known: KnownCalls;
  readonly #runs = new Map<string, RowCount & { readonly call: StoredCall; readonly isStale: boolean }>();
  readonly #stalePosts = new ObjectionRows();

  constructor(submission: PlannedSubmission, known: KnownCalls) {
    this.#submission = submission;
    this.#known = known;
  }

  /** @param call has succeeded, and answers the row */
  add(index: number, call: StoredCall): void {
    const { calls } = this.#submission;
    const { rows, writes, batchIds } = this.#known;
    const isPost = rows.comparedAs === 'POST';
    // A POST with an id, or one of several to a URL, has made a record of its own.
    const isOwnRecord = isPost && (rows.hasKeyColumn || writes?.sharesUrl(index));
    const isStale = writes?.isWrittenSince(index, call) === true && !isOwnRecord;
    if (isStale && isPost) this.#stalePosts.add(calls.numberOf(index));
    // If the input is the output of an earlier run (`result`), answers from another file are expected, and need no
    // note.
    if (!batchIds.has(call.batch) || (calls.result !== undefined && !isStale)) return;
    const key = `${call.batch} ${isStale}`;
    if (!this.#runs.has(key)) this.#runs.set(key, { ...noRows(), call, isStale });
    addRow(this.#runs.get(key)!, calls.numberOf(index));
  }

  objections(): Objection[] {
    return this.#stalePosts.objections({
      cause: 'this POST was made before and is not sent, but a later run has written to its URL',
      remedy: sentence`If these POSTs update records, use ${option('--updates')}. If they add values and overwrite none, say so with ${option('--same-url')} send`,
      option: { name: 'sameUrl', values: ['send'] },
      skipsRows: true,
    });
  }

  /** @param ownName the name of the file, as its batch has it */
  async notes(ownName: string | undefined): Promise<string[]> {
    const { client, calls, signal } = this.#submission;
    const runs = [...this.#runs.values()].sort((a, b) => Number(b.isStale) - Number(a.isStale));
    const notes: string[] = [];
    for (const { call, isStale, ...rows } of runs.slice(0, maxRuns)) {
      const batch = await client!.getBatch(this.#known.batchIds.get(call.batch)!, { signal }).catch(unlessGone);
      if (!isStale && (batch?.name ?? ownName) === ownName) continue;
      if (notes.length === maxNotes) {
        notes.push('More rows are answered by other runs');
        break;
      }
      const time = new Date(call.startedMs).toISOString().slice(0, 16).replace('T', ' ');
      const run = `the run ${batch?.name ? `of ${quoted(batch.name)} ` : ''}on ${time} UTC`;
      const since = isStale ? '; the URL was written since' : '';
      notes.push(`${rowWords(calls.unit, rows)}: not sent, but answered by ${run}${since}`);
    }
    return [...notes, ...this.#repeatedRows()];
  }

  /**
   * Suppose that three rows set one customer to gold, silver and gold. The third equals the first and makes no call, so
   * the customer may stay silver. This returns a note about such rows.
   */
  #repeatedRows(): string[] {
    const { calls } = this.#submission;
    const { rows, writes } = this.#known;
    if (writes === undefined || rows.comparedAs === 'GET' || rows.comparedAs === 'POST') return [];
    const [repeated, previous] = [noRows(), new Uint32Array(rows.count)];
    for (const [index, first] of rows.first.entries()) {
      const head = writes.heads[index]!;
      if (first !== index && previous[head] !== first) addRow(repeated, calls.numberOf(index));
      previous[head] = first;
    }
    const note = `answered by the call of an equal ${calls.unit} above, although one between them writes to the same URL`;
    return repeated.count === 0 ? [] : [`${rowWords(calls.unit, repeated)}: ${note}`];
  }
}
