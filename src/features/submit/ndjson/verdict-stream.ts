/**
 * POST /v1/batches as a stream, which reads and answers lines at the same time. Once the batch has an id, the response is
 * a 202, and errors appear in its last line. response-wait.ts decides when that response begins.
 */

import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { FastifyReply } from 'fastify';
import type { ItemVerdict } from '../../../engine/decisions/items/submission.ts';
import { ndjson } from '../../../http/accept.ts';
import { invalidParameter } from '../../../http/invalid-parameter.ts';
import { memoryIsFull } from '../../../http/memory-is-full.ts';
import { problemLine } from '../../../http/problem-line.ts';
import { markLineEnd, watchForStall } from '../../../http/slow-clients.ts';
import { endOfTurn, LongWork } from '../../../system/clock.ts';
import type { Logger } from '../../../system/logger.ts';
import { type MemoryBudget, MemoryShare } from '../../../system/memory-budget.ts';
import { showProgress } from '../../batches/show-batch.ts';
import { showWarnings } from '../key-warnings.ts';
import type { StreamLine } from '../line-chunks.ts';
import { type IncomingStream, openBatch, type StreamDependencies } from '../open-batch.ts';
import { showVerdict } from '../show-verdicts.ts';
import { type StreamEvent, StreamIntake } from '../stream-batch.ts';
import type { SubmissionReader } from '../submission-reader.ts';
import { readRequestKey, readTraceparent, type SubmitRequest } from '../submit-request.ts';
import type { OpenStreams } from './open-streams.ts';
import { type LineContext, readLine } from './read-line.ts';
import { waitsForRequest } from './response-wait.ts';
import { LineSplitter, maxLineBytes, type RawLine } from './split-lines.ts';
import { readParameters } from './stream-parameters.ts';

export interface StreamHandlerDependencies extends StreamDependencies {
  readonly logger: Logger;
  readonly memory: MemoryBudget;
  readonly reader: SubmissionReader;
  readonly streams: OpenStreams;
  /** Aborts, with the reason, when the server stops accepting lines. */
  readonly closing: AbortSignal;
}

const stalled = new Error('the request stopped in the middle of a line');

/** A longer line is read in a thread, because it could block the event loop for over 50 ms. A usual one takes 2 ms. */
const maxAtOnce = 64 * 1024;
/** A stream can wait longer than a single request. */
const longestMemoryWaitMs = 60_000;
/**
 * An unfinished line that is longer needs memory from the budget. It takes enough for the longest line at once, because
 * lines that took it piece by piece could all wait for each other.
 */
const maxUncounted = 1_048_576;

/** Responds with 202 and streams the verdicts. Throws a ProblemError if the stream cannot be opened. */
export async function handleStream(deps: StreamHandlerDependencies, request: SubmitRequest, reply: FastifyReply) {
  const stream = admitStream(deps, request, reply);
  const batch = await openBatch(deps, stream);
  const { batchId, stored } = batch;
  const body = (request.body ?? undefined) as Readable | undefined;
  const close = () => stream.stop.abort(deps.closing.reason);
  if (deps.closing.aborted) close();
  deps.closing.addEventListener('abort', close);
  const forget = () => deps.closing.removeEventListener('abort', close);
  finished(reply.raw).then(forget, forget);
  request.facts.batch_id = batchId;
  request.facts.resumed_from = stored;
  markLineEnd(request.raw, true);
  const lines = readLines(deps.reader, request.raw, body ?? Readable.from([]), stream);
  const events = new StreamIntake(deps, stream, batch).run(lines);

  const show = async function* (): AsyncGenerator<string> {
    for await (const event of events) {
      if (event.kind === 'failed' && body?.errored != null) {
        // The connection is broken, so no client reads the error.
        request.facts.broken_off = true;
        return;
      }
      if (event.kind === 'failed' && event.error === stalled) {
        // Clients resume after a cut, but not after an error line. The verdicts leave first.
        await endOfTurn();
        request.raw.socket.destroySoon();
        return;
      }
      if (event.kind === 'verdicts') request.facts.lines = event.items.at(-1)!.index + 1;
      yield showEvent(deps.logger, request, event, stored);
    }
    // The connection closes after this response. If the client still sends, a reset would destroy the last line.
    if (!reply.raw.shouldKeepAlive) await waitForEnd(deps, body);
  };

  if (body !== undefined && waitsForRequest(request.raw.headers)) {
    watchForStall(request.raw, () => stream.stop.abort(stalled));
    // No line is stored after an error, so a proxy can then do no more harm.
    await finished(body, { writable: false, signal: stream.stop.signal }).catch(() => undefined);
    watchForStall(request.raw, undefined);
  }
  reply.code(202).header('location', `/v1/batches/${batchId}`).header('sluice-batch-id', batchId).type(ndjson);
  reply.send(Readable.from(show(), { objectMode: false }));
  reply.raw.flushHeaders();
  return reply;
}

/** Reads the head of the request, and counts the stream against its tenant's limit. */
function admitStream(deps: StreamHandlerDependencies, request: SubmitRequest, reply: FastifyReply) {
  const { tenant } = request.principal;
  const { dry_run: dryRun, ...query } = request.query;
  if (dryRun === 'true') {
    throw invalidParameter('dry_run', 'is for JSON batches; a stream (application/x-ndjson) has no dry run');
  }
  deps.streams.add(tenant, reply.raw);
  const key = readRequestKey(request);
  const { fingerprint, ...parameters } = readParameters(query);
  const requestKey = key === null ? null : { key, fingerprint };
  const stop = new AbortController();
  const memory = new MemoryShare(deps.memory, tenant);
  const apiKeyId = request.principal.key;
  const traceparent = readTraceparent(request);
  // Once a deletion is confirmed to the operator, no new line may be stored. So no earlier read is trusted.
  const recheckKey = () => request.recheckKey(0);
  return { ...parameters, tenant, apiKeyId, requestKey, traceparent, stop, memory, recheckKey };
}

/**
 * Reads the lines of a request body, no faster than the memory budget allows.
 * After `stop`, it reads and discards the rest, so that the client can finish its write.
 */
async function* readLines(
  reader: SubmissionReader,
  request: IncomingMessage,
  body: Readable,
  { tenant, context, stop, memory }: IncomingStream & { readonly context: LineContext },
): AsyncGenerator<readonly StreamLine[]> {
  let splitter = new LineSplitter();
  const work = new LongWork();
  let index = 0;
  /** The memory that is taken for the unfinished line. */
  let reserved = 0;
  const read = (raw: RawLine) =>
    raw.kind === 'line' && raw.bytes.length > maxAtOnce
      ? reader.readLine(tenant, raw.bytes, index++, context)
      : readLine(raw, index++, context);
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
    if (stop.signal.aborted) {
      // Drops the unfinished line, whose memory is not counted any more.
      splitter = new LineSplitter();
      continue;
    }
    let lines: StreamLine[] = [];
    for (const raw of splitter.push(piece as Buffer)) {
      const line = await read(raw);
      if (!tryTake(line.bytes)) {
        // The lines so far are stored meanwhile, which gives memory back.
        yield lines;
        lines = [];
        await take(line.bytes);
      }
      lines.push(line);
      await work.rest();
    }
    markLineEnd(request, splitter.isBetweenLines);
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
    const line = await read(raw);
    if (!tryTake(line.bytes)) await take(line.bytes);
    yield [line];
  }
}

/** @param stored the items below this index were stored by an earlier stream */
function showEvent(logger: Logger, request: SubmitRequest, event: StreamEvent, stored: number): string {
  if (event.kind === 'failed') return problemLine(logger, request, event.error);
  if (event.kind === 'summary') {
    return `${JSON.stringify({ summary: showProgress(event.batch), ...showWarnings(event.warnings) })}\n`;
  }
  const show = (item: ItemVerdict) =>
    item.index < stored ? { ...showVerdict(item), replayed: true } : showVerdict(item);
  return event.items.map((item) => `${JSON.stringify(show(item))}\n`).join('');
}

/** Bounds how long a complete response stays open. */
const longestWaitMs = 2_000;

async function waitForEnd({ clock }: StreamDependencies, body: Readable | undefined): Promise<void> {
  if (body === undefined) return;
  const done = new AbortController();
  const end = () => done.abort();
  finished(body, { writable: false }).then(end, end);
  await clock.sleep(longestWaitMs, done.signal);
}
