/**
 * Finds the calls that another request has overwritten. Yesterday's row `7,gold` made a `PUT /customers/7`. If another
 * file has since written to that URL, the row counts as changed, although it is still `7,gold`.
 */
import type { ListedCall } from '../../library/index.ts';
import { membersIn, overlap } from './body-members.ts';
import type { StoredCall } from './call-list.ts';
import type { RowKey } from './item-keys.ts';
import type { RowIndex } from './row-index.ts';

export class Overwrites {
  readonly #rows: RowIndex;
  /** By group of rows with one URL and the same body members: when another request last wrote there, and its batch. */
  readonly #writtenMs: Float64Array;
  readonly #writtenBy: Uint32Array;

  constructor(rows: RowIndex) {
    const groups = rows.byUrl.size === 0 ? 0 : rows.count;
    this.#rows = rows;
    this.#writtenMs = new Float64Array(groups);
    this.#writtenBy = new Uint32Array(groups);
  }

  /** @param urlRow the first row with the URL of the call */
  addWrite(listed: ListedCall, key: RowKey | undefined, batch: number, urlRow: number): void {
    const rows = this.#rows;
    if (rows.method === 'GET' || (key !== undefined && rows.hasRequest(key.request))) return;
    // If many rows have one URL, their key cells tell the records apart.
    if (rows.sharesUrl[urlRow] && rows.hasKeyColumn && key?.keyCell && listed.method === rows.method) return;
    const members = membersIn(listed);
    const calledMs = Date.parse(listed.called_at!);
    for (const group of rows.groupsFrom(urlRow)) {
      if (calledMs <= this.#writtenMs[group]! || !overlap(members, rows.membersOf(group))) continue;
      this.#writtenMs[group] = calledMs;
      this.#writtenBy[group] = batch;
    }
  }

  isOverwritten(index: number, { match, batch, startedMs }: StoredCall): boolean {
    const group = this.#rows.group[index] ?? 0;
    // A write from the call's own batch does not overwrite it in two cases. Rows that share a URL were sent together,
    // in no order. And a call with other columns (`reshaped`) was itself noted as a write to the URL.
    const isSibling = (this.#rows.sharesUrl[group] === 1 || match === 'reshaped') && this.#writtenBy[group] === batch;
    return (this.#writtenMs[group] ?? 0) > startedMs && !isSibling;
  }
}
