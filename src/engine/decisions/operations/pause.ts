/** Where a job goes while its operation has not ended. */
import type { Follow } from '../../model/definitions/follow.ts';
import type { Next } from '../outcome/settlement.ts';

/** An operation of an hour then costs about 40 polls. */
const longestPauseMs = 300_000;

export const heldForOperation: Next = { kind: 'held', reason: 'operation_unknown' };

/** @param askedMs the Retry-After of the last response */
export function nextPoll({ every_s, for_s }: Follow, ageMs: number, askedMs: number | null): Next {
  if (ageMs > for_s * 1000) return heldForOperation;
  const delayMs = Math.ceil(Math.max(Math.min(ageMs / 4, longestPauseMs), every_s * 1000, askedMs ?? 0));
  return { kind: 'scheduled', delayMs, reason: 'following' };
}
