/**
 * The reasons why a run refuses to send a row, each with its message and remedy. For example, a row was edited after
 * its POST had succeeded, so sending it would create a second record.
 *
 * A batch needs one item for each row, so such a row becomes an item that the service rejects. Its idempotency key ends
 * in the reason, here `~not-sent-edited`. So the service's error has the row's message, and any program that reads the
 * batch later can write it into the output (`plannedEntry`).
 */
import { addOption, option, type Sentence, sentence, terminalOption, textOf, wording } from './sentence.ts';

/** Why a row is not sent: it would repeat a POST, its call is still open, or a step after `decideRow` stops it. */
export type NotSent = RepeatsPost | 'waiting' | 'running' | 'held' | 'behind' | 'headers' | StoppedLater;
type RepeatsPost = 'edited' | 'reshaped' | 'rekeyed';
type StoppedLater = 'shown' | 'shown-held' | 'respelled' | 'unfiltered' | 'later';

interface Words {
  /** The row's `state` in the output. */
  readonly state: 'rejected' | 'held';
  readonly isEdit?: true;
  readonly cause: Sentence;
  readonly remedy: Sentence;
}

const alone = sentence`To send it anyway, run a table with only such rows, with ${terminalOption('--again')}. That makes a second POST`;
const check = sentence`Check that at the API, and then ${addOption('--held-done')} or ${terminalOption('--retry-held')}`;
const decide = wording(
  textOf(check),
  'Choose “Decide these calls” in the earlier batch, and then run the table again. A retry there sends the row as it was before the edit; "sluice run --retry-held" sends the edited row instead',
);

export const notSentWords: Readonly<Record<NotSent, Words>> = {
  edited: {
    state: 'rejected',
    isEdit: true,
    cause: 'the call before the edit has succeeded or is suspect',
    remedy: alone,
  },
  waiting: {
    state: 'rejected',
    isEdit: true,
    cause: 'the call before the edit can still be sent',
    remedy: sentence`To send the edited row instead, ${wording('add', 'choose')} ${option('--replace')}. If the earlier call is wanted, let it end first. Without a service, that needs a run of the earlier table`,
  },
  headers: {
    state: 'rejected',
    cause: 'the waiting call of this id may have other headers, and so be for another store',
    remedy: sentence`If it is, add the store's column to ${option('--key-column')}. If it is not wanted, cancel that call, and ${addOption('--retry')}`,
  },
  running: {
    state: 'rejected',
    isEdit: true,
    cause: 'the call before the edit is in flight',
    remedy: 'Run the table again when that call has ended. Without a service, run it once without the edit',
  },
  held: { state: 'held', cause: 'the call before the edit may have taken effect', remedy: decide },
  behind: {
    state: 'rejected',
    cause: 'an earlier call to its record can still be sent, and could overwrite it',
    remedy: sentence`Send the table again when that call has ended${wording('. If it is held or has failed, find its key with "sluice failures BATCH" for the earlier batch, and give up its values with "sluice job dismiss KEY"; a retry would write them', ', or is cancelled or dismissed')}. If the calls add values and overwrite none, say so with ${option('--same-url')} send${wording('. Without a service, run the earlier table first, or pass its call with "run --again", which sends every row anew', '')}`,
  },
  reshaped: {
    state: 'rejected',
    cause: 'an earlier POST differs only by gained or lost columns, or by the form of a cell, such as 12.5 for 12.50',
    remedy: sentence`If these are the same rows, keep ${option('--columns')} same in the command; their new cells are not sent. If they are new, add ${option('--columns')} new, or ${terminalOption('--again')} for rows that a result shows as succeeded`,
  },
  rekeyed: {
    state: 'rejected',
    cause: 'the same POST was sent under another id, or without one',
    remedy: sentence`If these are new records, such as next month's equal rents, add ${option('--columns')} new. If they were sent already, remove them, or go on with the earlier ${option('--key-column')} or ${option('--merge-equal')}`,
  },
  respelled: {
    state: 'rejected',
    cause: 'the key cell is another spelling of the key of an earlier POST',
    remedy: sentence`If these are the same rows, restore the earlier spelling in just these rows, because each row must keep the spelling that it was sent with. If they are new, ${wording('add --spelling new', 'choose “They are new rows”')}`,
  },
  unfiltered: {
    state: 'rejected',
    cause: 'all cells in the query are empty, so the API may apply the call to every record',
    remedy: sentence`Fill the cells or remove the row. If the call is meant, ${wording('add --empty-query send', 'choose “Send them with an empty query”')}`,
  },
  shown: {
    state: 'rejected',
    cause: 'the table shows that the POST has succeeded, maybe before an edit',
    remedy: alone,
  },
  'shown-held': { state: 'held', cause: 'the table shows that the POST may have taken effect', remedy: check },
  later: {
    state: 'rejected',
    cause: sentence`${option('--first')} limits this run`,
    remedy: 'Run the file again to continue',
  },
};

/** Only earlier releases gave the reason `forgotten`, but their batches may still be read. */
const storedWords: Readonly<Record<string, Pick<Words, 'state' | 'cause'> & Partial<Words>>> = {
  ...notSentWords,
  forgotten: { state: 'rejected', cause: 'the service has made this POST under another or a forgotten key' },
};

export interface PlannedEntry {
  readonly state: Words['state'] | 'succeeded';
  readonly reason: string;
  readonly message: string;
  readonly remedy?: Sentence | undefined;
}

/** What the output says for the item with this key. undefined: it is an ordinary item. */
export function plannedEntry(key: string | null): PlannedEntry | undefined {
  const why = /~not-sent-([a-z-]+)$/.exec(key ?? '')?.[1] ?? '';
  // The row needs no call: the input shows it as succeeded (`kept`), or the user has said so with `--held-done`.
  if (why === 'kept' || why === 'done') return { state: 'succeeded', reason: why, message: '' };
  if (!Object.hasOwn(storedWords, why)) return undefined;
  const { state, cause, remedy, isEdit } = storedWords[why]!;
  const reason = state === 'held' ? 'replaced_outcome_unknown' : isEdit ? 'cannot_replace' : 'not_sent';
  return { state, reason, message: `not sent, because ${textOf(cause)}`, remedy };
}
