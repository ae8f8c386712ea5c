/** The error for a stream that has not arrived whole, with its advice. */
import type { Gap } from './verdict-check.ts';

export interface LostLines extends Gap {
  readonly batchId: string | undefined;
  readonly sentLines: number;
  readonly storedLines: number | undefined;
  readonly isOrdered: boolean;
}

export const orderWarning =
  'If the lines have ordering keys or go to a FIFO queue, a missing line would arrive after later ones, so check those first.';

/** The service has not received the lines that were sent. Repeating the submission with the same key cannot help. */
export class SluiceLostLinesError extends Error implements LostLines {
  readonly batchId: string | undefined;
  /** The lines that were sent until the loss was noticed, without blank ones. */
  readonly sentLines: number;
  /** The items of the batch. undefined: unknown. */
  readonly storedLines: number | undefined;
  /** The index of the last line before the gap, which may be joined with the end of a later line. -1: none. */
  readonly lastGoodIndex: number;
  /** false: the gap is somewhere after `lastGoodIndex`, because the following lines have no keys of their own. */
  readonly isPlaceKnown: boolean;
  /** Whether a line has an ordering key or goes to a FIFO queue. Also true if the client cannot find that out. */
  readonly isOrdered: boolean;

  constructor(lost: LostLines, options: { cause?: unknown } = {}) {
    super(explanationOf(lost), options);
    this.name = 'SluiceLostLinesError';
    this.batchId = lost.batchId;
    this.sentLines = lost.sentLines;
    this.storedLines = lost.storedLines;
    this.lastGoodIndex = lost.lastGoodIndex;
    this.isPlaceKnown = lost.isPlaceKnown;
    this.isOrdered = lost.isOrdered;
  }
}

function explanationOf(lost: LostLines): string {
  const { batchId, sentLines, storedLines, isOrdered } = lost;
  const batch = batchId === undefined ? 'the batch' : `batch ${batchId}`;
  const counts =
    storedLines === undefined || storedLines >= sentLines
      ? `${batch} does not have the lines that were sent`
      : `${sentLines} lines were sent, but ${batch} has ${storedLines}`;
  return [
    `Lines were lost on the way to Sluice: ${counts}. The likely cause is a proxy that has dropped a part of the request.`,
    placeOf(lost),
    ...(isOrdered ? [orderWarning] : []),
    'To go on, submit the same lines with a new Idempotency-Key. Stored lines are then duplicates, and each missing line is sent once.',
  ].join(' ');
}

function placeOf({ lastGoodIndex, isPlaceKnown }: Gap): string {
  const why = 'because a cut can join the halves of two lines into a valid call.';
  if (!isPlaceKnown) {
    const after = lastGoodIndex < 0 ? '' : ` after the line with index ${lastGoodIndex}`;
    return `The place of the gap is unknown, because the lines${after} have no keys of their own. Check the items of the batch, ${why}`;
  }
  if (lastGoodIndex < 0) return `The gap begins in the first line. Check the first item of the batch, ${why}`;
  return `The last line before the gap has the index ${lastGoodIndex}. Check that item and the next one, ${why}`;
}
