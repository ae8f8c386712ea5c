/**
 * Decides what a run does with one row of a file, from the row's earlier call. Yesterday the row `7,gold` made a call.
 * - The row is unchanged, and the call has succeeded: send nothing, and use that answer.
 * - The row is now `7,silver`, and is an update: send it. Only `--replace` gives the earlier call up.
 * - The row is now `7,silver`, and is a POST: send it in place of a call that has ended without an effect. Otherwise
 *   report it, because it could create a second record.
 */
import type { NotSent } from '../../../system/text-file/not-sent.ts';

/** The earlier call of a row. The service keeps it as a job. */
export interface KnownCall {
  /** `held`: it waits for the user's verdict, usually after a lost response. `failed` includes expired and cancelled. */
  readonly state: 'waiting' | 'running' | 'held' | 'succeeded' | 'failed';
  /**
   * How the row differs from the call. `same`: not at all. `edited`: in a cell. `reshaped`: only by columns that the
   * table has gained or lost. `rekeyed`: only by its id, so it may be the same payment or the next one.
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
  /** Its headers differ from the row's, so it may be for another store. */
  readonly hasOtherHeaders?: boolean;
  /** The service has not said whether they do. */
  readonly hasUnknownHeaders?: boolean;
  /** It has the row's ordering key, so a new call waits for it. */
  readonly isOrdered?: boolean;
  /** A later call to its record may have taken effect, so the service neither retries nor replaces this one. */
  readonly isOvertaken?: boolean;
  /** Its job cannot be retried for the row: the job is deleted, or has other headers or another idempotency key. */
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
  /** Its failure must not be sent anew unasked: it is a create, or another row of the file writes to its record. */
  readonly keepsFailure?: boolean;
  /** A call that writes the row's members was submitted after `call`, and has not ended. */
  readonly hasNewerCall?: boolean;
  /** A call that can still be sent writes the row's members, and lacks its ordering key. `own`: only `call` is such a call. */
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
  /** `--replace`: a changed row cancels its waiting call, or replaces its failed update. */
  readonly replace?: boolean | undefined;
  /** `--columns`. `new`: a reshaped or rekeyed row is a new row. `same`: a reshaped row is the same as before. */
  readonly columns?: 'same' | 'new' | undefined;
  /** Set by `sluice submit`, which takes no verdict. So an update follows its held call, instead of asking for one. */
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
  if (call === undefined) return { kind: 'new', action: 'send' };
  // Such a call only looks like the row's. It answers the row only if the user says so, and never if the ids differ:
  // a script keeps `--columns same` for good, and would then skip each equal payment.
  if (call.match === 'rekeyed' || (call.match === 'reshaped' && !call.hasKeyCell && options.columns !== 'same')) {
    const isNew = options.columns === 'new' || options.again || hadNoEffect(call);
    return isNew ? { kind: 'new', action: 'send' } : { kind: 'changed', action: 'report', why: whyNoPost(call) };
  }
  const kind = !row.hasNewerCall && !isStranded(row, call) && isUnchanged(call, options) ? 'unchanged' : 'changed';
  if (options.again) return { kind, ...decideAgain(row, call, kind, options) };
  return { kind, ...(kind === 'unchanged' ? decideUnchanged(row, call, options) : decideChanged(row, call, options)) };
}

/**
 * No retry can send a failed row that another file has overtaken, so it needs a new call. A call that may have taken
 * effect first needs a verdict.
 */
function isStranded({ keepsFailure }: RowFacts, call: KnownCall): boolean {
  const isGivenUp = call.isDismissed || call.isCancelled;
  return call.isOvertaken === true && !keepsFailure && !isGivenUp && !call.isOutcomeUnknown && !call.retryPolls;
}

function isUnchanged(call: KnownCall, { columns, replace }: RowOptions): boolean {
  // An overwritten row must be written anew, unless its call is still on its way.
  if (call.isOverwritten && call.state !== 'running' && call.state !== 'waiting') return false;
  if (call.match === 'same' || call.match === 'edited') return call.match === 'same';
  // If the call can make way without an effect, the row counts as changed, so that its present columns are sent.
  return columns === 'same' && (mayHaveActed(call) || (call.state === 'waiting' && !replace));
}

/** `--again` sends every row, but does not double a call that is still waiting or running. */
function decideAgain(row: RowFacts, call: KnownCall, kind: Kind, options: RowOptions): Action {
  // A new call would wait behind the held one.
  if (call.isOrdered && call.state === 'held' && call.match === 'same') return { action: 'replace' };
  if (kind === 'unchanged' && call.state === 'waiting') return decideUnchanged(row, call, options);
  if (kind === 'unchanged') return call.state === 'running' ? { action: 'answer', call } : { action: 'send' };
  return call.state === 'waiting' || hadNoEffect(call) ? decideChanged(row, call, options) : { action: 'send' };
}

function decideUnchanged(row: RowFacts, call: KnownCall, options: RowOptions): Action {
  if (row.isUndone && options.undone === 'send') return { action: 'send' };
  if (!needsSending(row, call, options)) {
    return { action: 'answer', call, recordsDone: call.state === 'held' && options.held === 'done' };
  }
  if (call.state === 'waiting') {
    return call.hasOtherHeaders ? decideChanged(row, call, options) : { action: 'continue', call };
  }
  if (call.match === 'same' && !call.isOutdated && !call.isOvertaken) return { action: 'retry', call };
  // The retry needs a new job, in place of the old one.
  return decideChanged(row, call, { ...options, replace: true });
}

function needsSending({ method }: RowFacts, call: KnownCall, { retry = false, held }: RowOptions): boolean {
  if (call.state === 'failed') return retry && !call.isDismissed;
  if (call.state !== 'held') return call.state === 'waiting';
  // Here the verdict `done` is about the call that this one replaced. So this one is still due, unless it is a POST.
  const isUnsentUpdate = call.isHeldForEarlier === true && method !== 'POST';
  return held === 'retry' || (held === 'done' && isUnsentUpdate);
}

/** The row needs a new job. Whether it gets one depends on what the earlier call has done at the API. */
function decideChanged({ method }: RowFacts, call: KnownCall, { isSubmit, held, replace }: RowOptions): Action {
  const { state } = call;
  // An update can follow the earlier call, but a POST would create a second record.
  const follow = (why: NotSent): Action => (method === 'POST' ? { action: 'report', why } : { action: 'send' });
  if (state === 'succeeded') return follow(whyNoPost(call));
  if (state === 'running') return follow('running');
  if (!isInDoubt(call))
    return replace || (method === 'POST' && state === 'failed') ? { action: 'replace' } : follow('waiting');
  if (held === 'retry') return { action: 'replace' };
  // A failed job has ended, so the run records the verdict only for a held or waiting one.
  if (held === 'done') return { ...follow(whyNoPost(call)), recordsDone: state !== 'failed' };
  const needsVerdict = !isSubmit && (state === 'held' || call.match === 'same');
  return needsVerdict ? { action: 'report', why: 'held' } : follow('held');
}

function whyNoPost({ match }: KnownCall): NotSent {
  return match === 'reshaped' || match === 'rekeyed' ? match : 'edited';
}

/** Whether the user must say what the call has done, before a new job may take its place. */
export function isInDoubt({ state, waitsAtConflict, isOutcomeUnknown }: KnownCall): boolean {
  return state === 'held' || waitsAtConflict === true || isOutcomeUnknown === true;
}

/** The call has ended, and has changed nothing at the API. */
export function hadNoEffect(call: KnownCall): boolean {
  return call.state === 'failed' && !mayHaveActed(call) && !call.retryPolls;
}

export function mayHaveActed({ state, isOutcomeUnknown = false }: Pick<KnownCall, 'state' | 'isOutcomeUnknown'>) {
  return state === 'succeeded' || state === 'held' || state === 'running' || isOutcomeUnknown;
}
