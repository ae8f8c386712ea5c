/** Reads the lines of a request body, no faster than the memory budget allows. */

import type { IncomingMessage } from 'node:http';
import type { Readable } from 'node:stream';
import { memoryIsFull } from '../../../http/memory-is-full.ts';
import { markLineEnd } from '../../../http/slow-clients.ts';
import { LongWork } from '../../../system/clock.ts';
import type { StreamLine } from '../line-chunks.ts';
import type { IncomingStream } from '../open-batch.ts';
import type { SubmissionReader } from '../submission-reader.ts';
import { type LineContext, readLine } from './read-line.ts';
import { LineSplitter, maxLineBytes, type RawLine } from './split-lines.ts';

/** A longer line is read in a thread, because it could block the event loop for over 50 ms. A usual one takes 2 ms. */
const maxAtOnce = 64 * 1024;
/** A stream can wait longer than a single request. */
const longestMemoryWaitMs = 60_000;
/**
 * An unfinished line that is longer needs memory from the budget. It takes enough for the longest line at once, because
 * lines that took it piece by piece could all wait for each other.
 */
const maxUncounted = 1_048_576;

/** After `stop`, it reads and discards the rest, so that the client can finish its write. */
export async function* readLines(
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
