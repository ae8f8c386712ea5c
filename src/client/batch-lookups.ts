/** Asks the service about a stream that has failed. Each question is asked once and briefly, and a failure is an answer too. */
import { systemClock } from '../system/clock.ts';
import type { BatchProgress, BatchSummary, Queue } from './api-types.ts';
import { SluiceError } from './errors.ts';
import type { SentLines } from './sent-lines.ts';
import type { Query, Transport } from './transport.ts';

/** `refused`: the service works, but is too old for the question, or the API key lacks the scope. */
export type Unanswered = 'refused' | 'failed';

/** A person who has pressed Ctrl-C waits for the answer. */
const lookupMs = 5_000;

/** The batch of a submission, by its id or else by its key. undefined: there is none. */
export async function lookUpBatch(
  transport: Transport,
  { batchId, idempotencyKey }: { readonly batchId: string | undefined; readonly idempotencyKey: string },
  signal: AbortSignal | undefined,
): Promise<Pick<BatchSummary, 'batch_id' | 'counts'> | Unanswered | undefined> {
  if (batchId !== undefined) return ask<BatchProgress>(transport, `/v1/batches/${batchId}`, {}, signal, 'counts');
  const query = { idempotency_key: idempotencyKey };
  const page = await ask<{ items: BatchSummary[] }>(transport, '/v1/batches', query, signal, 'items');
  return typeof page === 'string' ? page : page.items[0];
}

/** Whether the order of the lines may matter. Only a key with the scope `admin` can read whether a queue is FIFO. */
export async function mayBeOrdered(
  transport: Transport,
  lines: SentLines,
  batchQueue: string | undefined,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  if (lines.mayBeOrdered) return true;
  const paths = [...lines.queues].map((name) => `/admin/queues/${encodeURIComponent(name ?? batchQueue ?? 'default')}`);
  const queues = await Promise.all(paths.map((path) => ask<Queue>(transport, path, {}, signal, 'ordering')));
  return queues.some((queue) => typeof queue === 'string' || queue.ordering !== 'none');
}

/** @param member tells the response of the service from a page of another program */
async function ask<T extends object>(
  transport: Transport,
  path: string,
  query: Query,
  signal: AbortSignal | undefined,
  member: keyof T,
): Promise<T | Unanswered> {
  const stop = new AbortController();
  void systemClock.sleep(lookupMs, stop.signal).then(() => stop.abort());
  try {
    const request = { query, repeatable: false, signal: AbortSignal.any([stop.signal, signal ?? []].flat()) };
    const answer = await transport.call<T>('GET', path, request);
    return member in answer ? answer : 'failed';
  } catch (error) {
    return error instanceof SluiceError && error.status < 500 ? 'refused' : 'failed';
  } finally {
    stop.abort();
  }
}
