/**
 * The problems of a poll for a terminal, in the service's order. `print` makes the API's text in them harmless. Pure.
 *
 *     25 jobs failed with 422: "The postcode is unknown"
 *       Fix the cause, and retry.
 *         Once the cause is fixed: sluice retry 01a2… --like 01a2… --in-doubt false
 */
import { retryOfAll } from '../library/advice/advised-retry.ts';
import type { BatchProblem } from '../library/generated/api-types.ts';
import type { BatchProgress, FailureGroup } from '../library/index.ts';
import { adviceLines, type Caller } from './advice-commands.ts';
import { batchArguments } from './batch-arguments.ts';
import { labelNote } from './failure-lines.ts';

export interface ListOptions {
  /** The kinds that the command reports itself, by their rows. */
  readonly omitted?: readonly BatchProblem['kind'][];
  /** The command names its own options for unsuccessful jobs, so these get only their titles. */
  readonly hasOwnSteps?: boolean;
  /** They have the labels of the examples. */
  readonly groups?: readonly FailureGroup[];
}

export function problemLines(batch: BatchProgress, caller: Caller, options: ListOptions = {}): string[] {
  const { batch_id: batchId, problems = [] } = batch;
  const { omitted = [], hasOwnSteps = false, groups = [] } = options;
  const lines = problems.flatMap((problem) => {
    if (omitted.includes(problem.kind)) return [];
    const title = problem.title + labelNote(groups.find(({ job_id }) => job_id === problem.job_id)?.label ?? null);
    if (hasOwnSteps && isUnsuccessful(problem)) return title;
    const texts = problem.advice_pieces?.map(({ is, text, value = batchId }) =>
      is === 'failures' ? `sluice failures ${batchArguments(value, caller)}` : text,
    );
    const advice = texts?.join('') ?? problem.advice;
    return [title, ...adviceLines({ ...problem, advice }, caller)];
  });
  const retry = hasOwnSteps ? undefined : retryOfAll(batch);
  if (retry === undefined) return lines;
  return [...lines, ...adviceLines({ advice: 'One retry covers all causes.', advised_requests: [retry] }, caller)];
}

export function isUnsuccessful({ kind }: BatchProblem): boolean {
  return kind === 'failed' || kind === 'held' || kind === 'cancelled' || kind === 'expired';
}
