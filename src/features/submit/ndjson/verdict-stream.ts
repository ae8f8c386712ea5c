/**
 * POST /v1/batches as a stream, which reads and answers lines at the same time. The head of the response leaves as soon as the
 * batch has an id. Later errors therefore appear in the last line.
 */
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { ItemVerdict } from '../../../engine/decisions/items/submission.ts';
import { memoryIsFull } from '../../../http/memory-is-full.ts';
import { problemLine } from '../../../http/problem-line.ts';
import { markLineEnd } from '../../../http/slow-clients.ts';
import { LongWork } from '../../../system/clock.ts';
import type { Logger } from '../../../system/logger.ts';
import { type MemoryBudget, MemoryShare } from '../../../system/memory-budget.ts';
import type { BatchProgress } from '../../batches/batches.ts';
import { showWarnings } from '../key-warnings.ts';
import type { StreamLine } from '../line-chunks.ts';
import { openStream, type StreamDependencies, type StreamEvent } from '../stream-batch.ts';
import type { SubmissionReader } from '../submission-reader.ts';
import { readLine, sizeOf } from './read-line.ts';
import { LineSplitter, maxLineBytes, type RawLine } from './split-lines.ts';
import { readParameters, type StreamParameters } from './stream-parameters.ts';

export const ndjson = 'application/x-ndjson';

export interface AnswerStreamDependencies extends StreamDependencies {
  readonly logger: Logger;
  readonly memory: MemoryBudget;
  readonly reader: SubmissionReader;
}

export interface StreamAnswer {
  /** The request's own Idempotency-Key. */
  readonly key: string | null;
  readonly query: StreamParameters;
  readonly traceparent: string | undefined;
  /** The request body; undefined: the request has no body. */
  readonly body: Readable | undefined;
  readonly showVerdict: (item: ItemVerdict) => object;
  readonly showSummary: (batch: BatchProgress) => object;
  /** Aborts, with the reason, when the server stops accepting lines. */
  readonly closing: AbortSignal;
}

/** Responds with 202 and streams the verdicts. Throws a ProblemError if the stream cannot be opened. */
export async function answerStream(
  deps: AnswerStreamDependencies,
  request: FastifyRequest,
  reply: FastifyReply,
  answer: StreamAnswer,
): Promise<FastifyReply> {
  const { name, correlationId, callback, context, fingerprint } = readParameters(answer.query);
  const stop = new AbortController();
  const close = () => stop.abort(answer.closing.reason);
  const memory = new MemoryShare(deps.memory, request.principal.tenant);
  const { batchId, stored, run } = await openStream(deps, {
    memory,
    tenant: request.principal.tenant,
    name,
    correlationId,
    callback,
    requestKey: answer.key === null ? null : { key: answer.key, fingerprint },
    traceparent: answer.traceparent,
    stop,
  });
  if (answer.closing.aborted) close();
  answer.closing.addEventListener('abort', close);
  request.facts.batch_id = batchId;
  request.facts.resumed_from = stored;
  const onPiece = (isBetweenLines: boolean) => markLineEnd(request.raw, isBetweenLines);
  onPiece(true);
  const read = (raw: RawLine, index: number) =>
    sizeOf(raw) > maxAtOnce && raw.kind === 'line'
      ? deps.reader.readLine(request.principal.tenant, raw.bytes, index, context)
      : readLine(raw, index, context);
  const events = run(readLines(answer.body ?? Readable.from([]), read, stop.signal, memory, onPiece));

  const show = async function* (): AsyncGenerator<string> {
    try {
      for await (const event of events) {
        if (event.kind === 'failed' && answer.body?.errored != null) {
          // The connection is broken, so no client reads the error.
          request.facts.broken_off = true;
          return;
        }
        yield showEvent(event);
      }
    } finally {
      answer.closing.removeEventListener('abort', close);
    }
    // The connection closes after this response. If the client still sends, a reset would destroy the last line.
    if (!reply.raw.shouldKeepAlive) await endOf(deps, answer.body);
  };
  const showEvent = (event: StreamEvent): string => {
    if (event.kind === 'verdicts') {
      request.facts.lines = event.items.at(-1)!.index + 1;
      return event.items.map((item) => `${JSON.stringify(showLine(item, stored, answer.showVerdict))}\n`).join('');
    }
    if (event.kind === 'summary') {
      return `${JSON.stringify({ summary: answer.showSummary(event.batch), ...showWarnings(event.warnings) })}\n`;
    }
    return problemLine(deps.logger, request, event.error);
  };

  reply.code(202).header('location', `/v1/batches/${batchId}`).header('sluice-batch-id', batchId).type(ndjson);
  reply.send(Readable.from(show(), { objectMode: false }));
  reply.raw.flushHeaders();
  return reply;
}

function showLine(item: ItemVerdict, stored: number, showVerdict: (item: ItemVerdict) => object): object {
  return item.index < stored ? { ...showVerdict(item), replayed: true } : showVerdict(item);
}

/** A longer line could take over 25 ms to read. */
const maxAtOnce = 32 * 1024;
/** A stream can wait longer than a single request. */
const longestMemoryWaitMs = 60_000;
/**
 * An unfinished line that is longer needs memory from the budget. It takes enough for the longest line at once, because lines
 * that took it piece by piece could all wait for each other.
 */
const maxUncounted = 1_048_576;

/** After `stop`, it reads and discards the rest, so that the client can finish its write. */
async function* readLines(
  body: Readable,
  read: (raw: RawLine, index: number) => StreamLine | Promise<StreamLine>,
  stop: AbortSignal,
  memory: MemoryShare,
  onPiece: (isBetweenLines: boolean) => void,
): AsyncGenerator<readonly StreamLine[]> {
  let splitter = new LineSplitter();
  const work = new LongWork();
  let index = 0;
  /** The memory that is taken for the unfinished line. */
  let reserved = 0;
  const take = async (bytes: number) => {
    if (!(await memory.take(bytes, longestMemoryWaitMs))) throw memoryIsFull();
  };
  /** Takes the memory for a finished line without waiting, if that is possible. */
  const tryTake = (bytes: number): boolean => {
    if (reserved === 0) return memory.tryTake(bytes);
    memory.give(reserved - bytes);
    reserved = 0;
    return true;
  };
  for await (const piece of body) {
    await work.rest();
    if (stop.aborted) {
      // Drops the unfinished line, whose memory is not counted any more.
      splitter = new LineSplitter();
      continue;
    }
    let lines: StreamLine[] = [];
    for (const raw of splitter.push(piece as Buffer)) {
      const size = sizeOf(raw);
      if (!tryTake(size)) {
        // The lines so far are stored meanwhile, which gives memory back.
        yield lines;
        lines = [];
        await take(size);
      }
      lines.push(await read(raw, index++));
      await work.rest();
    }
    onPiece(splitter.isBetweenLines);
    yield lines;
    if (reserved === 0 && splitter.keptBytes > maxUncounted) {
      await take(maxLineBytes);
      reserved = maxLineBytes;
    } else if (reserved > 0 && splitter.keptBytes <= maxUncounted) {
      // The line is too long, or was blank.
      tryTake(0);
    }
  }
  for (const raw of splitter.end()) {
    if (!tryTake(sizeOf(raw))) await take(sizeOf(raw));
    yield [await read(raw, index++)];
  }
}

/** Bounds how long an answer that is complete stays open. */
const longestWaitMs = 2_000;

async function endOf({ clock }: StreamDependencies, body: Readable | undefined): Promise<void> {
  if (body === undefined) return;
  const done = new AbortController();
  const end = () => done.abort();
  finished(body, { writable: false }).then(end, end);
  await clock.sleep(longestWaitMs, done.signal);
}
