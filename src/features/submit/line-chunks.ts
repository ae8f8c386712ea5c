/**
 * Divides a stream of lines into chunks, each of which is stored in one transaction. A chunk has a limited size, at most 1,000
 * lines, and closes at most 250 ms after its first line. While one chunk is stored, only the next one is read. So the client
 * sends at the database's pace, and memory does not grow with the stream.
 */
import type { SubmittedItem } from '../../engine/decisions/items/submission.ts';
import type { Clock } from '../../system/clock.ts';
import { WakeSignal } from '../../system/wake-signal.ts';

/** A line that is not blank. */
export interface StreamLine {
  /** Hex SHA-256, to compare lines. */
  readonly sha256: string;
  /** What earlier releases computed, if they rounded a number of the line. */
  readonly roundedSha256?: string | undefined;
  /** What earlier releases computed, if the line has a label. They rejected such a line, and hashed the label too. */
  readonly labelledSha256?: (() => string | undefined) | undefined;
  /** Approximate size in memory. */
  readonly bytes: number;
  readonly item: SubmittedItem;
}

const maxLines = 1_000;
const longestMs = 250;
/**
 * A longer line is a chunk of its own. Each line exists in about ten forms on its way to PostgreSQL, so this value decides how much
 * memory a stream needs. With lines of 1 MiB, a process took 440 MB at 4 MiB, and takes 280 MB now.
 */
const maxBytes = 1_048_576;

/**
 * Returns the chunks in order. If the source fails, it first returns the lines before the failure, and then throws. If `signal`
 * aborts, it throws the reason, and reads and drops the rest of the source.
 */
export async function* chunkLines(
  source: AsyncIterable<readonly StreamLine[]>,
  { clock, signal }: { clock: Clock; signal: AbortSignal },
): AsyncGenerator<readonly StreamLine[]> {
  let waiting: StreamLine[] = [];
  let bytes = 0;
  /** When the first line of the chunk arrived. */
  let sinceMs = 0;
  let over: { readonly error: unknown } | undefined;
  /** The reader takes no more chunks. */
  let left = false;
  const come = new WakeSignal(clock);
  const room = new WakeSignal(clock);
  const isStopped = () => left || signal.aborted;
  const isFull = () => waiting.length >= maxLines || bytes >= maxBytes;

  const read = async () => {
    for await (const lines of source) {
      if (isStopped() || lines.length === 0) continue;
      if (waiting.length === 0) sinceMs = clock.monotonicMs();
      for (const line of lines) {
        waiting.push(line);
        bytes += line.bytes;
      }
      come.set();
      while (isFull() && !isStopped()) await room.wait(Number.POSITIVE_INFINITY);
    }
  };
  const stop = () => {
    come.set();
    room.set();
  };
  signal.addEventListener('abort', stop);
  void read().then(
    () => {
      over = { error: undefined };
      come.set();
    },
    (error: unknown) => {
      over = { error };
      come.set();
    },
  );

  try {
    while (true) {
      signal.throwIfAborted();
      const ageMs = clock.monotonicMs() - sinceMs;
      if (waiting.length > 0 && (isFull() || over !== undefined || ageMs >= longestMs)) {
        const chunk = takeChunk(waiting);
        waiting = waiting.slice(chunk.length);
        bytes = waiting.reduce((sum, line) => sum + line.bytes, 0);
        sinceMs = clock.monotonicMs();
        room.set();
        yield chunk;
      } else if (over === undefined) {
        await come.wait(waiting.length === 0 ? Number.POSITIVE_INFINITY : longestMs - ageMs);
      } else if (over.error === undefined) {
        return;
      } else {
        throw over.error;
      }
    }
  } finally {
    left = true;
    room.set();
    signal.removeEventListener('abort', stop);
  }
}

function takeChunk(lines: readonly StreamLine[]): readonly StreamLine[] {
  let bytes = 0;
  let count = 0;
  for (const line of lines) {
    bytes += line.bytes;
    if (count > 0 && bytes > maxBytes) break;
    count += 1;
    if (count === maxLines) break;
  }
  return lines.slice(0, count);
}
