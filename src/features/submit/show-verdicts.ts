/** Turns the verdicts on a submission into the fields of the API. Pure. */

import type { BatchVerdict, ItemVerdict } from '../../engine/decisions/items/submission.ts';
import { needsRetry } from '../../engine/decisions/items/verdicts.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { addressWarnings, keyWarnings, showWarnings } from './key-warnings.ts';
import type { BatchAnswer } from './response-schemas.ts';

/** The fields that a stored batch and a dry run share. */
export function showVerdicts(
  { createdAt, correlationId, items, elsewhere }: Omit<BatchVerdict, 'batchId'>,
  replayed: boolean,
  ofHeaders: readonly string[],
): Omit<BatchAnswer, 'batch_id'> {
  const ofAddress = addressWarnings(elsewhere ?? items.filter((item) => item.wentElsewhere).length);
  return {
    status: items.some(hasUnfinishedJob) ? 'processing' : 'completed',
    created_at: createdAt.toISOString(),
    correlation_id: correlationId,
    replayed,
    counts: countVerdicts(items),
    ...showWarnings([...keyWarnings(items), ...ofAddress, ...ofHeaders]),
    items: items.map(showVerdict),
  };
}

export function hasUnfinishedJob({ verdict, jobState }: ItemVerdict): boolean {
  return (verdict === 'accepted' || verdict === 'duplicate') && jobState !== null && !isEnded(jobState);
}

function countVerdicts(items: readonly ItemVerdict[]): BatchAnswer['counts'] {
  const counts = { total: items.length, accepted: 0, duplicate: 0, conflict: 0, rejected: 0 };
  for (const { verdict } of items) counts[verdict] += 1;
  return counts;
}

/** JSON omits undefined members. Adding members conditionally would be several times slower. */
export function showVerdict(item: ItemVerdict) {
  const { index, key, keySource, verdict, jobId, jobState, isUnretryable, ignored, issues } = item;
  const isRetryable = needsRetry(verdict, jobState) && !isUnretryable;
  return {
    index,
    idempotency_key: key,
    key_source: keySource ?? undefined,
    verdict,
    job_id: jobId ?? undefined,
    job_state: jobState ?? undefined,
    needs_retry: isRetryable || undefined,
    in_doubt: (isRetryable && item.isInDoubt) || undefined,
    dismissed: (isRetryable && item.isDismissed) || undefined,
    ignored: ignored === null ? undefined : [...ignored],
    errors: issues.length === 0 ? undefined : [...issues],
  };
}
