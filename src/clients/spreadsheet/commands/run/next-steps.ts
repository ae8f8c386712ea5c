/**
 * Writes the advice at the end of a run in which rows have failed or are held. If the API refused rows 3 and 9 with
 * 422, the advice is "Correct rows 3, 9 and run again". If a retry can help, it is to add `--retry`. A held call may
 * have taken effect, so the user must first check at the API, and then add `--held-done` or `--retry-held`.
 *
 * Advice must never lead to a second effect of a call, or to the same refusal again.
 */

import { maxGroups } from '../../../../features/failures/max-groups.ts';
import { signsOfEffect } from '../../../../system/effect-question.ts';
import { storedPhrases } from '../../../../system/stored-phrases.ts';
import { areHeldForPolls, areHeldOvertaken, needsOtherCommand } from '../../../commands/failure-lines.ts';
import { errorAdvice } from '../../../in-process/error-advice.ts';
import type { FirstFailures } from '../../../in-process/service/first-calls.ts';
import { advisedRetry, allowsPlainRetry, needsConsent, retryOfAll } from '../../../library/advice/advised-retry.ts';
import type { BatchProgress, FailureGroup } from '../../../library/index.ts';
import { hasRows } from '../../submission/submission.ts';
import type { Outcome, Run } from './send-calls.ts';
import { maxRows, rowList } from './suspect-rows.ts';

export interface NextSteps {
  /** For stderr. */
  readonly hints: readonly string[];
  /** For stdout: the advice to add `--retry`, if that can help. */
  readonly retry: readonly string[];
  /** For stdout: the list of held rows. */
  readonly held: readonly string[];
}

/**
 * Statuses that are about the account, the address or the moment. With any other 4xx, the API refuses the row's data.
 */
const notAboutTheRow = [401, 402, 403, 405, 407, 408, 421, 423, 425, 426, 429];

const overtakenHeld =
  'Later calls have overtaken them, so they cannot be sent again. Add --held-done if they took effect.';

/**
 * `local` is set if this process has made the calls itself, without a running service. `calls.unit` is "row" or "line".
 * @param groups the failed and held jobs of the batch, grouped by their cause
 */
export function nextSteps(
  { calls, local, options }: Run,
  { batch, rows }: Outcome,
  groups: readonly FailureGroup[],
): NextSteps {
  // The list of groups is limited. If it is full, a missing group may have calls that took effect, so a retry may be
  // unsafe.
  const hasAllCauses = groups.length < maxGroups;
  // First, the failed rows that the user should correct. There are none if the run gave up because its first calls all
  // failed, since the mistake is then probably in the command.
  const refusals = hasAllCauses && hasRows(calls) && !local?.gaveUp.aborted ? groups.filter(isRefusal) : [];
  // A failed call that is `in_doubt` may have taken effect, so a corrected row could create its record twice, unless
  // the service itself advises the correction (`step`). A row knows only its status and not its group. So if such a
  // group has the status 409, no row with a 409 is listed.
  const failedInDoubt = groups.filter(
    ({ state, in_doubt, step }) => state === 'failed' && in_doubt > 0 && step !== 'correct',
  );
  const isRefused = (status: number) =>
    refusals.some((group) => group.status === status) && !failedInDoubt.some((group) => group.status === status);
  const listOf = (indexes: number[]) =>
    rowList(
      calls.unit,
      indexes.map((index) => calls.numberOf(index)),
    );
  const [refused, held] = [rows.first(maxRows + 1, 'failed', isRefused), rows.first(maxRows + 1, 'held')];
  // Second, the other unsuccessful rows, for which `--retry` may help. Only whether there is one matters. A job that a
  // newer value for its record has superseded needs no retry.
  const others =
    rows.first(1, 'failed', (status) => !isRefused(status)).length +
    batch.jobs.expired +
    batch.jobs.cancelled -
    (batch.superseded ?? 0);
  const heldGroups = groups.filter(({ state }) => state === 'held');
  // Third, the held rows. `mayRepeat`: sending one again could repeat its effect. That is assumed if more rows than
  // jobs are held, which happens when a row was edited after its call.
  const mayRepeat =
    rows.count('held') > batch.jobs.held ||
    !hasAllCauses ||
    heldGroups.length === 0 ||
    !heldGroups.every(allowsPlainRetry);
  // With a service, some held jobs need a step that `run` has no option for. Their rows are listed without advice.
  const isBeyondRun = !local && heldGroups.some(needsOtherCommand);
  const isInDoubt = held.length > 0 && mayRepeat;
  // A held call is overtaken if a later call for its record has been sent. A retry skips it.
  const isOvertaken = rows.count('held') <= batch.jobs.held && areHeldOvertaken(groups);
  const heldAdvice = isInDoubt
    ? `A held call may have taken effect. Check that at the API; --retry-held sends it again. ${signsOfEffect()}`
    : `Correct the cause, and then add --retry-held${areHeldForPolls(groups) ? ', which only polls again' : ''}.`;
  const heldStep = isBeyondRun ? '' : ` ${isOvertaken ? overtakenHeld : heldAdvice}`;
  const correct = `Correct ${listOf(refused)} and run again. The API refused ${refused.length === 1 ? 'it' : 'them'}, and ${options.out} says why.`;
  const decide = `Add --held-done if the held calls took effect, or --retry-held if they did not. Both take a list of ${calls.unit}s, like 20,47 or 3-9.`;
  // Without a service, some errors get a hint of their own, including the one at which the run gave up.
  const causes = local ? [...groups, local.gaveUp.reason as FirstFailures | undefined] : [];
  return {
    hints: [
      ...errorAdvice(causes.flatMap((cause) => cause?.message ?? [])),
      ...(refused.length > 0 ? [correct] : []),
      ...(isInDoubt && !isOvertaken && !isBeyondRun ? [decide] : []),
    ],
    retry: others > 0 && hasAllCauses ? retryAdvice(groups, batch) : [],
    held: held.length > 0 ? [`Held: ${listOf(held)}.${heldStep}`, ...vanishedAdvice(groups)] : [],
  };
}

/** `--retry` sends the unsuccessful rows of all groups, so it is advised only if it is safe for each group. */
function retryAdvice(groups: readonly FailureGroup[], batch: BatchProgress): string[] {
  const sent = groups.filter(({ state, overtaken }) => state !== 'held' && !overtaken);
  if (sent.length === 0 || !(sent.every(allowsPlainRetry) || retryOfAll(batch))) return [];
  if (sent.every((group) => !needsConsent(advisedRetry(group)))) return ['To send the failed rows again, add --retry.'];
  return ['If you still want the unsuccessful rows, add --retry. They arrive after the rows that were sent since.'];
}

/**
 * An API has accepted a call for later, and now answers the polls for its result with 404 or 410. `--retry-held` would
 * only poll again, and hold the row again, so this gives other advice.
 */
function vanishedAdvice(groups: readonly FailureGroup[]): string[] {
  const [status] = groups
    .filter(({ retry_polls, overtaken }) => retry_polls && !overtaken)
    .flatMap(({ message }) => message?.match(`${storedPhrases.pollStatus} (404|410)`)?.[1] ?? []);
  if (status === undefined) return [];
  return [
    `A poll got a ${status}, so check follow.get. If it is right, the API has forgotten the operation. Add --held-done if the work was done.`,
    `If a second call does no harm, add {"status":${status},"then":"fail"} to follow.rules. Then --retry-held fails the row, and a run with --retry sends it again.`,
  ];
}

/**
 * Whether the API has refused the data of these rows, as with a 422. It does not count if a rule in the upstream's
 * definition has failed the job (`rule`), because that response may be a throttle.
 */
function isRefusal({ status, reason, rule, operation_ended }: FailureGroup): boolean {
  // This status is from a poll for the result of an accepted call. It says nothing about the row.
  if (operation_ended && (status === 404 || status === 410)) return false;
  const isAboutTheRow = status !== null && status >= 400 && status < 500 && !notAboutTheRow.includes(status);
  return isAboutTheRow && reason === 'rejected_by_upstream' && rule == null;
}
