/**
 * The events of a batch: its progress, each job that ends or is held, and its end. A client can interrupt and resume them. They
 * are read from the tables page by page, at the client's pace. Sluice stores nothing for a client.
 */

import { DatabaseUnavailableError } from '../../../db/database.ts';
import type { Clock } from '../../../system/clock.ts';
import { hasEnded } from '../batch-status.ts';
import type { BatchProgress } from '../get-batch.ts';
import type { BatchLook, Following } from './batch-watches.ts';
import { type EventPosition, eventId, isVisible, positionIn } from './event-position.ts';
import type { JobEvent } from './read-batch-events.ts';

export type BatchEvent =
  | { readonly kind: 'progress'; readonly id: string; readonly batch: BatchProgress; readonly isStopped: boolean }
  | { readonly kind: 'job'; readonly id: string; readonly job: JobEvent }
  /** The last event. */
  | { readonly kind: 'done'; readonly id: string; readonly batch: BatchProgress };

interface FollowOptions {
  readonly position: EventPosition;
  /** Reports a job for each of its items. Default: only for its first item. */
  readonly everyItem?: boolean;
  /** false: does not search for jobs, so the position stays before them. */
  readonly jobs?: boolean;
}

/** Items that one statement reads. This limits the memory for each client. */
const pageItems = 1_000;
/** Between two progress events. Slightly shorter than the time between two counts, so that no count is skipped. */
const progressGapMs = 400;
/** Between two attempts while the database is unreachable. */
const outageMs = 1_000;
/** The pause after a search is at least this many times as long as the search, which limits its load in large batches. */
const gapForRound = 5;

/** Returns events from a position on, in groups. Ends after `done`, or when `signal` aborts. The caller ends `following`. */
export async function* followBatch(
  { following, clock }: { readonly following: Following; readonly clock: Clock },
  { position: start, everyItem = false, jobs = true }: FollowOptions,
  signal: AbortSignal,
): AsyncGenerator<readonly BatchEvent[]> {
  let look = await following.now();
  let position = positionIn(look.snapshot, start);
  let shown = signOf(look);
  let reported: string | undefined;
  let nextRoundMs = 0;
  let nextProgressMs = clock.monotonicMs() + progressGapMs;
  yield [{ kind: 'progress', id: eventId(position), batch: look.batch, isStopped: look.isStopped }];
  while (!signal.aborted) {
    const done = hasEnded(look.batch.status);
    const startMs = clock.monotonicMs();
    if (jobs && (done || position.round !== null || (signOf(look) !== reported && startMs >= nextRoundMs))) {
      const resumed = position.round !== null;
      try {
        for await (const [events, after] of round(following, position, look, signal)) {
          position = after;
          const wanted = events.filter((event) => everyItem || event.kind !== 'job' || event.job.isFirst);
          if (wanted.length > 0) yield wanted;
        }
      } catch (error) {
        if (!(error instanceof DatabaseUnavailableError)) throw error;
        await following.pause(outageMs, signal);
        continue;
      }
      if (signal.aborted) return;
      const nowMs = clock.monotonicMs();
      nextRoundMs = nowMs + (nowMs - startMs) * gapForRound;
      // This finishes the round that was interrupted. Later changes belong to the next round.
      if (resumed) continue;
      reported = signOf(look);
    }
    // Other clients that wait for the batch cause extra counts. Do not report those: the next regular count follows.
    if (!done && signOf(look) !== shown && clock.monotonicMs() >= nextProgressMs) {
      shown = signOf(look);
      nextProgressMs = clock.monotonicMs() + progressGapMs;
      yield [{ kind: 'progress', id: eventId(position), batch: look.batch, isStopped: look.isStopped }];
    }
    if (done) {
      yield [{ kind: 'done', id: eventId({ ...position, done: true }), batch: look.batch }];
      return;
    }
    const next = await following.next(look, signal);
    if (next === null) return;
    look = next;
    const known = positionIn(look.snapshot, position);
    if (known !== position) reported = undefined;
    position = known;
  }
}

/** Changes when a count, the stop or the condition changes. Ignores the estimate, which changes all the time. */
function signOf({ batch, isStopped }: BatchLook): string {
  const { status, counts, jobs, heldBy, condition, waitsForPerson, onlyFailing } = batch;
  return JSON.stringify([
    status,
    counts.total,
    jobs,
    heldBy,
    isStopped,
    waitsForPerson,
    Boolean(onlyFailing),
    condition.state,
    condition.cause,
  ]);
}

/** One round, or the rest of an interrupted one: its events page by page, with the position after each page. */
async function* round(
  following: Following,
  { from, round: broken }: EventPosition,
  look: BatchLook,
  signal: AbortSignal,
): AsyncGenerator<readonly [events: BatchEvent[], after: EventPosition]> {
  const to = broken?.to ?? look.snapshot;
  for (let after = broken?.index ?? -1; after < look.items - 1 && !signal.aborted; after += pageItems) {
    const jobs = await following.page({ after, until: after + pageItems, from, to });
    const fresh = jobs.filter(({ transactions }) => {
      const seenIn = (snapshot: typeof to) => transactions.every((transaction) => isVisible(snapshot, transaction));
      return seenIn(to) && !seenIn(from);
    });
    yield [
      fresh.map((job) => ({
        kind: 'job',
        id: eventId({ from, round: { to, index: job.index }, done: false }),
        job,
      })),
      { from, round: { to, index: after + pageItems }, done: false },
    ];
  }
  if (!signal.aborted) yield [[], { from: to, round: null, done: false }];
}
