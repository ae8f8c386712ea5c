/** Whether the order of a file's lines matters. The client can tell only for the lines that it has sent, and only with an admin key. */
import type { Lines } from '../../../client/index.ts';
import { encodeLines } from '../../../client/ndjson.ts';
import { SentLines } from '../../../client/sent-lines.ts';
import { unlessUnreadable } from '../../expected-errors.ts';
import type { Submission } from '../../submission/submission.ts';

/** Also true if the service does not tell. */
export async function mayBeOrdered(
  { client, defaults, signal }: Omit<Submission, 'calls'>,
  source: Lines,
): Promise<boolean> {
  const lines = new SentLines();
  for await (const piece of encodeLines(typeof source === 'function' ? source() : source)) {
    signal.throwIfAborted();
    lines.add(piece);
  }
  lines.end();
  if (lines.mayBeOrdered) return true;
  // Any key that may submit can ask whether a queue takes a priority. Only a FIFO queue does not.
  const probe = { upstream: defaults.upstream ?? 'any', path: '/', priority: 1 };
  const items = [...lines.queues].map((queue, at) => ({
    ...probe,
    idempotency_key: `is-fifo-${at}`,
    queue: queue ?? defaults.queue ?? 'default',
  }));
  const answer = await client.dryRun({ items }, { signal }).catch(unlessUnreadable);
  return answer?.items.some(({ errors }) => errors?.some(({ code }) => code === 'priority_in_fifo_queue')) ?? true;
}
