/**
 * The answers of a batch, line by line. After a broken connection, it continues after the last received line. A proxy can end a
 * broken response as if it were whole, so only a response without a new line ends the answers.
 */

import { SluiceError } from './errors.ts';
import type { AnswerLine, BatchProgress, ExportAnswersParams, Problem } from './generated/api-types.ts';
import { textLines } from './ndjson.ts';
import { Patience, type PatienceOptions } from './patience.ts';
import { pause, waitMs } from './retries.ts';
import type { Transport } from './transport.ts';

/** The answer to one item. */
export type Answer = Exclude<AnswerLine, { error: unknown }>;

export interface AnswerOptions extends PatienceOptions {
  readonly state?: ExportAnswersParams['state'];
  readonly status?: number | undefined;
  /** Only items after the one with this index. */
  readonly after?: number | undefined;
  /** Waits for further answers until the batch ends. */
  readonly follow?: boolean | undefined;
  /** The cursor of the last received answer, with `follow`. */
  readonly cursor?: string | undefined;
}

export const answerOptionNames: Readonly<Record<keyof AnswerOptions, true>> = {
  state: true,
  status: true,
  after: true,
  follow: true,
  cursor: true,
  patienceMs: true,
  onOutage: true,
  signal: true,
};

/** An answer, and its line as text, in which numbers have all their digits. */
export interface AnswerText {
  readonly answer: Answer;
  readonly text: string;
}

export async function* readAnswers(
  transport: Transport,
  batchPath: string,
  { follow = false, ...options }: AnswerOptions,
): AsyncGenerator<AnswerText> {
  const { signal, state, status } = options;
  const patience = new Patience(options);
  const path = `${batchPath}/answers`;
  let { after, cursor } = options;
  /** Whether no more answers can come into being. */
  let isFinal = !follow;
  let isRepeated = false;
  for (;;) {
    const stop = new AbortController();
    const ended = AbortSignal.any([stop.signal, signal ?? []].flat());
    try {
      signal?.throwIfAborted();
      const query = { state, status, after, cursor, follow: follow || undefined };
      const request = { query, headers: { accept: 'application/x-ndjson' }, signal: ended };
      const response = await transport.once('GET', path, request);
      await transport.checked('GET', path, response, ended);
      let hasNews = false;
      for await (const { line, text } of linesOf(transport, path, response, () => patience.restored())) {
        if ('error' in line) throw new SluiceError(`GET ${path}`, line.error);
        patience.restored();
        hasNews = true;
        yield { answer: line, text };
        if (follow) cursor = line.cursor;
        else after = line.index;
      }
      if (isFinal && !hasNews) return;
      if (isFinal && !isRepeated) {
        isRepeated = true;
        continue;
      }
      const batch = await transport.call<BatchProgress>('GET', batchPath, { signal, repeatable: false });
      const hasEnded = batch.status === 'completed' || batch.status === 'cancelled';
      if (follow) {
        isFinal = hasEnded;
        if (!isFinal) await pause(waitMs(1, undefined), signal);
      } else if (batch.status === 'incomplete' || (!hasEnded && (state ?? status) !== undefined)) {
        // Such an export grows, so more requests would follow the batch to its end.
        return;
      }
    } catch (error) {
      await patience.wait(error);
    } finally {
      // Also if the reader stops early.
      stop.abort();
    }
  }
}

async function* linesOf(
  transport: Transport,
  path: string,
  { body }: Response,
  onHeartbeat: () => void,
): AsyncGenerator<{ readonly line: Answer | { error: Problem }; readonly text: string }> {
  const lines = textLines(body, { onEmpty: onHeartbeat });
  try {
    // Half a line is no JSON.
    for await (const text of lines) yield { line: JSON.parse(text), text };
  } catch (error) {
    throw transport.connectionError(`GET ${path}`, error);
  }
}
