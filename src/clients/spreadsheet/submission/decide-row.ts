/**
 * Decides whether a row is sent when a user runs a file again, from the newest earlier call for that row. For example:
 * - There is no earlier call: send the row.
 * - The same request has succeeded: send nothing, and report the earlier answer.
 * - The row was edited after its call had failed: send the new request in place of that call.
 * - The row was edited after its call had succeeded: send a PUT again, but only report a POST, which would create a
 *   second record.
 *
 * `decideRow` is the entry, after the types of its facts and its result. The other files of this folder gather those
 * facts and carry out the decision.
 *
 * Invariant: if a POST may have taken effect, its row is sent again only at the user's wish: `again`, `held: 'retry'`,
 * `columns: 'new'` or `undone: 'send'`.
 */

export interface KnownCall {
  /** `held`: it waits for a person, usually because its response was lost. `failed` includes expired and cancelled. */
  readonly state: 'waiting' | 'running' | 'held' | 'succeeded' | 'failed';
  /**
   * How the call relates to the row:
   * - `same`: it has the request of the row.
   * - `edited`: it has another request, but the row's URL or its *key cell*, the cell in `--key-column`.
   * - `reshaped`: it differs only by columns that the table has gained or lost.
   * - `rekeyed`: it is the same POST, made with another `--key-column`.
   */
  readonly match: 'same' | 'edited' | 'reshaped' | 'rekeyed';
  readonly hasKeyCell?: boolean;
  /** An attempt may have taken effect, although the call has not succeeded. */
  readonly isOutcomeUnknown?: boolean;
  /** It waits at a 409, so the API may still be working on it, and a new call must not overtake it. */
  readonly waitsAtConflict?: boolean;
  /** A later call to its URL may have undone this PUT, PATCH or DELETE. */
  readonly isOverwritten?: boolean;
  /** Its headers or its idempotency key differ from the row's, or its job is deleted. */
  readonly isOutdated?: boolean;
  /** It was never sent. It is held because the call that it replaced may have taken effect. */
  readonly isHeldForEarlier?: boolean;
  /** A person has given up on this failed call, so `--retry` skips it. */
  readonly isDismissed?: boolean;
  /** The API has accepted it, so a retry only polls its operation. */
  readonly retryPolls?: boolean;
}

export interface RowFacts {
  readonly method: string;
  readonly call?: KnownCall | undefined;
  /** The row's own `state` cell, if the input is the output of an earlier run. */
  readonly shown?: 'succeeded' | 'held' | undefined;
  /** An earlier POST fits no row of the file. So a row that looks new may be an edited form of that POST. */
  readonly mayBeEdited?: boolean;
  /** The row looks unsent, but an earlier POST had its `--key-column` cell in another spelling: `101` for `101.0`. */
  readonly isRespelled?: boolean;
  /** Its call has succeeded, but a later DELETE or POST has probably undone that. */
  readonly isUndone?: boolean;
  /** It is a DELETE whose query has only empty cells, as in `/members?email=`, so it could delete every record. */
  readonly isUnfiltered?: boolean;
}

/** The user's options for this row, such as `--again` and `--retry`. `held` is `--retry-held` or `--held-done`. */
export interface Wishes {
  readonly again?: boolean | undefined;
  readonly undone?: 'send' | 'keep' | undefined;
  readonly retry?: boolean | undefined;
  readonly held?: 'retry' | 'done' | undefined;
  /** After the table has gained or lost a column: whether its rows are the earlier ones. */
  readonly columns?: 'same' | 'new' | undefined;
  readonly spelling?: 'new' | undefined;
  /** A changed PUT, PATCH or DELETE joins the queue behind its earlier call, whatever the state of that call. */
  readonly appends?: boolean | undefined;
}

export type Kind = 'unchanged' | 'changed' | 'new';
/**
 * Why a row is not sent. `edited`, `reshaped`, `rekeyed` and `respelled`: it would repeat a POST. `running` and `held`:
 * its earlier call is in that state. `shown` and `shown-held`: see `unlessShown`. `later`: `--first` leaves it to a
 * later run.
 */
export type NotSent =
  | 'edited'
  | 'reshaped'
  | 'rekeyed'
  | 'respelled'
  | 'unfiltered'
  | 'running'
  | 'held'
  | 'shown'
  | 'shown-held'
  | 'later';

/** What the run does with a row. */
type Action =
  /** Sent now, as a new call. With `replace`, the known call is never sent again. */
  | { readonly action: 'send' | 'replace' }
  /** Sent now, as the known call: it has waited, or is sent once more. */
  | { readonly action: 'continue' | 'retry'; readonly call: KnownCall }
  /** Answered by this earlier call. */
  | { readonly action: 'answer'; readonly call: KnownCall }
  /** Not sent, because the row's `state` cell (`kept`) or the user (`done`) says that it has succeeded. */
  | { readonly action: 'keep'; readonly why: 'kept' | 'done' }
  /** Not sent. */
  | { readonly action: 'report'; readonly why: NotSent };

export type Decision = Action & {
  readonly kind: Kind;
  /** Whether the run tells the service that the earlier call took effect, as `--held-done` says. */
  readonly recordsDone?: boolean;
  /** Whether the run warns of the spelling of the key cell. */
  readonly objectsToSpelling?: boolean;
};

/** The earlier call decides. Three guards can then keep the row back. */
export function decideRow(row: RowFacts, wishes: Wishes): Decision {
  const decision = unlessShown(row, wishes, decideByCall(row, wishes));
  if (row.isUnfiltered && startsCall(decision)) return { kind: decision.kind, action: 'report', why: 'unfiltered' };
  return unlessRespelled(row, wishes, decision);
}

function decideByCall(row: RowFacts, wishes: Wishes): Decision {
  const { call, method } = row;
  if (call === undefined) return { kind: 'new', action: 'send' };
  const relation = relationTo(call, wishes);
  if (relation === 'unrelated') return { kind: 'new', action: 'send' };
  const kind = relation === 'changed' ? 'changed' : 'unchanged';

  if (wishes.again) return { kind, ...sendAgain(call, relation) };
  if (relation === 'changed') return { kind, ...sendNewCall(method, call, wishes) };
  if (row.isUndone && wishes.undone === 'send') return { kind, action: 'send' };
  if (!isDue(method, call, wishes)) {
    return { kind, action: 'answer', call, recordsDone: call.state === 'held' && wishes.held === 'done' };
  }
  if (relation === 'equivalent') return { kind, ...sendNewCall(method, call, wishes) };
  return { kind, action: call.state === 'waiting' ? 'continue' : 'retry', call };
}

/** `identical`: the call's job can be sent for the row. `equivalent`: its answer counts, but sending takes a new job. */
type Relation = 'identical' | 'equivalent' | 'changed' | 'unrelated';

function relationTo(call: KnownCall, { columns, appends }: Wishes): Relation {
  const isUnderWay = call.state === 'running' || (appends && call.state === 'waiting');
  if (call.match === 'reshaped' && columns === 'new' && !call.hasKeyCell) return 'unrelated';
  if (call.isOverwritten && !isUnderWay) return 'changed';
  if (call.match === 'reshaped' && columns === 'same' && mayHaveActed(call)) return 'equivalent';
  if (call.match !== 'same') return 'changed';
  return call.isOutdated ? 'equivalent' : 'identical';
}

/** `--again` sends every row anew, but does not double an equal call that is still running or waiting. */
function sendAgain(call: KnownCall, relation: Relation): Action {
  if (call.state === 'waiting') return relation === 'identical' ? { action: 'continue', call } : { action: 'replace' };
  if (relation === 'changed') return { action: mayHaveActed(call) ? 'send' : 'replace' };
  return call.state === 'running' ? { action: 'answer', call } : { action: 'send' };
}

/** Whether this run sends an unchanged row. */
function isDue(method: string, call: KnownCall, { retry = false, held }: Wishes): boolean {
  // `--held-done` then speaks of the call before the edit. The edit is still to be sent, unless it is a second POST.
  const isUnsentUpdate = call.isHeldForEarlier === true && method !== 'POST';
  return {
    waiting: true,
    running: false,
    succeeded: false,
    failed: retry && !call.isDismissed,
    held: held === 'retry' || (held === 'done' && isUnsentUpdate),
  }[call.state];
}

/** The row needs another call than the known one. */
function sendNewCall(
  method: string,
  call: KnownCall,
  { appends, held }: Wishes,
): Action & Pick<Decision, 'recordsDone'> {
  const { state, match } = call;
  if (appends && method !== 'POST') return { action: 'send' };
  switch (effectOf(method, call, held)) {
    case 'none':
      return { action: 'replace' };
    case 'under_way':
      return { action: 'report', why: match === 'rekeyed' ? match : 'running' };
    case 'in_doubt':
      return { action: 'report', why: match === 'rekeyed' ? match : 'held' };
    case 'applied': {
      const recordsDone = state === 'held' || state === 'waiting';
      if (method !== 'POST') return { action: 'send', recordsDone };
      return { action: 'report', why: match === 'same' ? 'edited' : match, recordsDone };
    }
  }
}

/** What the known call has done at the API. The user's word ends a doubt. */
function effectOf(method: string, call: KnownCall, held: Wishes['held']) {
  if (call.state === 'running') return 'under_way';
  if (call.state === 'succeeded') return 'applied';
  // The service would repeat such a call anyway, so a new one may take its place.
  const isWaitingUpdate = call.state === 'waiting' && method !== 'POST';
  const isInDoubt = call.state === 'held' || call.waitsAtConflict || (call.isOutcomeUnknown && !isWaitingUpdate);
  if (!isInDoubt || held === 'retry') return 'none';
  return held === 'done' ? 'applied' : 'in_doubt';
}

/**
 * Keeps a POST back if the row's own `state` cell shows that it has succeeded or is held. That cell may be the only
 * record of a POST that the service has forgotten, or that was sent from another folder's database.
 */
function unlessShown({ method, shown, mayBeEdited }: RowFacts, { again, held }: Wishes, decision: Decision): Decision {
  const looksUnsent = decision.kind === 'new' || decision.action === 'replace';
  if (!looksUnsent || method !== 'POST' || shown === undefined || again) return decision;
  const kind = mayBeEdited || decision.kind === 'changed' ? 'changed' : 'unchanged';
  if (shown === 'succeeded') {
    return kind === 'changed' ? { kind, action: 'report', why: 'shown' } : { kind, action: 'keep', why: 'kept' };
  }
  if (held === 'retry') return { ...decision, kind };
  return held === 'done' ? { kind, action: 'keep', why: 'done' } : { kind, action: 'report', why: 'shown-held' };
}

function unlessRespelled({ method, call, isRespelled }: RowFacts, wishes: Wishes, decision: Decision): Decision {
  if (!isRespelled || wishes.again || wishes.spelling === 'new') return decision;
  if (call !== undefined && !startsCall(decision)) return decision;
  if (method !== 'POST') return { ...decision, objectsToSpelling: true };
  return { kind: call ? decision.kind : 'new', action: 'report', why: 'respelled', objectsToSpelling: true };
}

function startsCall({ action }: Decision): boolean {
  return action === 'send' || action === 'replace' || action === 'retry';
}

export function mayHaveActed({ state, isOutcomeUnknown = false }: Pick<KnownCall, 'state' | 'isOutcomeUnknown'>) {
  return state === 'succeeded' || state === 'held' || state === 'running' || isOutcomeUnknown;
}

/** The method whose rules apply to a row. With `--updates`, the user says that the POSTs update records. */
export function comparedMethod(method: string, updates = false): string {
  return updates && method === 'POST' ? 'PATCH' : method;
}
