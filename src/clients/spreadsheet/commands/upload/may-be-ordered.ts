/** Whether the order of a file's lines matters. The client's error can tell that only for the lines that it has sent. */
import type { Lines } from '../../../library/index.ts';
import { mayBeOrdered } from '../../../library/line-order.ts';
import { encodeLines } from '../../../library/ndjson.ts';
import { SentLines } from '../../../library/sent-lines.ts';
import { unlessUnreadable } from '../../expected-errors.ts';
import type { Submission } from '../../submission/submission.ts';

export async function mayFileBeOrdered(
  { client, defaults, signal }: Omit<Submission, 'calls'>,
  source: Lines,
): Promise<boolean> {
  const lines = new SentLines();
  for await (const piece of encodeLines(typeof source === 'function' ? source() : source)) {
    signal.throwIfAborted();
    lines.add(piece);
  }
  lines.end();
  return mayBeOrdered(lines, defaults, (batch) => client.dryRun(batch, { signal }).catch(unlessUnreadable));
}
