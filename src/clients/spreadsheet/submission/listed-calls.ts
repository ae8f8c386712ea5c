/**
 * Lists the earlier calls under a table's path, such as `/customers/` for `/customers/{id}`. `RowFinder` finds the row
 * of each call. The call is then offered to that row, and noted in the clues from which the run makes its warnings.
 */
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import type { PathPattern } from '../calls/path-pattern.ts';
import { cover, membersIn } from './body-members.ts';
import { hadNoEffect, type StoredCall, storedCall } from './call-list.ts';
import { mayHaveActed } from './decide-row.ts';
import { EqualPosts } from './equal-posts.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { orderOf, type RowKey, rowKeyOf } from './item-keys.ts';
import type { LaterWrites } from './later-writes.ts';
import type { Write } from './overwrites.ts';
import { readCalls } from './read-calls.ts';
import { RespelledKeys } from './respelled-keys.ts';
import type { RowCalls } from './row-calls.ts';
import { type Found, RowFinder } from './row-finder.ts';
import type { RowIndex } from './row-index.ts';
import { StrayPosts } from './stray-posts.ts';
import type { Submission } from './submission.ts';

export interface ListOptions {
  /** The name of the file, as its batch has it. */
  readonly name?: string | undefined;
  /** Set by `sluice submit`. Its upload renews an expiring key, and a repeated upload must have the same lines. */
  readonly isSubmit?: boolean | undefined;
  /** The run has no service, so the waiting call of another file leaves only if that file runs again. */
  readonly isLocal?: boolean | undefined;
  /** `--same-url send`: the calls add values, so another table overwrites no call of this one. */
  readonly sameUrl?: 'send' | undefined;
  /** The idempotency key of the whole submission. */
  readonly key?: string | undefined;
}

export type Clues = ReturnType<typeof emptyClues>;

export function emptyClues(rows: RowIndex, file: Calls, writes: LaterWrites | undefined, columns?: 'same' | 'new') {
  return {
    /** The writes to the rows' records. undefined: the URL has no placeholder, so it names no record. */
    writes,
    strays: new StrayPosts(rows, file, writes !== undefined, columns),
    /** Whether a POST that may have taken effect belongs to no row. */
    hasStrayPosts: false,
    equalPosts: new EqualPosts(rows),
    respelled: new RespelledKeys(),
    /** The rows whose POST may have taken effect with another `--empty`, `--nulls` or `--merged-cells`. */
    readOtherwise: new Set<number>(),
    batchIds: new Map<number, string>(),
    /** By `orderOf` its ordering key: the held or failing call that keeps the later calls of its record waiting. */
    stuckCalls: new Map<number, { job_id: string; idempotency_key: string; isHeld: boolean }>(),
    /** Only with a `key`: the hashes of the ids of the jobs without an ordering key. */
    unorderedJobs: new HashIndex(),
  };
}

export async function listByPath(
  submission: Submission,
  pattern: PathPattern,
  options: ListOptions,
  kept: RowCalls,
  clues: Clues,
) {
  const method = kept.rows.comparedAs;
  const changesRecords = method !== 'GET' && method !== 'POST';
  const finder = new RowFinder(kept.rows, pattern);
  await finder.addOtherKeys(submission.calls);
  // If the input is the output of an earlier run, its POSTs were sent under another file name.
  const isNamed =
    method === 'POST'
      ? submission.calls.shownState === undefined
      : changesRecords && (!options.isSubmit || options.sameUrl);
  const name = isNamed ? options.name : undefined;
  await readCalls(submission, {
    // Calls with other methods are listed only if they can have changed a row's record.
    filter: {
      path_prefix: pattern.literals[0]!,
      ...(!changesRecords && clues.writes === undefined && { method }),
      ...(name && { batch_name: name }),
    },
    needsBody: (put) => clues.strays.areSought && finder.find(put, rowKeyOf(put.idempotency_key)).urlRow !== undefined,
    othersSinceMs: () => (changesRecords ? kept.firstEqualMs : undefined),
    take(listed) {
      const key = rowKeyOf(listed.idempotency_key);
      const [call, found] = [storedCall(listed, key?.repeat, options.isSubmit), finder.find(listed, key)];
      if (key !== undefined && listed.batch_id !== null) clues.batchIds.set(call.batch, listed.batch_id);
      if (found.historyRow !== undefined) kept.history.get(found.historyRow)?.push(call);
      if (options.key && !call.hasOrderingKey) clues.unorderedJobs.set(hashOf(listed.job_id));
      const write = writeOf(listed, key, call, options);
      if (listed.method !== 'GET') noteWrite(write, found, kept, clues, options);
      if (found.is === 'irrelevant') return;
      if (changesRecords && 'row' in found) Object.assign(call, differences(write, found, kept.rows, submission.calls));
      offerToRow(write, found, kept);
      noteClues(listed, key!, call, found, kept.rows, clues);
    },
  });
}

function writeOf(listed: ListedCall, key: RowKey | undefined, call: StoredCall, options: ListOptions): Write {
  const { state, isDismissed } = call;
  // A held call does not stop `run`, whose verdicts reach only a row's newest call.
  const isOpen = state === 'waiting' || state === 'running' || (state === 'held' && !isDismissed && !!options.isSubmit);
  // A PUT may replace its whole record, if it has succeeded or the service is about to send it.
  const writesAll = listed.method === 'PUT' && (state === 'succeeded' || (state !== 'failed' && !options.isLocal));
  const members = () => (writesAll ? [''] : membersIn(listed));
  return { listed, key, call, order: orderOf(listed.ordering_key), isOpen, members };
}

/** Any write can overwrite a row's record or keep the row waiting, even if the call belongs to no row. */
function noteWrite(
  write: Write,
  found: Found,
  { rows, overwrites }: RowCalls,
  clues: Clues,
  { sameUrl }: ListOptions,
): void {
  const { listed, call, order } = write;
  const onlyAdds = sameUrl && found.is === 'edited' && !listed.in_named_batch;
  const { urlRow } = found;
  const { path, called_at, job_id, idempotency_key } = listed;
  if (path !== null && called_at !== null && mayHaveActed(call)) {
    // The calls of one ordering key land in the order of their submission, however late they are made.
    const writtenMs = rows.isOrderedWith(urlRow ?? -1, order) ? call.startedMs : Date.parse(called_at);
    clues.writes?.addWrite(path, writtenMs, call.batch, (row) => rows.isAffectedBy(row, write.members()));
    if (urlRow !== undefined) overwrites.addWrite(write, writtenMs, urlRow);
  }
  if (urlRow !== undefined && !onlyAdds) overwrites.addCall(write, urlRow);
  const isHeld = call.state === 'held' && !call.isDismissed;
  const isFailing = call.state === 'waiting' ? call.attempts > 0 : listed.state === 'running' && call.attempts > 1;
  if (order !== 0 && write.key && (isHeld || isFailing))
    clues.stuckCalls.set(order, { job_id, idempotency_key, isHeld });
}

/** What decides whether a new call of the row may replace or follow this update. */
function differences({ listed, order }: Write, found: Found & { row: number }, rows: RowIndex, file: Calls) {
  const isEdited = found.is === 'edited';
  // An output has another name than its table, but shows which of its rows are unfinished.
  const isShown = ![undefined, 'succeeded'].includes(file.shownState?.(found.row));
  return {
    isOrdered: rows.isOrderedWith(found.row, order),
    writesMore: isEdited && listed.state !== 'succeeded' && !cover(rows.membersOf(found.row), membersIn(listed)),
    isOfOtherTable: !listed.in_named_batch && !isShown,
  };
}

/** `kept.offer` keeps the call if the row has no better one. `match` says how the row differs from the call. */
function offerToRow(write: Write, found: Found, kept: RowCalls): void {
  const [{ listed, call }, key] = [write, write.key!];
  const { rows } = kept;
  kept.hasCalls ||= found.is === 'equal' || !call.isDeleted;
  if (found.reshapedRow !== undefined) {
    kept.offer(found.reshapedRow, { ...call, match: 'reshaped', hasKeyCell: rows.hasKeyColumn });
  }
  switch (found.is) {
    case 'equal': {
      const hasOwnKey = rows.byKey.get(key.hash) === found.row;
      if (hasOwnKey) kept.lastRepeat[found.row] = Math.max(kept.lastRepeat[found.row]!, call.repeat);
      if (!listed.replaced) kept.offer(found.row, { ...call, match: 'same', hasOwnKey });
      break;
    }
    case 'read_otherwise':
      // Only the form of empty cells differs. If the POST had no effect, it gets the new body, which the API may accept.
      kept.offer(found.row, { ...call, match: mayHaveActed(call) ? 'same' : 'edited' });
      break;
    case 'edited':
      // After a change of `--key-column`, the same request has another key.
      if (rows.requests[found.row] === key.request) kept.offer(found.row, { ...call, match: 'same' });
      else if (rows.isAffectedBy(found.row, write.members())) kept.offer(found.row, { ...call, match: 'edited' });
      break;
    case 'deleted_job':
      if (rows.comparedAs === 'POST' && mayHaveActed(call)) kept.deletedPosts.set(found.row, call);
  }
}

function noteClues(listed: ListedCall, key: RowKey, call: StoredCall, found: Found, rows: RowIndex, clues: Clues) {
  if (found.is === 'read_otherwise' && mayHaveActed(call)) clues.readOtherwise.add(found.row);
  if (found.is === 'equal' || found.is === 'read_otherwise') return clues.equalPosts.addOwn(listed, call);
  clues.equalPosts.addOther(listed, call);
  if (clues.strays.areSought) clues.strays.add(listed, key, call);
  if (found.is !== 'stray') return;
  // This table may have made the call, but no row fits.
  const hasLostKeyCell = rows.hasKeyColumn && key.keyCell !== 0;
  if (hasLostKeyCell && rows.method === 'POST' && !hadNoEffect(call)) clues.respelled.add(listed, key.keyCell);
  clues.hasStrayPosts ||= rows.comparedAs === 'POST' && mayHaveActed(call) && !call.isDeleted;
}
