/** Keeps one call for each row, in whatever order the service lists them: usually the latest, as `wins` decides. */
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { CallList, type StoredCall } from './call-list.ts';
import { type KnownCall, mayHaveActed } from './decide-row.ts';
import { Overwrites } from './overwrites.ts';
import type { RowIndex } from './row-index.ts';

export interface Options {
  /** Whether every call keeps its key and job id. Plain successes usually drop them, to save memory. */
  readonly namesAll?: boolean;
  /** The numbers of the rows whose older calls are kept too, in `history`. */
  readonly historyOf?: ReadonlySet<number>;
}

export class RowCalls extends CallList {
  /** When the oldest call began that equals a row. undefined: no such call is known. */
  firstEqualMs: number | undefined;
  /** Whether a kept call or its row has headers, which may differ although the keys are equal. */
  involveHeaders = false;
  hasCalls = false;
  readonly rows: RowIndex;
  readonly lastRepeat: Int32Array;
  readonly history = new Map<number, StoredCall[]>();
  readonly overwrites: Overwrites;
  /** By row: a POST with its key cell whose job is deleted. It may be from any table with these key cells. */
  readonly deletedPosts = new CallList();
  /** By job id: the requests of unfinished or failed calls with headers, whose rows were edited since. */
  readonly editedRequests = new Map<string, Pick<ListedCall, 'path' | 'body_json'>>();
  readonly #namesAll: boolean;

  constructor(rows: RowIndex, file: Calls, hasFixedUrl: boolean, { namesAll = false, historyOf }: Options) {
    super(rows.count);
    this.rows = rows;
    this.#namesAll = namesAll;
    this.lastRepeat = new Int32Array(rows.count).fill(-1);
    const namesMany = rows.hasKeyColumn || rows.sharesUrl[0] === 1 || /^none$/i.test(file.options?.orderingKey ?? '');
    this.overwrites = new Overwrites(rows, hasFixedUrl && namesMany);
    for (let index = 0; historyOf?.size && index < rows.count; index++) {
      if (historyOf.has(file.numberOf(index))) this.history.set(rows.first[index]!, []);
    }
  }

  readonly callOf = (index: number): (StoredCall & KnownCall) | undefined => {
    const wasTableSent = this.firstEqualMs !== undefined;
    const call = this.get(index) ?? (wasTableSent ? this.deletedPosts.get(index) : undefined);
    if (call === undefined) return undefined;
    const isOutdated = !call.hasOwnKey || Boolean(call.isKeyForgotten || call.hasOtherHeaders || call.isDeleted);
    return Object.assign(call, { isOutdated, isOverwritten: this.overwrites.isOverwritten(index, call) });
  };

  addReceipt(index: number, call: StoredCall): void {
    this.hasCalls = true;
    this.lastRepeat[index] = call.repeat;
    this.history.get(index)?.push(call);
    this.offer(index, call);
  }

  offer(index: number, call: StoredCall): void {
    if (call.match === 'same') this.firstEqualMs = Math.min(this.firstEqualMs ?? Infinity, call.startedMs);
    const other = this.get(index);
    if (other !== undefined && !wins(call, other, this.rows.comparedAs !== 'POST')) return;
    // A plain success needs no action, so it drops its key and job id (`name`) to save memory.
    const isPlain = call.hasOwnKey && call.state === 'succeeded' && !call.isKeyExpiring && !call.isKeyForgotten;
    this.involveHeaders ||= call.hasHeaders === true || this.rows.hasHeaders;
    this.set(index, isPlain && !this.#namesAll ? { ...call, name: undefined } : call);
  }
}

function wins(call: StoredCall, other: StoredCall, isUpdate: boolean): boolean {
  if (outranks(other, call, isUpdate)) return false;
  if (outranks(call, other, isUpdate)) return true;
  if (call.hasOwnKey && other.hasOwnKey && call.repeat !== other.repeat) return call.repeat > other.repeat;
  return call.startedMs === other.startedMs ? !other.hasOwnKey : call.startedMs > other.startedMs;
}

/** Whether the row's own call counts, although `other` may be newer. */
function outranks(call: StoredCall, other: StoredCall, isUpdate: boolean): boolean {
  if (call.match !== 'same') return false;
  // A call with other columns may be from another file, so it must not hide that the row's own call may have acted.
  if (other.match === 'reshaped') return mayHaveActed(call);
  // An update that still waits lands after each call that has ended.
  const hasEnded = other.state === 'succeeded' || other.state === 'failed';
  return isUpdate && call.state === 'waiting' && other.match === 'edited' && hasEnded;
}
