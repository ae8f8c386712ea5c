/** What a person must know before held jobs are sent again: their calls may have taken effect, and that can be recorded. */

import { signsOfEffect } from '../../system/effect-question.ts';
import { countInDoubt, retryPollsNote } from '../library/held-jobs.ts';
import type { FailureOptions, SluiceClient } from '../library/index.ts';
import { batchArguments } from './batch-arguments.ts';
import { areHeldForPolls } from './failure-lines.ts';

interface Retry {
  readonly filter: NonNullable<FailureOptions['filter']>;
  /** Whether the run has no service, and so no address for a receipt. */
  readonly isLocal?: boolean;
  readonly signal: AbortSignal;
}

/** The lines to print before a retry. Empty: it sends no call that may have taken effect. */
export async function beforeRetry(
  client: SluiceClient,
  batchId: string,
  { filter, isLocal = false, signal }: Retry,
): Promise<string[]> {
  const jobs = await countInDoubt(
    filter,
    async (filter) => (await client.retryBatch(batchId, { filter, dryRun: true, signal })).retried,
  );
  if (jobs === 0) return [];
  if (areHeldForPolls(await client.batchFailures(batchId, { signal }))) return [retryPollsNote];
  const calls = `${jobs} held ${jobs === 1 ? 'call' : 'calls'}`;
  return [
    `${calls} may have taken effect already. A retry can repeat the effect.`,
    signsOfEffect(),
    ...wentThrough(batchArguments(batchId, client), isLocal),
  ];
}

/** How to keep a held call that took effect from being sent again. */
function wentThrough(batch: string, isLocal: boolean): string[] {
  if (isLocal) return ['If a held call went through, --held-done with its row records that instead.'];
  return [
    'If a held call went through, record that instead of sending it again: PUT /v1/receipts?key=KEY',
    `To list the keys: sluice answers ${batch} --state held --csv`,
    'KEY is percent-encoded, so a # becomes %23. The command "sluice job receipt" takes the key as it is.',
  ];
}
