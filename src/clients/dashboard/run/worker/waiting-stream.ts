/** What the page does about a stream whose response begins only after its last line, and which a proxy may have damaged. */

import { systemClock } from '../../../../system/clock.ts';
import { FileError } from '../../../../system/text-file/file-error.ts';
import type { BatchSummary, LineSubmission, SluiceClient, SluiceLostLinesError } from '../../../library/index.ts';
import type { Calls } from '../../../spreadsheet/calls/calls.ts';
import { unlessForbidden } from '../../../spreadsheet/expected-errors.ts';

const [firstWaitMs, longestWaitMs] = [250, 2_000];

/** Asks for the batch until it is found, so that the submission calls `onBatch` during the upload. */
export async function lookForBatch(submission: LineSubmission, signal: AbortSignal): Promise<void> {
  for (let ms = firstWaitMs; ; ms = Math.min(2 * ms, longestWaitMs)) {
    await systemClock.sleep(ms, signal);
    if (signal.aborted || (await submission.findBatch()) !== undefined) return;
  }
}

/** Whether the batch of this key has ended without all rows. It cannot get the others. */
export async function hasEndedShort(client: SluiceClient, key: string, rows: number): Promise<boolean> {
  const page = await client
    .call<{ items: BatchSummary[] }>('GET', '/v1/batches', { query: { idempotency_key: key } })
    .catch(unlessForbidden);
  return page?.items.some(({ status, counts }) => status !== 'incomplete' && counts.total < rows) ?? false;
}

export function lostRowsError(lost: SluiceLostLinesError, { numberOf }: Calls): FileError {
  const { lastGoodIndex, isOrdered } = lost;
  const [place, calls] =
    lastGoodIndex < 0
      ? ['The gap begins in the first row', 'the first call']
      : [`The last row before the gap is row ${numberOf(lastGoodIndex)}`, 'the calls of that row and the next'];
  const order = 'If the upstream uses a FIFO queue, a missing row would arrive after later ones. Check those first.';
  return new FileError(
    [
      'Rows were lost on the way to Sluice. A proxy has probably dropped a part of the upload.',
      `${place}. Check ${calls}, because a cut can join the halves of two rows.`,
      ...(isOrdered ? [order] : []),
    ],
    { cause: lost },
  );
}
