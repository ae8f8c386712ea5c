/**
 * Uploads the lines of `run` and `submit` as one batch, and notices if a proxy drops a part of the upload. The service
 * responds with a verdict for each line that it got: accepted, duplicate, conflict or rejected. If lines 500 to 520 are
 * lost, the 500th verdict belongs to line 521, and every later row would get the answer of another row.
 *
 * `verdicts()` is the entry, and passes on only the verdicts that belong to their lines. At a gap, it throws an error
 * that names the last good line and says how to send the missing ones. If the gap is from an earlier command, it starts
 * a new batch where that is safe (`obstacleOf`).
 */
import type { ProgressView } from '../../../commands/progress-view.ts';
import { CommandError, exitCodes } from '../../../commands/run-client-command.ts';
import {
  type LineSubmission,
  type Lines,
  type LineVerdict,
  type SluiceClient,
  SluiceError,
  SluiceLostLinesError,
  type SubmitLinesOptions,
} from '../../../library/index.ts';
import { mayBeOrdered } from '../../../library/line-order.ts';
import { encodeLines } from '../../../library/ndjson.ts';
import { SentLines } from '../../../library/sent-lines.ts';
import { withoutOrder } from '../../calls/record-order.ts';
import { unlessUnreadable } from '../../expected-errors.ts';
import { receiptsOf } from '../../submission/receipts.ts';
import type { Submission } from '../../submission/submission.ts';
import type { LineOptions } from '../submission-options.ts';
import { DerivedKeys } from './derived-keys.ts';
import { checkLine, type Gap, gapLines, type Numbering, nextKey, orderLines, wayOn, whereOf } from './gap-words.ts';

/** What to upload, and how. */
export interface UploadOrder extends Omit<Submission, 'calls'> {
  /** For a pipe, `total` is the number of lines so far. */
  readonly calls: Numbering & { readonly total: number };
  readonly isPipe: boolean;
  readonly lines: Lines;
  /** The idempotency key of the whole batch, by which a repeated command finds it again. undefined: a random one. */
  readonly idempotencyKey: string | undefined;
  readonly options: LineOptions;
  readonly view: ProgressView;
  readonly sending: Pick<SubmitLinesOptions, 'name' | 'onBatch' | 'onBreak' | 'onOutage' | 'patienceMs'>;
  /** Called if the verdicts begin again, for a new batch. */
  readonly onRestart: () => void;
}

/** The error code for a gap. That error's message already says how to go on, so callers add no advice. */
export const lostLinesCode = 'lost_lines';

/** What the upload to the current batch has seen so far. */
interface Seen {
  /** The newest verdict that fits its line. */
  last?: LineVerdict;
  /** The connection broke during this command, and the upload was resumed. */
  hasReconnected?: boolean;
}

/** Why a person must decide about a new batch. */
type Obstacle = 'cancelled' | 'forgotten' | 'ordered' | 'unreadable';

export class CheckedUpload {
  readonly derivedKeys: DerivedKeys;
  readonly #order: UploadOrder;
  #seen: Seen = {};
  #submission: LineSubmission;

  constructor(order: UploadOrder) {
    this.#order = order;
    this.derivedKeys = new DerivedKeys(order.defaults);
    this.#submission = this.#open(order.idempotencyKey);
  }

  /** The current upload. It changes when this class starts a new batch. */
  get submission(): LineSubmission {
    return this.#submission;
  }

  /** Throws a CommandError if the batch lacks lines. */
  async *verdicts(): AsyncGenerator<LineVerdict> {
    for (;;) {
      try {
        return yield* this.#checked();
      } catch (error) {
        // The client library finds most gaps, by comparing keys. `resume_mismatch`: the batch exists, with other lines.
        if (error instanceof SluiceLostLinesError) throw this.#lost(await this.#gap(error));
        if (!(error instanceof SluiceError && error.code === 'resume_mismatch')) throw error;
        await this.#leaveBatch(error);
      }
    }
  }

  #open(idempotencyKey: string | undefined): LineSubmission {
    const { client, calls, defaults, isPipe, lines, options, sending, signal, view } = this.#order;
    return client.submitLines(this.derivedKeys.noting(lines), {
      ...sending,
      defaults,
      idempotencyKey,
      signal,
      respondAfterRequest: !isPipe || options.respondAfterRequest === true,
      onUpload: (sent) => {
        if (this.#seen.last !== undefined) return;
        view.show(sent, null, `${isPipe ? '' : `of ${calls.total} `}${calls.unit}s uploaded`);
      },
      onBreak: (error, waitMs) => {
        this.#seen.hasReconnected = true;
        sending.onBreak?.(error, waitMs);
      },
    });
  }

  /**
   * A proxy can cut from the middle of line 500 to the middle of line 520. The joined line still has the key of line
   * 500, so its verdict looks right, and only the next verdict reveals the gap. Each verdict therefore waits for the
   * next. The newest line of a pipe does not wait: no later line exists, and its writer may need the verdict to go on.
   */
  async *#checked(): AsyncGenerator<LineVerdict> {
    let waiting: LineVerdict | undefined;
    try {
      for await (const verdict of this.#submission) {
        // Only with `--derive-keys`: the lines have no keys for the library to compare, so the computed keys are
        // compared here. A `replayed` verdict is that of a line that an earlier upload has stored.
        if (!verdict.replayed && this.derivedKeys.fits(verdict) === false) {
          throw this.#lost(await this.#gap({ lastGoodIndex: this.#seen.last?.index ?? -1, isPlaceKnown: true }));
        }
        this.#seen.last = verdict;
        if (waiting !== undefined) yield waiting;
        waiting = verdict;
        if (!this.#order.isPipe || verdict.index + 1 < this.#order.calls.total) continue;
        waiting = undefined;
        yield verdict;
      }
    } catch (error) {
      // After an error other than a gap, such as a lost connection, the waiting verdict is passed on.
      if (waiting !== undefined && !(error instanceof CommandError || error instanceof SluiceLostLinesError))
        yield waiting;
      throw error;
    }
    if (waiting !== undefined) yield waiting;
  }

  /**
   * Finds the last good line, and whether the missing lines would arrive out of order if they were sent later.
   * @param found what is known about the gap so far
   */
  async #gap(found?: Partial<Gap>): Promise<Gap & { readonly batchId: string }> {
    const { client, defaults, isPipe, lines, signal } = this.#order;
    const batchId = this.#submission.batchId!;
    const known = found?.lastGoodIndex ?? this.#seen.last?.index ?? -1;
    // With `--derive-keys`, the gap may lie before the last verdict, so the batch's stored items are searched for it.
    const isPlaceKnown = found?.isPlaceKnown ?? !defaults.derive_keys;
    const lastGoodIndex = isPlaceKnown
      ? known
      : await this.derivedKeys.lastFitting(client.batchItems(batchId, {}, { signal }), known).catch(unlessUnreadable);
    return {
      batchId,
      lastGoodIndex: lastGoodIndex ?? known,
      isPlaceKnown: lastGoodIndex !== undefined,
      isOrdered: isPipe ? (found?.isOrdered ?? true) : await mayFileBeOrdered(this.#order, lines),
    };
  }

  /** Where the batch's idempotency key came from: chance, `--key`, or a digest of the file. */
  get #keyOrigin(): 'random' | 'option' | 'file' {
    const { idempotencyKey, options } = this.#order;
    return idempotencyKey === undefined ? 'random' : idempotencyKey === options.key ? 'option' : 'file';
  }

  /**
   * The error for a gap. It names a new `--key` for the next try, unless the command would find one by itself: a random
   * key is always new, and the key of a file gets a successor (`#leaveBatch`) if the lines have no order.
   */
  #lost(gap: Gap): CommandError {
    const { calls, isPipe } = this.#order;
    const needsKey = this.#keyOrigin === 'option' || (this.#keyOrigin === 'file' && gap.isOrdered);
    const key = needsKey ? nextKey(this.#submission.idempotencyKey) : undefined;
    const lines = [...gapLines(gap, calls), wayOn(calls, isPipe, key)];
    return new CommandError({ exitCode: exitCodes.unreachable, code: lostLinesCode, lines });
  }

  /**
   * The service already has a batch with this idempotency key, and its lines differ from ours. Starts a new batch with
   * the next key, such as `KEY~again-1`, or throws a CommandError if a person must decide.
   */
  async #leaveBatch(mismatch: SluiceError): Promise<void> {
    const { client, calls, isPipe, onRestart, signal, view } = this.#order;
    const { idempotencyKey } = this.#submission;
    const gap = await this.#gap();
    const key = nextKey(idempotencyKey);
    const refusal = (...lines: string[]) =>
      new CommandError({
        exitCode: exitCodes.refused,
        code: mismatch.code,
        lines: [`the service has refused the ${calls.unit}s: ${mismatch.problem.detail}`, ...lines],
      });
    const differs = `Batch ${gap.batchId} differs from the ${calls.unit}s of this command ${whereOf(gap, calls)}.`;
    const advice = [checkLine(gap, calls), ...orderLines(gap, calls)];
    if (this.#keyOrigin === 'option') {
      throw refusal(
        `${differs} If they are the same, a proxy has dropped some, or another version of Sluice has submitted them.`,
        ...advice,
        wayOn(calls, isPipe, key),
      );
    }
    // The differing lines come from this very command, so the proxy would damage a new batch too.
    if (this.#keyOrigin === 'random' || this.#seen.hasReconnected) throw this.#lost(gap);
    const cause = `${differs} A proxy has probably dropped some, or the batch was ended early.`;
    const obstacle = await obstacleOf(client, gap, idempotencyKey, signal);
    if (obstacle === 'cancelled')
      throw refusal(`${differs} It was cancelled.`, ...orderLines(gap, calls), wayOn(calls, isPipe, key));
    if (obstacle === 'ordered') throw refusal(cause, ...advice, wayOn(calls, isPipe, key));
    if (obstacle === 'unreadable') {
      const risk =
        'This command cannot read it. If its keys are forgotten, by default after 30 days, a new batch repeats its calls.';
      throw refusal(cause, ...advice, risk, wayOn(calls, isPipe, key));
    }
    if (obstacle === 'forgotten') {
      const alone = `Send a file with only the ${calls.unit}s that GET /v1/batches/${gap.batchId}/items lacks.`;
      throw refusal(
        cause,
        ...advice,
        `The service has forgotten their keys, so a new batch would repeat calls. ${alone}`,
      );
    }
    for (const line of [cause, checkLine(gap, calls), `A new batch sends only the missing ${calls.unit}s.`])
      view.say(line);
    this.#seen = {};
    this.#submission = this.#open(key);
    onRestart();
  }
}

/**
 * Decides whether a command may start a new batch by itself, when the batch of its file lacks lines. Suppose that a
 * proxy dropped 20 of 1,000 lines yesterday. Today the same command finds that batch, which cannot take the missing
 * lines. A new batch can: the 980 stored lines are duplicates in it, and only the 20 make calls.
 *
 * A person must decide if the old batch was cancelled, if the missing lines would arrive out of order, or if the
 * service has forgotten the keys, so that the 980 calls would be repeated. The same holds if the API key may not read
 * the batch.
 */
async function obstacleOf(
  client: SluiceClient,
  { batchId, isOrdered }: Gap & { readonly batchId: string },
  idempotencyKey: string,
  signal: AbortSignal,
): Promise<Obstacle | undefined> {
  const hasForgotten = await hasForgottenKeys(client, batchId, signal).catch(unlessUnreadable);
  const batch = await client.getBatch(batchId, { signal }).catch(unlessUnreadable);
  if (hasForgotten === undefined || batch === undefined) return 'unreadable';
  const obstacle = hasForgotten ? 'forgotten' : batch.status === 'cancelled' ? 'cancelled' : isOrdered && 'ordered';
  if (!obstacle) return undefined;
  // If the next batch exists, the person has decided already.
  const next = await client.submitLines([], { idempotencyKey: nextKey(idempotencyKey) }).findBatch({ signal });
  return next === undefined ? obstacle : undefined;
}

/**
 * The service forgets the oldest idempotency keys first, so this looks up only the first accepted item. It also looks
 * up the first duplicate, whose job can be much older than the batch.
 */
async function hasForgottenKeys(client: SluiceClient, batchId: string, signal: AbortSignal): Promise<boolean> {
  const keys: string[] = [];
  for (const verdict of ['accepted', 'duplicate'] as const) {
    const { value: oldest } = await client.batchItems(batchId, { verdict }, { signal }).next();
    if (oldest !== undefined) keys.push(oldest.idempotency_key!);
  }
  return (await receiptsOf(client, keys, signal)).includes(undefined);
}

/**
 * Finds out whether any line of a file has an ordering key or goes to a FIFO queue. The commands ask this after a proxy
 * has dropped lines from an upload, because lines that are sent afterwards would arrive out of order. The client's
 * error knows only the lines that it had sent until then, so this reads the whole file.
 */
async function mayFileBeOrdered(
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
