/** Where a job goes while its operation has not ended. */
import type { Follow } from '../../model/definitions/follow.ts';
import { pollPauseMs } from '../outcome/retry-policy.ts';
import type { Next } from '../outcome/settlement.ts';

export const heldForOperation: Next = { kind: 'held', reason: 'operation_unknown' };

/** @param askedMs the Retry-After of the last response */
export function nextPoll({ every_s, for_s }: Follow, ageMs: number, askedMs: number | null): Next {
  if (ageMs > for_s * 1000) return heldForOperation;
  return {
    kind: 'scheduled',
    delayMs: pollPauseMs(ageMs, Math.max(every_s * 1000, askedMs ?? 0)),
    reason: 'following',
  };
}
