/**
 * Finds the calls that another request has overwritten. Yesterday's row `7,gold` made a `PUT /customers/7`. If another
 * file has since written to that URL, the row counts as changed, although it is still `7,gold`. It also notes the
 * calls that have not ended, and so can still overwrite a row.
 */
import type { ListedCall } from '../../library/index.ts';
import { overlap } from './body-members.ts';
import type { StoredCall } from './call-list.ts';
import type { RowFacts } from './decide-row.ts';
import { hashOf } from './hash-index.ts';
import type { RowKey } from './item-keys.ts';
import type { RowIndex } from './row-index.ts';

/** A listed call that may write to a record. */
export interface Write {
  readonly listed: ListedCall;
  readonly key: RowKey | undefined;
  readonly call: StoredCall;
  /** The `orderOf` its ordering key. */
  readonly order: number;
  readonly isOpen: boolean;
  members(): readonly string[];
}

const severalJobs = -1;

export class Overwrites {
  readonly #rows: RowIndex;
  /** By group of rows with one URL and the same body members: when another request last wrote there, and its batch. */
  readonly #writtenMs: Float64Array;
  readonly #writtenBy: Uint32Array;
  /** By group: the hash of the id of its open job that lacks the rows' ordering key, 0 or `severalJobs`. */
  readonly #unorderedJob: Float64Array;
  /** The same by row, for the calls with its id. These can have another URL. */
  readonly #unorderedOfRow: Float64Array;
  /** By group: when its newest open job was submitted. */
  readonly #openMs: Float64Array;
  /** The URL names no single record. */
  readonly #isBulk: boolean;

  constructor(rows: RowIndex, isBulk: boolean) {
    const groups = rows.byUrl.size === 0 ? 0 : rows.count;
    this.#rows = rows;
    this.#writtenMs = new Float64Array(groups);
    this.#writtenBy = new Uint32Array(groups);
    this.#isBulk = isBulk;
    this.#unorderedJob = new Float64Array(groups);
    this.#unorderedOfRow = new Float64Array(groups);
    this.#openMs = new Float64Array(groups);
  }

  /** @param urlRow the first row with the URL of the call */
  addWrite(write: Write, writtenMs: number, urlRow: number): void {
    for (const group of this.#groupsWrittenBy(write, urlRow)) {
      if (writtenMs <= this.#writtenMs[group]!) continue;
      this.#writtenMs[group] = writtenMs;
      this.#writtenBy[group] = write.call.batch;
    }
  }

  /** Notes any call to the URL of a row. If it is open, it may still write. */
  addCall(write: Write, urlRow: number): void {
    const { listed, call, order, isOpen } = write;
    if (!isOpen) return;
    for (const group of this.#groupsWrittenBy(write, urlRow)) {
      const isOrdered = this.#rows.isOrderedWith(group, order);
      if (isOrdered || !this.#isBulk) this.#openMs[group] = Math.max(this.#openMs[group]!, call.startedMs);
      if (isOrdered) continue;
      this.#unorderedJob[group] = joinJobs(this.#unorderedJob[group]!, hashOf(listed.job_id));
    }
  }

  /** Notes a call with the row's id. If it has failed under another ordering key, nothing would refuse its late retry. */
  addCallOfRow({ listed, call, order, isOpen, members }: Write, row: number): void {
    const rows = this.#rows;
    if (row >= this.#unorderedOfRow.length || rows.isOrderedWith(row, order)) return;
    const isGivenUp = call.isDismissed || call.isCancelled || call.isOvertaken || listed.replaced;
    const mayReturn = call.state === 'failed' && !isGivenUp && order !== 0 && rows.orders[row] !== 0;
    if (!(isOpen || mayReturn) || !rows.isAffectedBy(row, members())) return;
    this.#unorderedOfRow[row] = joinJobs(this.#unorderedOfRow[row]!, hashOf(listed.job_id));
  }

  /** @param call the row's own call */
  openCallsOf(index: number, call: StoredCall | undefined): Pick<RowFacts, 'hasNewerCall' | 'unorderedCall'> {
    const group = this.#rows.group[index] ?? 0;
    // At a bulk endpoint, only the key cell shows that a call is for the row's record.
    const job = joinJobs(this.#unorderedOfRow[index] ?? 0, this.#isBulk ? 0 : (this.#unorderedJob[group] ?? 0));
    const whose = job && (call?.name !== undefined && job === hashOf(call.name.jobId) ? 'own' : 'other');
    if (this.#isBulk) return { unorderedCall: whose || undefined };
    return { hasNewerCall: (this.#openMs[group] ?? 0) > (call?.startedMs ?? 0), unorderedCall: whose || undefined };
  }

  isOverwritten(index: number, { match, batch, startedMs }: StoredCall): boolean {
    const group = this.#rows.group[index] ?? 0;
    // A write from the call's own batch does not overwrite it in two cases. Rows that share a URL were sent together,
    // in no order. And a call with other columns (`reshaped`) was itself noted as a write to the URL.
    const isSibling = (this.#rows.sharesUrl[group] === 1 || match === 'reshaped') && this.#writtenBy[group] === batch;
    return (this.#writtenMs[group] ?? 0) > startedMs && !isSibling;
  }

  #groupsWrittenBy({ listed, key, members }: Write, urlRow: number): number[] {
    const rows = this.#rows;
    if (rows.method === 'GET' || (key !== undefined && rows.hasRequest(key.request))) return [];
    // If many rows have one URL, their key cells tell the records apart.
    if (rows.sharesUrl[urlRow] && rows.hasKeyColumn && key?.keyCell && listed.method === rows.method) return [];
    const written = members();
    return [...rows.groupsFrom(urlRow)].filter((group) => overlap(written, rows.membersOf(group)));
  }
}

/** Each is the hash of a job's id, 0 for no job, or `severalJobs`. */
function joinJobs(one: number, other: number): number {
  return one === 0 || other === 0 || one === other ? one || other : severalJobs;
}
