/**
 * Corrects a decision of `decideRow`, for five dangers that the state of the row's call does not show. For
 * example, a user runs yesterday's output file in another folder. No call is known there, so each POST looks new. But
 * the row's `state` cell says `succeeded`, so the row is not sent.
 */
import { type Decision, decideRow, type RowFacts, type RowOptions } from './decide-row.ts';

export interface GuardedRow extends RowFacts {
  /** The row's own `state` cell, if the input is the output of an earlier run. */
  readonly shown?: 'succeeded' | 'held' | undefined;
  /** An earlier POST fits no row of the file. So a row that looks new may be an edited form of that POST. */
  readonly mayBeEdited?: boolean;
  /** The row looks unsent, but an earlier POST had its `--key-column` cell in another spelling: `101` for `101.0`. */
  readonly isRespelled?: boolean;
  /** It is a DELETE whose query has only empty cells, as in `/members?email=`, so it could delete every record. */
  readonly isUnfiltered?: boolean;
  readonly hasOrderingKey?: boolean;
}

export interface GuardOptions extends RowOptions {
  readonly spelling?: 'new' | undefined;
  /** `--same-url send`: the calls add values, and overwrite none. */
  readonly sameUrl?: 'send' | undefined;
  readonly isLocal?: boolean | undefined;
  readonly isFifo?: boolean | undefined;
}

export function decideWithGuards(row: GuardedRow, options: GuardOptions): Decision {
  const guards = [guardStateCell, guardSpelling, guardUnfiltered, guardEarlierWrite, guardOrder];
  return guards.reduce((decision, guard) => guard(decision, row, options), decideRow(row, options));
}

function guardStateCell(decision: Decision, row: GuardedRow, { again, held }: GuardOptions): Decision {
  const looksUnsent = decision.kind === 'new' || decision.action === 'replace';
  if (!looksUnsent || row.method !== 'POST' || row.shown === undefined || again) return decision;
  const kind = row.mayBeEdited || decision.kind === 'changed' ? 'changed' : 'unchanged';
  if (row.shown === 'succeeded') {
    return kind === 'changed' ? { kind, action: 'report', why: 'shown' } : { kind, action: 'keep', why: 'kept' };
  }
  if (held === 'retry') return { ...decision, kind };
  return held === 'done' ? { kind, action: 'keep', why: 'done' } : { kind, action: 'report', why: 'shown-held' };
}

/** The run warns of a respelled row (`objectsToSpelling`). It still sends an update, but not a POST. */
function guardSpelling(decision: Decision, row: GuardedRow, { again, spelling }: GuardOptions): Decision {
  if (!row.isRespelled || again || spelling === 'new') return decision;
  if (row.call !== undefined && !startsCall(decision)) return decision;
  if (row.method !== 'POST') return { ...decision, objectsToSpelling: true };
  return { kind: row.call ? decision.kind : 'new', action: 'report', why: 'respelled', objectsToSpelling: true };
}

function guardUnfiltered(decision: Decision, { isUnfiltered }: GuardedRow): Decision {
  return isUnfiltered && startsCall(decision) ? { kind: decision.kind, action: 'report', why: 'unfiltered' } : decision;
}

/** The row follows its earlier update, if a replacement would drop a write or land before a later call. */
function guardEarlierWrite(decision: Decision, row: GuardedRow, { again, sameUrl }: GuardOptions): Decision {
  if (decision.action !== 'replace' || row.method === 'POST' || row.method === 'GET') return decision;
  const { state, match, writesMore, isOfOtherTable, isOrdered, isOvertaken } = row.call!;
  // A replacement has the position of the job that it replaces.
  const wouldPass = isOvertaken || (isOrdered && row.hasNewerCall);
  // A batch succeeds if its failed jobs have successful replacements, so another table's failure must stay.
  const isKeptFailure = state === 'failed' && match === 'edited' && (writesMore || isOfOtherTable);
  const adds = sameUrl && match === 'edited' && (state === 'waiting' || isOfOtherTable);
  // `--again` is the way to give up an unfinished call of the same table.
  const isKept = state !== 'failed' && (again ? adds && isOfOtherTable : adds || writesMore);
  return wouldPass || isKeptFailure || isKept ? { ...decision, action: 'send' } : decision;
}

/** An open call without the row's ordering key could land after the row, and bring an older value back. */
function guardOrder(decision: Decision, row: GuardedRow, options: GuardOptions): Decision {
  const { call, unorderedCall } = row;
  // `run` cannot let an edited row follow its own waiting call. Without a service, no later run would send that call.
  const cannotFollow = options.isLocal ? !call?.isOfOtherTable : row.hasOrderingKey && !options.isSubmit;
  const adds = options.sameUrl && !(unorderedCall === 'own' && cannotFollow);
  if (!unorderedCall || options.again || adds || options.isFifo || !startsCall(decision)) return decision;
  const endsOwnCall = decision.action !== 'send' || decision.recordsDone;
  return unorderedCall === 'own' && endsOwnCall ? decision : { ...decision, action: 'report', why: 'behind' };
}

function startsCall({ action }: Decision): boolean {
  return action === 'send' || action === 'replace' || action === 'retry';
}
