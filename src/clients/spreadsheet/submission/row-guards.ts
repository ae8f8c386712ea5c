/**
 * Corrects a decision of `decideRow`, for five dangers that the state of the row's call does not show. For
 * example, a user runs yesterday's output file in another folder. No call is known there, so each POST looks new. But
 * the row's `state` cell says `succeeded`, so the row is not sent.
 */
import type { NotSent } from '../../../system/text-file/not-sent.ts';
import { type Decision, decideRow, isInDoubt, type KnownCall, type RowFacts, type RowOptions } from './decide-row.ts';

export interface GuardedRow extends RowFacts {
  /** The row's own `state` cell, if the input is the output of an earlier run. */
  readonly shown?: 'succeeded' | 'held' | undefined;
  /** An earlier POST fits no row of the file. So a row that looks new may be an edited form of that POST. */
  readonly mayBeEdited?: boolean;
  /** The row looks unsent, but an earlier POST had its `--key-column` cell in another spelling: `101` for `101.0`. */
  readonly isRespelled?: boolean;
  /** It is a DELETE whose query has only empty cells, as in `/members?email=`, so it could delete every record. */
  readonly isUnfiltered?: boolean;
}

export interface GuardOptions extends RowOptions {
  readonly spelling?: 'new' | undefined;
  readonly isLocal?: boolean | undefined;
  readonly isFifo?: boolean | undefined;
}

export function decideWithGuards(row: GuardedRow, options: GuardOptions): Decision {
  const guards = [guardStateCell, guardSpelling, guardUnfiltered, guardReplacement, guardOrder];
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

/** The earlier call stays if it may be for another store, or if a replacement would drop a write or pass a later call. */
function guardReplacement(decision: Decision, row: GuardedRow, { held, isLocal }: GuardOptions): Decision {
  if (row.call === undefined) return decision;
  const { state, match, writesMore, hasOtherHeaders, hasUnknownHeaders, isOrdered, isOvertaken } = row.call;
  const advisesReplace = decision.action === 'report' && decision.why === 'waiting';
  if (advisesReplace && ((hasOtherHeaders && !isLocal) || hasUnknownHeaders)) return { ...decision, why: 'headers' };
  if (decision.action !== 'replace') return decision;
  const isPost = row.method === 'POST';
  // The user has asked to send this very POST again, perhaps because a header was wrong.
  const isRepeat = isPost && (held === 'retry' || (state === 'failed' && match === 'same'));
  const mayBeOfOtherStore = (hasOtherHeaders || hasUnknownHeaders) && !isRepeat;
  // A replacement has the position of the job that it replaces.
  const wouldPass = isOvertaken || (isOrdered && row.hasNewerCall);
  if (!mayBeOfOtherStore && !writesMore && !wouldPass) return decision;
  // Without a service, that POST leaves only if its own file runs again, and no command could cancel it.
  const isUnclear = state === 'waiting' && mayBeOfOtherStore && ((isPost && !isLocal) || hasUnknownHeaders);
  return isUnclear ? { ...decision, action: 'report', why: 'headers' } : { ...decision, action: 'send' };
}

/** A call without the row's ordering key could land after the row, and bring an older value back. */
function guardOrder(decision: Decision, { call, unorderedCall }: GuardedRow, options: GuardOptions): Decision {
  // Without a service, that call leaves only if its own file runs again.
  if (!unorderedCall || (options.again && options.isLocal) || options.isFifo || !startsCall(decision)) return decision;
  if (unorderedCall === 'other') return { ...decision, action: 'report', why: 'behind' };
  const endsOwnCall = decision.action !== 'send' || decision.recordsDone;
  return endsOwnCall ? decision : { ...decision, action: 'report', why: whyOwnCallStays(call!, options) };
}

/** It advises `--replace` only if that option would cancel the call. */
export function whyOwnCallStays(call: KnownCall, { replace, isSubmit }: GuardOptions): NotSent {
  if (call.state === 'running') return 'running';
  if (isInDoubt(call)) return isSubmit ? 'behind' : 'held';
  return replace || call.writesMore || call.hasOtherHeaders ? 'behind' : 'waiting';
}

function startsCall({ action }: Decision): boolean {
  return action === 'send' || action === 'replace' || action === 'retry';
}
