/** What has happened in the nights of one seed. */

/** Each of these must occur in some story without a list. */
export const events = [
  'a row comes',
  'a row changes',
  'a row returns',
  'a row goes',
  'a row returns after its key was adopted',
  'a row causes a 404 for its record',
  'an upsert creates a record',
  'a call archives a record',
  'a call restores an archived record',
  'a record with a password is updated',
  'a read finds a record',
  'a read finds no record',
  'a lookup finds a half-made record',
  'the API stores half a record',
  'the API sends an unknown page',
  'the API refuses',
  'the API loses a response',
  'the API loses a call',
  'the API sends a captcha page',
  'the API reuses an id',
  'the API is down',
  'the API has a spell of 404',
  'a person deletes a record',
  'a person creates a foreign record',
  'a person corrects a row',
  'a person retries a job',
  'a person replaces a job',
  'a person sends a receipt with a body',
  'a person sends a receipt without a body',
  'a person adopts an id',
  'a person reports a missing record',
  'a person ends the jobs of a lost state',
  'a person says that the API has lost records',
  'a person acts during a run',
  'a runner starts with --new although its records exist',
  'a run resends all rows',
  'a run is killed',
  'a run does not wait',
  'runs overlap',
  'the state is lost',
  'the state is restored',
  'keys expire',
  'batches expire',
] as const;

/** Each of these must occur in some story with a list. */
export const listEvents = [
  'a person edits a record',
  'a person trashes a record',
  'a person renames a record',
  'a person swaps two keys',
  'a person makes a record',
  'a person doubles a record',
  'a person acts during a reading',
  'a person takes a record out of the trash',
  'a person keeps one of several records',
  'a person starts a state from the list',
  'a record slips between two pages',
  'the list lags',
  'the list repeats a record',
  'a page fails',
  'the first reading fails',
  'a later reading fails',
  'a run pauses for the list',
  'a run reports differs',
  'a run reports unlisted',
  'a run reports listed_twice',
  'a run reports id_reused',
] as const;

/** Each of these must occur in some story that begins with pitfalls. */
export const pitfallEvents = [
  'a total reveals wrong paging',
  'a new record stops a run',
  'a new record reveals wrong options',
  'a person corrects the key',
  'a person takes the password out of the updates',
  'a person leaves rewritten keys unchecked',
  'a person deletes a doubled record',
  'a person corrects a row while its update fails',
] as const;

/** Each of these must occur in some story with a hard trial. */
export const trialEvents = [
  'page 0 reveals wrong paging',
  'an escaped key stops a run',
  'the answer to a create has no id',
  'a first create is suspect',
  'a first create gets no response',
  'a first create is slow',
  'a trial has no result',
] as const;

/** These must occur both without a list and with one. */
export const sharedEvents: readonly Event[] = [
  'a person deletes a record',
  'a person creates a foreign record',
  'the API loses a response',
  'the API reuses an id',
  'a run is killed',
  'runs overlap',
  'the state is lost',
  'the state is restored',
];

export type Event = (typeof events | typeof listEvents | typeof pitfallEvents | typeof trialEvents)[number];

export class Story {
  readonly lines: string[] = [];
  readonly events: Event[] = [];

  tell(event: Event, detail = ''): void {
    this.events.push(event);
    this.note(detail === '' ? event : `${event}: ${detail}`);
  }

  note(line: string): void {
    this.lines.push(line);
  }
}
