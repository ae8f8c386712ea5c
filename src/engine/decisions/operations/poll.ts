/**
 * An API has accepted a call, and does the work later. Sluice polls that operation with a GET such as `/tasks/7`, and
 * this file reads each response. If `{"status": "succeeded"}` matches a rule of the upstream's `follow`, the operation
 * has ended (`findEnding`). After `{"status": "processing"}`, a 429 or a 500, the job polls again later (`decidePoll`).
 *
 * Invariants:
 * - Only a rule of `follow` ends an operation. Until then, the job is polled or held, and never sent again or failed.
 * - The deciding response counts as the response to the job's call, and goes through the usual decisions (`ending.ts`).
 */
import { isDeepStrictEqual } from 'node:util';
import { isServerFailure } from '../../../system/job-values.ts';
import { storedPhrases } from '../../../system/stored-phrases.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { Ending, Follow } from '../../model/definitions/follow.ts';
import { conditionsOf } from '../../model/definitions/rule.ts';
import type { JobAt, Operation } from '../../model/jobs/job.ts';
import { type CallResult, isWithdrawn, type UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { throttleOf } from '../outcome/decide-answer.ts';
import { tryForMs } from '../outcome/give-up.ts';
import { describeStop } from '../outcome/lookups/refused-question.ts';
import { readAnswer, readRetryAfter, requestedDelayMs } from '../outcome/meaning.ts';
import { applyRules } from '../outcome/rules.ts';
import {
  type SettleContext,
  type SettledCall,
  type SettledJob,
  type Settlement,
  spendNothing,
} from '../outcome/settlement.ts';
import type { PollResult } from '../outcome/step-result.ts';
import { findSuspectPage } from '../outcome/suspects/suspect.ts';
import { heldForOperation, nextPoll } from './pause.ts';

export type Polled = Settlement & PollResult;

/**
 * Finds the `follow` rule that began the operation. The definition may have changed since, so the rule is found by its
 * conditions, or else by its `get`.
 */
export function followOf({ get, when }: Pick<Operation, 'get' | 'when'>, { rules }: Upstream): Follow | undefined {
  const alike = rules.filter((rule) => rule.follow !== undefined && isDeepStrictEqual(conditionsOf(rule), when));
  return (alike[0] ?? rules.find(({ follow }) => follow?.get === get))?.follow;
}

/**
 * Runs before a poll. If the upstream's address or rules have changed so that the operation cannot be polled, the job
 * is held for a person. null: the poll may be sent.
 */
export function refusePoll(job: JobAt<'poll'>, upstream: Upstream): Polled | null {
  const { operation } = job;
  if (operation.hasMoved) {
    return { ...spendNothing(job, null), next: { kind: 'held', reason: 'upstream_changed' } };
  }
  if (followOf(operation, upstream) === undefined) return withoutRule(job);
  return operation.pack !== null && !job.pack ? withoutRule(job, 'entry of packs') : null;
}

function withoutRule(job: SettledJob, what = 'follow rule'): Polled {
  return { ...unclear(job, `the ${what} of its operation is gone`), next: heldForOperation };
}

/** null: the response does not say that the operation has ended. */
export function findEnding(
  operation: Operation,
  upstream: Upstream,
  result: CallResult,
  accept?: string,
): Ending | null {
  if (result.kind !== 'answered' || result.bodyError !== undefined) return null;
  const { answer } = result;
  // A proxy's page, such as a sign-in form with the status 200, says nothing about the operation.
  if (findSuspectPage(answer, accept) !== null) return null;
  const match = applyRules(followOf(operation, upstream)!.rules, answer, { isOfOperation: () => true });
  return match?.isSure && isAboutOperation(match.rule, answer, upstream) ? match.rule.then : null;
}

/**
 * Whether the matching rule speaks of the operation, and not of the poll itself. Usually it does. There are two
 * exceptions:
 * - The API has refused the poll, as with a 429, which a broad rule such as `{"status": "4xx", "then": "fail"}` matches
 *   too. That counts only if the rule names the exact status.
 * - A 2xx is a refusal by the upstream's general rules, or they deny the success that this rule reports. That counts
 *   only if the rule names a value in the body, such as `"status": "succeeded"`.
 */
function isAboutOperation(ending: Follow['rules'][number], answer: UpstreamAnswer, upstream: Upstream): boolean {
  const { meaning, rule } = readAnswer(answer, upstream, 0);
  const isRefused = meaning === 'throttle' || meaning === 'stop' || meaning === 'unavailable';
  if (answer.status > 299) return !isRefused || [ending.status].flat().includes(answer.status);
  const isContradicted = ending.then === 'success' && rule !== null && meaning !== 'success';
  const namesValue = Object.values(ending.body ?? {}).some((value) => typeof value !== 'object');
  return namesValue || !(isRefused || isContradicted);
}

/** For a poll that has not ended the operation. */
export function decidePoll(
  job: SettledJob,
  upstream: Upstream,
  result: SettledCall,
  { nowWallMs }: SettleContext,
): Polled {
  const operation = job.operation!;
  const follow = followOf(operation, upstream);
  if (follow === undefined) return withoutRule(job);
  // `for_s` says how long the job polls before it is held. A refused or failed poll has learnt nothing, so it gets at
  // least the time for which a failing call is retried. Otherwise, an outage would hold the job.
  const longerFollow = { ...follow, for_s: Math.max(follow.for_s, tryForMs(job, upstream) / 1000) };
  if (result.kind !== 'answered') {
    const error = 'error' in result ? result.error : 'the worker lost its lease';
    if (result.kind !== 'lease_expired' && isWithdrawn(result)) return spendNothing(job, null);
    // A crash or a shutdown says nothing about the API, so it holds no job.
    const isOurs = result.kind === 'lease_expired' || (result.kind === 'no_answer' && result.reason === 'aborted');
    return { ...unclear(job, error), next: nextPoll(longerFollow, isOurs ? 0 : operation.ageMs, null) };
  }
  const { answer, bodyError } = result;
  const reading = readAnswer(answer, upstream, nowWallMs);
  const { meaning, status, retryAfter } = reading;
  const seen = `${storedPhrases.pollStatus} ${status}`;
  const askedMs = requestedDelayMs(retryAfter) ?? requestedDelayMs(readRetryAfter(answer, upstream, nowWallMs));
  const failed: Polled = {
    ...unclear(job, bodyError ?? seen),
    next: nextPoll(longerFollow, operation.ageMs, askedMs),
  };
  // The API has refused the poll, or the poll has failed. The longer time of `longerFollow` applies.
  if (meaning === 'throttle') {
    return { ...failed, verdict: 'throttled', reception: 'refused', throttle: throttleOf(retryAfter, upstream) };
  }
  if (meaning === 'unavailable') return { ...failed, code: 'unavailable' };
  const answered = { ...failed, answeredWithoutThrottle: true };
  if (meaning === 'stop')
    return { ...answered, reception: 'refused', error: describeStop(seen, answer, reading, upstream) };
  if (isServerFailure(status) || bodyError !== undefined) return answered;
  // The API has handled the poll, but no rule reports an ending. The usual `for_s` applies.
  const next = nextPoll(follow, operation.ageMs, askedMs);
  if (status > 299) return { ...answered, next, reception: 'answered' };
  const error = next === heldForOperation ? 'no rule of follow has matched a poll within its for_s' : null;
  return { ...answered, next, verdict: 'working', reception: 'answered', error };
}

function unclear(job: SettledJob, error: string | null): Polled {
  return { ...spendNothing(job, error), verdict: 'unclear', reception: 'failed' };
}
