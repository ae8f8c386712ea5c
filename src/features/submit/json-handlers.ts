/** Handles a submission whose body is one JSON text: a batch to store, or a dry run. */
import type { FastifyReply } from 'fastify';
import { dryRunBatch } from './dry-run.ts';
import { refuseStreamParameters } from './ndjson/stream-parameters.ts';
import { showVerdicts } from './show-verdicts.ts';
import type { GroupCommits } from './store/group-commits.ts';
import type { BatchToInsert } from './store/insert-batch.ts';
import type { SubmissionReader } from './submission-reader.ts';
import { type SubmitDependencies, submitBatch } from './submit-batch.ts';
import { readRequestKey, readTraceparent, type SubmitRequest } from './submit-request.ts';

export interface JsonHandlerDependencies extends SubmitDependencies {
  readonly reader: SubmissionReader;
  readonly commits: GroupCommits;
}

export function handleBatch(deps: JsonHandlerDependencies, request: SubmitRequest, reply: FastifyReply) {
  return withBatch(deps.reader, request, async (sent) => {
    const { batch, replayed } = await submitBatch(deps, sent);
    reply.code(202).header('location', `/v1/batches/${batch.batchId}`);
    return { batch_id: batch.batchId, ...showVerdicts(batch, replayed) };
  });
}

export function handleDryRun(deps: JsonHandlerDependencies, request: SubmitRequest, reply: FastifyReply) {
  return withBatch(deps.reader, request, async (sent) => reply.send(await dryRunBatch(deps, sent)));
}

/** Reads the batch of a request. `use` runs within the tenant's turn, which limits the batches in memory. */
async function withBatch<T>(
  reader: SubmissionReader,
  request: SubmitRequest,
  use: (sent: BatchToInsert) => Promise<T>,
): Promise<T> {
  refuseStreamParameters(request.query);
  const { tenant, key: apiKeyId } = request.principal;
  const bytes = (request.body as Buffer | undefined) ?? Buffer.alloc(0);
  const hasKey = request.headers['idempotency-key'] !== undefined;
  return reader.read({ tenant, bytes, hasKey }, ({ submission, fingerprint }) => {
    const key = readRequestKey(request);
    const requestKey = key === null ? null : { key, ...fingerprint() };
    return use({ ...submission, tenant, apiKeyId, requestKey, traceparent: readTraceparent(request) });
  });
}
