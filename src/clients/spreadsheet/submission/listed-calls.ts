/**
 * Lists the earlier calls under a table's path, such as `/customers/` for `/customers/{id}`. `RowFinder` finds the row
 * of each call. The call is then offered to that row, and noted in the clues from which the run makes its warnings.
 */
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import type { PathPattern } from '../calls/path-pattern.ts';
import { cover, membersIn } from './body-members.ts';
import { type StoredCall, storedCall } from './call-list.ts';
import { hadNoEffect, mayHaveActed } from './decide-row.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { orderOf, type RowKey, rowKeyOf } from './item-keys.ts';
import type { LaterWrites } from './later-writes.ts';
import type { Write } from './overwrites.ts';
import { readCalls } from './read-calls.ts';
import { type Replacement, Replacements } from './replacements.ts';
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
  /** `--same-url send`: the calls add values, so none overwrites or replaces another. */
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
    respelled: new RespelledKeys(),
    /** The rows whose POST may have taken effect with another `--empty`, `--nulls` or `--merged-cells`. */
    readOtherwise: new Set<number>(),
    batchIds: new Map<number, string>(),
    /** By `orderOf` its ordering key: the held or failing call that keeps the later calls of its record waiting. */
    stuckCalls: new Map<number, { job_id: string; idempotency_key: string; isHeld: boolean }>(),
    /** Only without a service, by job id: the `orderOf` each unfinished call that has an ordering key. */
    openOrders: new Map<string, number>(),
    /** Only with a `key`: the hashes of the ids of the jobs without an ordering key. */
    unorderedJobs: new HashIndex(),
    /** Only with a `key`: by the id of a job, the idempotency key of the job that it has replaced. */
    replacedKeys: new Map<string, string>(),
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
  const finder = new RowFinder(kept.rows, pattern, options.sameUrl !== undefined);
  await finder.addOtherKeys(submission.calls);
  const replacements = new Replacements();
  // If the input is the output of an earlier run, its POSTs were sent under another file name.
  const name = method === 'POST' && submission.calls.shownState === undefined ? options.name : undefined;
  // A stated ordering key can join the calls of any paths.
  const listsAll = options.isLocal && submission.calls.order !== undefined;
  await readCalls(submission, {
    // Calls with other methods are listed only if they can have changed a row's record.
    filter: {
      path_prefix: listsAll ? '/' : pattern.literals[0]!,
      ...(!listsAll && !changesRecords && clues.writes === undefined && { method }),
      ...(name && { batch_name: name }),
    },
    needsBody: (put) => clues.strays.areSought && !!finder.find(put, rowKeyOf(put.idempotency_key)).urlRows?.length,
    othersSinceMs: () => (changesRecords ? kept.firstEqualMs : undefined),
    take(listed) {
      const key = rowKeyOf(listed.idempotency_key);
      const [call, found] = [storedCall(listed, key?.repeat, options.isSubmit), finder.find(listed, key)];
      if (key !== undefined) replacements.add(listed, key);
      if (key !== undefined && listed.batch_id !== null) clues.batchIds.set(call.batch, listed.batch_id);
      if (found.historyRow !== undefined) kept.history.get(found.historyRow)?.push(call);
      if (options.key && !call.hasOrderingKey) clues.unorderedJobs.set(hashOf(listed.job_id));
      if (options.key && listed.replaced_by) clues.replacedKeys.set(listed.replaced_by, listed.idempotency_key);
      const write = writeOf(listed, key, call, options);
      const isUnfinished = write.isOpen || (call.state === 'held' && !call.isDismissed);
      if (options.isLocal && isUnfinished && write.order !== 0) clues.openOrders.set(listed.job_id, write.order);
      if (listed.method !== 'GET') noteWrite(write, found, kept, clues, options);
      if (found.is === 'irrelevant') return;
      if ('row' in found) Object.assign(call, differences(write, found, kept));
      offerToRow(write, found, kept);
      noteClues(listed, key!, call, found, kept.rows, clues);
    },
  });
  for (const replacement of await replacements.find(submission)) {
    const found = finder.find({ ...replacement.first, replaced: false }, replacement.key);
    offerReplacement(replacement, found, kept, submission.calls, options);
  }
}

/** The row gets the replacement's answer if it has the request of either call. @param found for the first call */
function offerReplacement(replacement: Replacement, found: Found, kept: RowCalls, file: Calls, options: ListOptions) {
  const [{ last, equalRows }, { rows }] = [replacement, kept];
  const write = writeOf(last, undefined, storedCall(last, 0, options.isSubmit), options);
  const own = 'row' in found ? found.row : undefined;
  const others = (rows.comparedAs === 'POST' || options.sameUrl) && found.is !== 'irrelevant' ? equalRows : [];
  for (const row of new Set([...(own === undefined ? [] : [own]), ...others.map((index) => rows.first[index]!)])) {
    // The service does not show headers, so rows with header cells only look like the replacement.
    const isEqual = equalRows.includes(row) && !file.hasHeaderCells && (row === own || !rows.hasKeyColumn);
    const match = isEqual || (row === own && found.is === 'equal') ? 'same' : row === own ? 'edited' : 'rekeyed';
    if (match === 'rekeyed' && kept.get(row) !== undefined) continue;
    const facts = differences(write, { is: match === 'same' ? 'equal' : 'edited', row }, kept);
    // Without an ordering key, a write counts from the time of its call, and must not seem to overwrite itself.
    const startedMs = facts.isOrdered ? write.call.startedMs : Date.parse(last.called_at ?? last.started_at);
    kept.overwrites.addCallOfRow(write, row);
    kept.offer(row, { ...write.call, ...facts, match, startedMs });
  }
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
  const { path, called_at, job_id, idempotency_key } = listed;
  const urlRows = sameUrl ? [] : (found.urlRows ?? []);
  if (path !== null && called_at !== null && mayHaveActed(call)) {
    // The calls of one ordering key land in the order of their submission, however late they are made.
    const writtenMs = (row = -1) => (rows.isOrderedWith(row, order) ? call.startedMs : Date.parse(called_at));
    clues.writes?.addWrite(path, writtenMs(urlRows[0]), call.batch, (row) => rows.isAffectedBy(row, write.members()));
    for (const row of urlRows) overwrites.addWrite(write, writtenMs(row), row);
  }
  for (const row of urlRows) overwrites.addCall(write, row);
  if (!sameUrl && 'row' in found) overwrites.addCallOfRow(write, found.row);
  const isHeld = call.state === 'held' && !call.isDismissed;
  const isFailing = call.state === 'waiting' ? call.attempts > 0 : listed.state === 'running' && call.attempts > 1;
  if (order !== 0 && write.key && (isHeld || isFailing))
    clues.stuckCalls.set(order, { job_id, idempotency_key, isHeld });
}

/** What decides whether a new call of the row may replace or follow this one. Notes what a test of its headers needs. */
function differences({ listed, order }: Write, { is, row }: { is: Found['is']; row: number }, kept: RowCalls) {
  const { rows } = kept;
  const { job_id, path, body_json } = listed;
  const mayBeReplaced = is === 'edited' && listed.state !== 'succeeded';
  if (mayBeReplaced && (listed.has_headers || rows.hasHeaders)) kept.editedRequests.set(job_id, { path, body_json });
  return {
    isOrdered: rows.isOrderedWith(row, order),
    writesMore: mayBeReplaced && rows.comparedAs !== 'POST' && !cover(rows.membersOf(row), membersIn(listed)),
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
  if (found.is === 'equal' || found.is === 'read_otherwise') return;
  if (clues.strays.areSought) clues.strays.add(listed, key, call);
  if (found.is !== 'stray') return;
  // This table may have made the call, but no row fits.
  const hasLostKeyCell = rows.hasKeyColumn && key.keyCell !== 0 && rows.byKeyCell.get(key.keyCell) === undefined;
  if (hasLostKeyCell && rows.method === 'POST' && !hadNoEffect(call)) clues.respelled.add(listed, key.keyCell);
  clues.hasStrayPosts ||= rows.comparedAs === 'POST' && mayHaveActed(call) && !call.isDeleted;
}
