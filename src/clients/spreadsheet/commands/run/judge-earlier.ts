/**
 * Applies `--rule` and `--expect` to the stored answers of earlier runs. Suppose that an API answered 200 with an error
 * in the body, so yesterday's run counted those rows as succeeded. Today the user adds a rule that fails such a
 * response. The rows then become failed without a new call, and `--retry` can send them again.
 *
 * This comes before the plan of the run, which depends on the states of the rows. The calls of other files stay as they
 * are.
 */

import type { Judged } from '../../../../features/failures/judge-jobs.ts';
import { counted } from '../../../../system/counted.ts';
import { type GatherOptions, gatherCalls } from '../../submission/known-calls.ts';
import { inLookups } from '../../submission/receipts.ts';
import type { OwnKeys, Submission } from '../../submission/submission.ts';

/** The newest job of each row, in groups. For an edited row, also the job that it would replace. */
export async function* earlierJobs(
  submission: Submission,
  own: OwnKeys,
  options: GatherOptions,
): AsyncGenerator<string[]> {
  const known = await gatherCalls(submission, own, { ...options, namesAll: true });
  for await (const indexes of inLookups(known.rows.first.keys())) {
    yield [...new Set(indexes.flatMap((index) => known.callOf(index)?.name?.jobId ?? []))];
  }
}

/** Empty: nothing has changed. */
export function judgedLines({ succeeded, failed, held, unclear }: Judged): string[] {
  const changes = Object.entries({ failed, held, succeeded }).filter(([, count]) => count > 0);
  const words = changes.map(([state, count]) => `${counted(count, 'call')} now ${state}`).join(', ');
  const why = 'a rule needs a body that is cut, or a header that is not kept';
  return [
    ...(changes.length > 0 ? [`The answers of earlier runs were judged again: ${words}.`] : []),
    ...(unclear > 0 ? [`${counted(unclear, 'earlier answer')} could not be judged again: ${why}.`] : []),
  ];
}
