/** Keeps the newest call of each row, in whatever order the service lists the calls. */
import { CallList, type StoredCall } from './call-list.ts';
import { mayHaveActed } from './decide-row.ts';
import type { RowIndex } from './row-index.ts';

export class NewestCalls extends CallList {
  /** When the oldest call began that equals a row. undefined: no such call is known. */
  firstEqualMs: number | undefined;
  involveHeaders = false;
  readonly #rows: RowIndex;
  /** Whether a plain success keeps its key and job id. It needs no action, so it usually drops them to save memory. */
  readonly #namesAll: boolean;

  constructor(rows: RowIndex, namesAll = false) {
    super(rows.count);
    this.#rows = rows;
    this.#namesAll = namesAll;
  }

  offer(index: number, call: StoredCall): void {
    if (call.match === 'same') this.firstEqualMs = Math.min(this.firstEqualMs ?? Infinity, call.startedMs);
    const other = this.get(index);
    if (other !== undefined && !wins(call, other)) return;
    const isPlain = call.hasOwnKey && call.state === 'succeeded' && !call.isKeyExpiring && !call.isKeyForgotten;
    this.involveHeaders ||= call.hasHeaders === true || this.#rows.hasHeaders;
    this.set(index, isPlain && !this.#namesAll ? { ...call, name: undefined } : call);
  }
}

function wins(call: StoredCall, other: StoredCall): boolean {
  if (outranks(other, call)) return false;
  if (outranks(call, other)) return true;
  if (call.hasOwnKey && other.hasOwnKey && call.repeat !== other.repeat) return call.repeat > other.repeat;
  return call.startedMs === other.startedMs ? !other.hasOwnKey : call.startedMs > other.startedMs;
}

/** A call with other columns may be from another file, so it must not hide that the row's own call may have acted. */
function outranks(call: StoredCall, other: StoredCall): boolean {
  return call.match === 'same' && mayHaveActed(call) && other.match === 'reshaped';
}
