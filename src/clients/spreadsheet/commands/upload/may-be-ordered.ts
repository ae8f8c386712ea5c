/**
 * Finds out whether any line of a file has an ordering key or goes to a FIFO queue. The commands ask this after a proxy
 * has dropped lines from an upload, because lines that are sent afterwards would arrive out of order. The client's
 * error knows only the lines that it had sent until then, so this reads the whole file.
 */
import type { Lines } from '../../../library/index.ts';
import { mayBeOrdered } from '../../../library/line-order.ts';
import { encodeLines } from '../../../library/ndjson.ts';
import { SentLines } from '../../../library/sent-lines.ts';
import { withoutOrder } from '../../calls/record-order.ts';
import { unlessUnreadable } from '../../expected-errors.ts';
import type { Submission } from '../../submission/submission.ts';

export async function mayFileBeOrdered(
  { client, defaults, signal }: Omit<Submission, 'calls'>,
  source: Lines,
): Promise<boolean> {
  const lines = new SentLines();
  // The ordering key of a table's row orders it only among the calls of other files.
  async function* ownLines() {
    for await (const line of typeof source === 'function' ? source() : source)
      yield typeof line === 'string' ? withoutOrder(line) : line;
  }
  for await (const piece of encodeLines(ownLines())) {
    signal.throwIfAborted();
    lines.add(piece);
  }
  lines.end();
  return mayBeOrdered(lines, defaults, (batch) => client.dryRun(batch, { signal }).catch(unlessUnreadable));
}
