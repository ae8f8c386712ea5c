/** Turns a batch into the fields of the API. */
import type { z } from 'zod';
import { showToOwner } from '../advice/problem.ts';
import { showSummary as showJob } from '../jobs/show-job.ts';
import type { CountedBatch } from './batch-status.ts';
import { conclusionOf } from './conclusion.ts';
import type { Eta } from './estimates/estimate.ts';
import type { BatchProgress } from './get-batch.ts';
import type { BatchSummary } from './lists/lists.ts';
import type { batchProgressSchema, batchSummarySchema, etaSchema } from './schemas.ts';

export function showProgress(batch: BatchProgress): z.output<typeof batchProgressSchema> {
  const { advice, problems } = batch;
  return {
    ...showCounts(batch),
    conclusion: conclusionOf(batch, advice?.outlook),
    name: batch.name,
    upstreams: [...batch.upstreams],
    api_key_id: batch.apiKeyId,
    condition: batch.condition,
    waits_for_person: batch.waitsForPerson,
    ...(batch.onlyFailing && { only_failing: true }),
    ...(problems.length > 0 && { problems: problems.map(showToOwner) }),
    ...(advice !== undefined && { advice: advice.step.text, advised_requests: [...advice.step.requests] }),
    cancelled_at: batch.cancelledAt?.toISOString() ?? null,
    answers: batch.answers,
    suspects: batch.suspects,
    repeated: batch.repeated,
    ...(batch.following > 0 && { following: batch.following }),
    ...(batch.superseded > 0 && { superseded: batch.superseded }),
    ...(batch.stream === 'abandoned' && { abandoned: true }),
    ...(batch.callbackOf !== null && { callback_of: batch.callbackOf }),
    ...batch.callbacks,
    progress: batch.progress,
    held_by: batch.heldBy,
    eta: showEta(batch.eta),
  };
}

/** The fields that a callback has too. */
export function showCounts(batch: CountedBatch) {
  return {
    batch_id: batch.batchId,
    status: batch.status,
    created_at: batch.createdAt.toISOString(),
    completed_at: batch.completedAt?.toISOString() ?? null,
    correlation_id: batch.correlationId,
    counts: batch.counts,
    jobs: batch.jobs,
  };
}

export function showSummary(batch: BatchSummary): z.output<typeof batchSummarySchema> {
  return {
    batch_id: batch.batchId,
    name: batch.name,
    upstreams: [...batch.upstreams],
    api_key_id: batch.apiKeyId,
    status: batch.status,
    condition: batch.condition,
    waits_for_person: batch.waitsForPerson,
    ...(batch.callbackOf !== null && { callback_of: batch.callbackOf }),
    ...(batch.job && { job: showJob(batch.job) }),
    failed_jobs: batch.failedJobs,
    has_suspects: batch.hasSuspects,
    ...(batch.hasCancelledJobs && { has_cancelled_jobs: true }),
    created_at: batch.createdAt.toISOString(),
    cancelled_at: batch.cancelledAt?.toISOString() ?? null,
    correlation_id: batch.correlationId,
    counts: batch.counts,
    progress: batch.progress?.progress ?? null,
    held_by: batch.heldBy,
    eta: showEta(batch.progress?.eta ?? null),
  };
}

export function showEta(eta: Eta | null): z.output<typeof etaSchema> | null {
  return eta === null ? null : { at: eta.at.toISOString(), limited_by: eta.limitedBy };
}
