/** Whether the order of a stream's lines matters, so that a line that is sent later can do harm. */
import type { BatchInput, DryRunAnswer } from './generated/api-types.ts';
import type { LineDefaults } from './line-options.ts';
import type { SentLines } from './sent-lines.ts';

/** undefined: the service has not answered. */
type DryRun = (batch: BatchInput) => Promise<DryRunAnswer | undefined>;

/** Also true if the service does not tell. */
export async function mayBeOrdered(lines: SentLines, defaults: LineDefaults, dryRun: DryRun): Promise<boolean> {
  if (lines.mayBeOrdered) return true;
  // Only an admin can read a queue. But any key that may submit can ask whether it takes a priority, and only a FIFO queue does not.
  const probe = { upstream: defaults.upstream ?? 'any', path: '/', priority: 1 };
  const items = [...lines.queues].map((queue, at) => ({
    ...probe,
    idempotency_key: `is-fifo-${at}`,
    queue: queue ?? defaults.queue ?? 'default',
  }));
  const answer = await dryRun({ items });
  return answer?.items.some(({ errors }) => errors?.some(({ code }) => code === 'priority_in_fifo_queue')) ?? true;
}
