/**
 * Decides what a run does with one row of a file, from the row's earlier call. Yesterday the row `7,gold` made a call.
 * - The row is unchanged, and the call has succeeded: send nothing, and use that answer.
 * - The row is now `7,silver`, and the call has failed: send the new request in its place.
 * - The row is now `7,silver`, and the call has succeeded: send a PUT. Only report a POST, which would create a second
 *   record. If a POST may have taken effect, only an option of the user sends its row again.
 */
import type { NotSent } from '../../../system/text-file/not-sent.ts';

/** The earlier call of a row. The service keeps it as a job. */
export interface KnownCall {
  /** `held`: it waits for the user's verdict, usually after a lost response. `failed` includes expired and cancelled. */
  readonly state: 'waiting' | 'running' | 'held' | 'succeeded' | 'failed';
  /**
   * How the row differs from the call. `same`: not at all. `edited`: in a cell. `reshaped`: only by columns that the
   * table has gained or lost. `rekeyed`: only by the choice of `--key-column`, the column that identifies a row.
   */
  readonly match: 'same' | 'edited' | 'reshaped' | 'rekeyed';
  /** It has the row's cell in `--key-column`, so it is surely this row's call. */
  readonly hasKeyCell?: boolean;
  /** An attempt may have taken effect, although the call has not succeeded. */
  readonly isOutcomeUnknown?: boolean;
  /** It waits after a 409, so the API may still be working on it. */
  readonly waitsAtConflict?: boolean;
  /** A later call to its URL may have overwritten this PUT, PATCH or DELETE. */
  readonly isOverwritten?: boolean;
  /** This update has a member that the row lacks, so a replacement would drop a write. */
  readonly writesMore?: boolean;
  /** A table with another name has made this update. */
  readonly isOfOtherTable?: boolean;
  /** It has the row's ordering key, so a new call waits for it. */
  readonly isOrdered?: boolean;
  /** A later call to its record may have taken effect, so the service neither retries nor replaces this one. */
  readonly isOvertaken?: boolean;
  /** Its job cannot be sent for the row: the job is deleted, or has other headers or another idempotency key. */
  readonly isOutdated?: boolean;
  /** It was never sent. It is held because the call that it replaced may have taken effect. */
  readonly isHeldForEarlier?: boolean;
  /** The user has given up on this failed call. */
  readonly isDismissed?: boolean;
  readonly isCancelled?: boolean;
  /** The API has accepted it, so a retry only polls for the result. */
  readonly retryPolls?: boolean;
}

export interface RowFacts {
  readonly method: string;
  readonly call?: KnownCall | undefined;
  /** Its call has succeeded, but a later call has probably undone that, as a DELETE undoes a POST. */
  readonly isUndone?: boolean;
  /** Another row of the file writes to its record. */
  readonly sharesRecord?: boolean;
  /** A call that writes the row's members was submitted after `call`, and has not ended. */
  readonly hasNewerCall?: boolean;
  /** An open call writes the row's members, and lacks its ordering key. `own`: only `call` is such a call. */
  readonly unorderedCall?: 'own' | 'other' | undefined;
}

export interface RowOptions {
  /** `--again`: send the row, even if it has succeeded. */
  readonly again?: boolean | undefined;
  readonly undone?: 'send' | 'keep' | undefined;
  /** `--retry`: send the row if its call has failed. */
  readonly retry?: boolean | undefined;
  /** The verdict on a call in doubt. `retry`: it had no effect (`--retry-held`). `done`: it had (`--held-done`). */
  readonly held?: 'retry' | 'done' | undefined;
  /** `--columns`: whether a reshaped row is the same row as before, or a new one. */
  readonly columns?: 'same' | 'new' | undefined;
  /** Set by `sluice submit`, which takes no verdict, and compares only PUTs, PATCHes and DELETEs. */
  readonly isSubmit?: boolean | undefined;
}

/** The heading under which the run's summary counts the row. */
export type Kind = 'unchanged' | 'changed' | 'new';

type Action = {
  /** Whether the run also passes the verdict `done` on to the service. */
  readonly recordsDone?: boolean;
} & (
  | { readonly action: 'send' } // Make a new job.
  | { readonly action: 'replace' } // Make a new job, and never send the earlier one.
  | { readonly action: 'continue' | 'retry'; readonly call: KnownCall } // Send the earlier job.
  | { readonly action: 'answer'; readonly call: KnownCall } // Send nothing, and use the earlier job's result.
  | { readonly action: 'report'; readonly why: NotSent } // Send nothing, and tell the user why.
  | { readonly action: 'keep'; readonly why: 'kept' | 'done' } // Send nothing, and count the row as succeeded.
);

/** `objectsToSpelling` is set after `decideRow`, by row-guards.ts, which can also keep the row back. */
export type Decision = Action & { readonly kind: Kind; readonly objectsToSpelling?: boolean };

export function decideRow(row: RowFacts, options: RowOptions): Decision {
  const { call } = row;
  const isDeclaredNew = call?.match === 'reshaped' && options.columns === 'new' && !call.hasKeyCell;
  if (call === undefined || isDeclaredNew) return { kind: 'new', action: 'send' };
  const kind = !row.hasNewerCall && !isStranded(row, call) && isUnchanged(call, options) ? 'unchanged' : 'changed';
  if (options.again) return { kind, ...decideAgain(call, kind) };
  return { kind, ...(kind === 'unchanged' ? decideUnchanged(row, call, options) : decideChanged(row, call, options)) };
}

/**
 * No retry can send a failed row that another file has overtaken, so it needs a new call. A call that may have taken
 * effect first needs a verdict.
 */
function isStranded({ sharesRecord }: RowFacts, call: KnownCall): boolean {
  const isGivenUp = call.isDismissed || call.isCancelled;
  return call.isOvertaken === true && !sharesRecord && !isGivenUp && !call.isOutcomeUnknown && !call.retryPolls;
}

function isUnchanged(call: KnownCall, { columns, isSubmit }: RowOptions): boolean {
  // An overwritten row must be written anew, unless its call is still on its way.
  const isOnItsWay = call.state === 'running' || (isSubmit && call.state === 'waiting');
  if (call.isOverwritten && !isOnItsWay) return false;
  // If the call had no effect, a reshaped row counts as changed, so that its present columns are sent.
  if (call.match === 'reshaped') return columns === 'same' && mayHaveActed(call);
  return call.match === 'same';
}

/** `--again` sends every row, but does not double a call that is still waiting or running. */
function decideAgain(call: KnownCall, kind: Kind): Action {
  // A new call would wait behind the held one.
  if (call.isOrdered && call.state === 'held') return { action: 'replace' };
  if (kind === 'changed') return { action: call.state === 'waiting' || !mayHaveActed(call) ? 'replace' : 'send' };
  if (call.state === 'waiting') return canReuseJob(call) ? { action: 'continue', call } : { action: 'replace' };
  return call.state === 'running' ? { action: 'answer', call } : { action: 'send' };
}

const canReuseJob = (call: KnownCall): boolean => call.match === 'same' && !call.isOutdated && !call.isOvertaken;

function decideUnchanged(row: RowFacts, call: KnownCall, options: RowOptions): Action {
  if (row.isUndone && options.undone === 'send') return { action: 'send' };
  if (!needsSending(row, call, options)) {
    return { action: 'answer', call, recordsDone: call.state === 'held' && options.held === 'done' };
  }
  if (canReuseJob(call)) return { action: call.state === 'waiting' ? 'continue' : 'retry', call };
  // The row needs a new job, just as a changed row does.
  return decideChanged(row, call, options);
}

function needsSending({ method }: RowFacts, call: KnownCall, { retry = false, held }: RowOptions): boolean {
  if (call.state === 'failed') return retry && !call.isDismissed;
  if (call.state !== 'held') return call.state === 'waiting';
  // Here the verdict `done` is about the call that this one replaced. So this one is still due, unless it is a POST.
  const isUnsentUpdate = call.isHeldForEarlier === true && method !== 'POST';
  return held === 'retry' || (held === 'done' && isUnsentUpdate);
}

/** The row needs a new job. Whether it gets one depends on what the earlier call has done at the API. */
function decideChanged({ method }: RowFacts, call: KnownCall, { isSubmit, held }: RowOptions): Action {
  const { state, match } = call;
  // The new call can wait behind the earlier one. `submit` replaces nothing, and no command can replace a running call.
  if (isSubmit || (call.isOrdered && state === 'running')) return { action: 'send' };
  if (state === 'succeeded') return sendUnlessPost(method, call);
  if (state === 'running') return { action: 'report', why: match === 'rekeyed' ? 'rekeyed' : 'running' };
  if (!needsVerdict(method, call) || held === 'retry') return { action: 'replace' };
  // A failed job has ended, so the run records the verdict only for a held or waiting one.
  if (held === 'done') return { ...sendUnlessPost(method, call), recordsDone: state !== 'failed' };
  return { action: 'report', why: match === 'rekeyed' ? 'rekeyed' : 'held' };
}

/** The earlier call has taken effect. An update can follow it, but a POST would create a second record. */
function sendUnlessPost(method: string, { match }: KnownCall): Action {
  if (method !== 'POST') return { action: 'send' };
  return { action: 'report', why: match === 'reshaped' || match === 'rekeyed' ? match : 'edited' };
}

/** Whether the user must say what the call has done, before a new job may take its place. */
function needsVerdict(method: string, { state, waitsAtConflict, isOutcomeUnknown = false }: KnownCall): boolean {
  if (state === 'held' || waitsAtConflict) return true;
  // The service would repeat a waiting update anyway, so its unknown outcome does not matter.
  const isWaitingUpdate = state === 'waiting' && method !== 'POST';
  return isOutcomeUnknown && !isWaitingUpdate;
}

export function mayHaveActed({ state, isOutcomeUnknown = false }: Pick<KnownCall, 'state' | 'isOutcomeUnknown'>) {
  return state === 'succeeded' || state === 'held' || state === 'running' || isOutcomeUnknown;
}
