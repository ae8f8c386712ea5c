/**
 * Submits lines as one batch and returns each answer as it arrives. A second run with the same key returns the same answers and
 * sends nothing again.
 */

import type { Answer, AnswerText } from './answers.ts';
import { readAnswers } from './answers.ts';
import { checkNames } from './known-options.ts';
import type { LineDefaults, SubmitLinesOptions } from './line-options.ts';
import { type PatienceOptions, usualPatienceMs } from './patience.ts';
import { emitWarning, withoutControls } from './process-warning.ts';
import { followStops, type StopOptions, watchesStops } from './stops.ts';
import { LineSubmission, type Lines } from './submit-lines.ts';
import type { Transport } from './transport.ts';
import type { LineVerdict } from './verdict-check.ts';

export interface RunOptions
  extends PatienceOptions,
    StopOptions,
    Pick<SubmitLinesOptions, 'callback' | 'respondAfterRequest' | 'onUpload'> {
  /** The idempotency key of the submission. Default: random. Set it to continue after your program has ended. */
  readonly idempotencyKey?: string | undefined;
  /** Fields for lines that do not have them. */
  readonly defaults?: LineDefaults | undefined;
  readonly onBatch?: ((batchId: string) => void) | undefined;
  /** Called for each rejected or conflicting line, which has no answer. Without it, `run` throws a SluiceRefusedError at its end. */
  readonly onRefused?: ((verdict: LineVerdict) => void) | undefined;
  /** When this aborts, `run` returns the answers of all jobs that have ended, and ends. Default: it waits for held jobs too. */
  readonly stopWaiting?: AbortSignal | undefined;
}

const optionNames: Readonly<Record<keyof RunOptions, true>> = {
  idempotencyKey: true,
  defaults: true,
  onBatch: true,
  onRefused: true,
  stopWaiting: true,
  onStop: true,
  endOnStop: true,
  callback: true,
  respondAfterRequest: true,
  onUpload: true,
  onOutage: true,
  patienceMs: true,
  signal: true,
};

export async function* run(transport: Transport, lines: Lines, options: RunOptions = {}): AsyncGenerator<Answer> {
  for await (const { answer } of runLines(transport, lines, options)) yield answer;
}

/** Like `run`, but also returns each line as text. */
export async function* runLines(transport: Transport, lines: Lines, options: RunOptions): AsyncGenerator<AnswerText> {
  checkNames('run', options, optionNames);
  const { idempotencyKey, defaults = {}, onBatch, onRefused, onOutage, patienceMs = usualPatienceMs, signal } = options;
  const stop = new AbortController();
  const ended = AbortSignal.any([stop.signal, signal ?? []].flat());
  try {
    const { promise: batch, resolve: began } = Promise.withResolvers<string>();
    const patience = { onOutage, patienceMs, signal: ended };
    const submission = new LineSubmission(transport, lines, {
      defaults,
      idempotencyKey,
      callback: options.callback,
      respondAfterRequest: options.respondAfterRequest,
      onUpload: options.onUpload,
      ...patience,
      onBatch: (id) => {
        onBatch?.(id);
        began(id);
      },
    });
    // Answers arrive while lines are still sent. If the submission fails, the answers end too.
    const checked = new CheckedLines(ended);
    let firstRefused: LineVerdict | undefined;
    const submitted = readVerdicts(submission, checked, onRefused ?? ((verdict) => (firstRefused ??= verdict)));
    let failure: { readonly error: unknown } | undefined;
    const fail = (error: unknown) => {
      failure ??= { error };
      stop.abort(error);
    };
    submitted.then(() => checked.advance(Infinity), fail);
    try {
      const batchId = await Promise.race([batch, submitted.then(() => batch)]);
      const stopped = new AbortController();
      if (watchesStops(options)) {
        // The answers report an outage already.
        followStops(transport, batchId, { ...options, ...patience, onOutage: undefined }).then(({ status }) => {
          if (status === 'processing') stopped.abort();
        }, fail);
      }
      const stopWaiting = AbortSignal.any([stopped.signal, options.stopWaiting ?? []].flat());
      for await (const line of answersOf(transport, batchId, patience, stopWaiting)) {
        // Behind a gap, an index stands for another line. So an answer waits until the verdict on its line is checked.
        if (line.answer.index >= checked.count) await checked.reach(line.answer.index);
        yield line;
      }
      await submitted;
      if (firstRefused !== undefined) throw new SluiceRefusedError(batchId, firstRefused);
    } catch (error) {
      throw failure === undefined ? error : failure.error;
    }
  } finally {
    stop.abort();
  }
}

/** How many lines are known to have arrived in their places. */
class CheckedLines {
  readonly #signal: AbortSignal;
  #wake: (() => void) | undefined;
  count = 0;

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener('abort', () => this.#wake?.(), { once: true });
  }

  advance(count: number): void {
    this.count = count;
    this.#wake?.();
  }

  /** Waits until the line with this index is checked. Rejects if the signal aborts. */
  async reach(index: number): Promise<void> {
    while (index >= this.count) {
      this.#signal.throwIfAborted();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}

const endedStates: readonly Answer['state'][] = ['succeeded', 'failed', 'cancelled', 'expired'];

/** Returns the success of an item once. An item that failed gets another answer if a person retries its job. */
async function* answersOf(
  transport: Transport,
  batchId: string,
  patience: PatienceOptions & { readonly signal: AbortSignal },
  stopWaiting: AbortSignal,
): AsyncGenerator<AnswerText> {
  const path = `/v1/batches/${batchId}`;
  const signal = AbortSignal.any([patience.signal, stopWaiting]);
  const returned = new Map<number, Answer['state']>();
  try {
    for await (const line of readAnswers(transport, path, { ...patience, signal, follow: true })) {
      const { index, state } = line.answer;
      // After a failover of its database, the service sends all answers again.
      if (returned.get(index) === 'succeeded') continue;
      returned.set(index, state);
      yield line;
    }
  } catch (error) {
    if (!stopWaiting.aborted) throw error;
    // The aborted stream may have been far behind the jobs.
    for await (const line of readAnswers(transport, path, patience)) {
      const { index, state } = line.answer;
      if (endedStates.includes(state) && returned.get(index) !== state) yield line;
    }
  }
}

async function readVerdicts(
  submission: LineSubmission,
  checked: CheckedLines,
  onRefused: (verdict: LineVerdict) => void,
): Promise<void> {
  let hasIgnored = false;
  for await (const verdict of submission) {
    checked.advance(verdict.index + 1);
    if (verdict.ignored !== undefined && !hasIgnored) {
      hasIgnored = true;
      const text = `Item ${verdict.index} is a duplicate, so Sluice has ignored its ${verdict.ignored.join(', ')}. That may apply to other items too.`;
      emitWarning(text, 'SLUICE_DUPLICATE');
    }
    if (verdict.verdict === 'conflict' || verdict.verdict === 'rejected') onRefused(verdict);
  }
  for (const warning of submission.warnings) emitWarning(warning, 'SLUICE_DUPLICATE');
}

/** `run` has returned the answers of all accepted items, but the others have none. */
export class SluiceRefusedError extends Error {
  readonly batchId: string;
  /** The verdict of the first rejected or conflicting item. */
  readonly first: LineVerdict;

  constructor(batchId: string, first: LineVerdict) {
    const { index, verdict, errors: [error] = [] } = first;
    const why = [verdict, error?.pointer?.replace(/^\/items\/\d+\/?/, ''), error?.message].filter(Boolean).join(': ');
    const text = `Sluice did not accept item ${index} (${why}), so it has no answer. Other items may be refused too. To get each, pass onRefused to run.`;
    super(withoutControls(text));
    this.name = 'SluiceRefusedError';
    this.batchId = batchId;
    this.first = first;
  }
}
