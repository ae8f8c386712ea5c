/**
 * Decides the `Fate` of a job that has no result of its own in the response to its pack. What is true of the call need
 * not be true of each job. If 100 creates get a 409 because one record exists, the API may have stored the other 99. So
 * these jobs are in doubt, and do not simply fail. If they are repeatable, they go again in packs of half the size. A
 * 413 splits them too, and a 429 means for each job what it means for the call.
 *
 * A rule that calls a 409 a success applies only to a job that was sent alone. With 403 in `split_on`, a pack also splits
 * if the whole quota is spent, so its jobs need more calls after the reset.
 *
 * The worker, the advice, and a new judgement of stored responses all use this file. docs/reference/packs.md lists the
 * common cases.
 */
import { isServerFailure } from '../../../system/job-values.ts';
import type { Meaning } from '../../model/definitions/rule.ts';
import { effectOfError } from '../outcome/doubts/effect.ts';

export interface WholeResponse {
  /** `unlisted`: its lists leave the job in doubt. `lost`: no whole response came. */
  readonly meaning: Meaning | 'unlisted' | 'lost';
  /** 0: there is none. */
  readonly status: number;
  /** The index of the upstream's rule that gave the meaning. null: no rule has matched. */
  readonly rule: number | null;
  /** A list in the body reports a success for some job. */
  readonly reportsSuccess?: boolean;
}

export interface Member {
  readonly isRepeatable: boolean;
  readonly isSealed: boolean;
  readonly splitOn: readonly number[];
}

export type Fate =
  /** The response means for the job what it means for an ordinary call. */
  | 'as_the_call'
  /** The API has applied nothing, so the job goes again in a smaller pack. */
  | 'splits'
  /** The same, although the API may have applied the job. Only a repeatable job gets this fate. */
  | 'splits_in_doubt'
  /** One job may have caused the refusal, and the API may have applied the others. */
  | 'refused_in_doubt'
  /**
   * The API may have applied the job. A repeatable job goes again, and splits in place of its last attempt. Any other
   * job goes again in a sealed pack, searches the API for its record, or is held for a person.
   */
  | 'in_doubt';

/** With these statuses, some APIs refuse a whole call because of one element, and some store the other elements anyway. */
const refusalsOfOne = [400, 409, 422];
const tooLarge = 413;

export function fateOf(response: WholeResponse, { isRepeatable, isSealed, splitOn }: Member): Fate {
  const { status, rule, reportsSuccess = false } = response;
  // One element can be over a daily limit. So with a sign of that, a 403 for a spent quota counts as any other 403.
  const isOfOne = response.meaning === 'unavailable' && rule === null && (splitOn.includes(status) || reportsSuccess);
  const meaning = isOfOne && (isRepeatable || !isSealed) ? 'fail' : response.meaning;
  const is2xx = status >= 200 && status <= 299;
  const refused = isRepeatable ? 'splits_in_doubt' : 'refused_in_doubt';
  // A 413, or a status in `split_on`, means that the API has applied nothing. A 2xx counts only if a rule fails it.
  // Otherwise, every garbled success would be sent again.
  const appliesNothing = (status === tooLarge || splitOn.includes(status)) && (!is2xx || meaning === 'fail');
  const isRefusal = meaning === 'fail' || meaning === 'unlisted';

  if (meaning === 'lost') return 'in_doubt';
  if (isNotHandled(meaning, status)) return reportsSuccess && !isRepeatable && !isSealed ? refused : 'as_the_call';
  if (meaning === 'hold') return 'as_the_call';
  if (appliesNothing && !isSealed) return reportsSuccess ? refused : 'splits';
  if (meaning === 'success') return is2xx ? 'as_the_call' : refused;
  if (isRefusal && (appliesNothing || refusalsOfOne.includes(status))) return refused;
  if (isRepeatable && status === 500 && (rule === null || isRefusal)) return refused;
  if (meaning === 'fail') return reportsSuccess || (isSealed && !isRepeatable) ? refused : 'as_the_call';
  return 'in_doubt';
}

/** Whether the API has turned the call away without working on it, as with a 429, a 401 or a 503. */
function isNotHandled(meaning: WholeResponse['meaning'], status: number): boolean {
  if (meaning === 'retry') return !isServerFailure(status) || effectOfError(status) !== 'in_doubt';
  return meaning === 'throttle' || meaning === 'stop' || meaning === 'unavailable';
}

export function refusalText(size: number): string {
  return `the API has refused a pack of ${size} jobs, and may have applied some of them`;
}
