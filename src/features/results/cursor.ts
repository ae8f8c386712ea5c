/**
 * Cursors of the feed. Unlike the cursors of lists, they are not sealed: each tenant has its own positions, and a cursor must still
 * be understood after a restore has lost the key.
 */
import { createHash } from 'node:crypto';
import { invalidParameter } from '../../http/invalid-parameter.ts';

export interface FeedPoint {
  readonly position: number;
  /** Random. After a restore, a position is used again, but with another mark. */
  readonly mark: number;
}

export function writeCursor(tenant: string, { position, mark }: FeedPoint): string {
  const point = `${position}-${mark}`;
  // The checksum tells a damaged cursor, or another tenant's, from an expired one.
  return `${point}-${createHash('sha256').update(`${tenant} ${point}`).digest('hex').slice(0, 8)}`;
}

/** Throws a ProblemError if the text is no cursor of this tenant. */
export function readCursor(tenant: string, cursor: string): FeedPoint {
  const [, position = 0, mark = 0] = /^(\d{1,15})-(\d{1,15})-/.exec(cursor) ?? [];
  const point = { position: Number(position), mark: Number(mark) };
  if (writeCursor(tenant, point) === cursor) return point;
  throw invalidParameter('cursor', 'is neither "now" nor a cursor from this feed');
}
