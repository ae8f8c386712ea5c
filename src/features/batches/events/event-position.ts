/**
 * The position of a client in the events of a batch, used as the id of an event. It is a snapshot of the database: the
 * transactions that had committed. A transaction that commits late is therefore neither missed nor reported twice. The position
 * has the same meaning in every replica and after a restart. It includes the timeline of the server, because a promoted standby can
 * use numbers of transactions again.
 *
 * One round reports, in the order of the items, what has changed between two snapshots. The position of an interrupted round
 * has both snapshots and the last reported item.
 */

/** A snapshot of PostgreSQL (`xmin:xmax:xip,…`) with its timeline in front (`1/…`). Numbers of transactions are safe integers. */
export interface Snapshot {
  /** 0: the server does not say. */
  readonly timeline: number;
  /** All transactions below this number had ended. */
  readonly xmin: number;
  /** No transaction from this number on had ended. */
  readonly xmax: number;
  /** The transactions between `xmin` and `xmax` that were still open. */
  readonly open: readonly number[];
}

export interface EventPosition {
  /** Everything that had committed here has been reported. */
  readonly from: Snapshot;
  /** The round that was broken off; null: none is. */
  readonly round: { readonly to: Snapshot; readonly index: number } | null;
  /** The end of the batch has been reported too. */
  readonly done: boolean;
}

/** Nothing has been reported. */
export const startPosition: EventPosition = {
  from: { timeline: 0, xmin: 1, xmax: 1, open: [] },
  round: null,
  done: false,
};

/** The position, or the start if the position comes from another database, for example from before a restore or a failover. */
export function positionIn({ timeline, xmax }: Snapshot, position: EventPosition): EventPosition {
  const { round, from } = position;
  const latest = round?.to ?? from;
  return latest.timeline === timeline && latest.xmax <= xmax ? position : startPosition;
}

/** Whether what a transaction wrote can be seen in a snapshot. */
export function isVisible({ xmin, xmax, open }: Snapshot, transaction: number): boolean {
  return transaction < xmin || (transaction < xmax && !open.includes(transaction));
}

/** Throws a RangeError if the text is not a snapshot. */
export function parseSnapshot(text: string): Snapshot {
  const snapshot = snapshotOf(text);
  if (snapshot === null) throw new RangeError(`no snapshot of transactions: ${text}`);
  return snapshot;
}

function snapshotOf(text: string): Snapshot | null {
  const match = /^(?:(\d{1,10})\/)?(\d{1,16}):(\d{1,16}):((?:\d{1,16}(?:,\d{1,16})*)?)$/.exec(text);
  if (match === null) return null;
  const [, timeline = 0, xmin, xmax, open] = match;
  const snapshot = {
    timeline: Number(timeline),
    xmin: Number(xmin),
    xmax: Number(xmax),
    open: open === '' ? [] : open!.split(',').map(Number),
  };
  const safe = [snapshot.xmin, snapshot.xmax, ...snapshot.open].every(Number.isSafeInteger);
  return safe && snapshot.xmin <= snapshot.xmax ? snapshot : null;
}

function textOf({ timeline, xmin, xmax, open }: Snapshot): string {
  return `${timeline}/${xmin}:${xmax}:${open.join(',')}`;
}

const endMark = '~done';

export function eventId({ from, round, done }: EventPosition): string {
  const middle = round === null ? '' : `~${textOf(round.to)}~${round.index}`;
  return `${textOf(from)}${middle}${done ? endMark : ''}`;
}

/** null: not an id from `eventId`. */
export function parseEventId(id: string): EventPosition | null {
  const done = id.endsWith(endMark);
  const [first = '', to, index, ...rest] = (done ? id.slice(0, -endMark.length) : id).split('~');
  const from = snapshotOf(first);
  if (from === null || rest.length > 0) return null;
  if (to === undefined) return { from, round: null, done };
  const upTo = snapshotOf(to);
  if (upTo === null || done || index === undefined || !/^\d{1,10}$/.test(index)) return null;
  return { from, round: { to: upTo, index: Number(index) }, done };
}
