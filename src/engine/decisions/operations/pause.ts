/**
 * Decides when Sluice next polls an operation. The pause is a quarter of the operation's age, up to five minutes, so a
 * poll after 40 s is followed by one 10 s later. It is never shorter than `every_s` of the `follow` rule, or than a
 * Retry-After. Once the operation is older than `for_s`, the job is held for a person instead.
 */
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
