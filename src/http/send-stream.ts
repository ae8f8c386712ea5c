/** Answers that are sent piece by piece, at the pace of the client. */
import type { ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Clock } from '../system/clock.ts';

/** For a response whose pieces must arrive as they are sent. Otherwise, nginx holds them back until its buffer is full. */
export const unbuffered = { 'x-accel-buffering': 'no' } as const;

/** Proxies close idle connections after 30 to 60 seconds. */
const heartbeatMs = 15_000;
const lineFeed = 0x0a;

/** For a stream of lines that waits for news. Its headers leave at once, and `text` follows each silence of `heartbeatMs`. */
export interface Heartbeat {
  readonly clock: Clock;
  readonly text: string;
}

/** The type is `never`, because the schema of the route describes these bytes and not this value. A HEAD gets none. */
export function sendStream(
  request: FastifyRequest,
  reply: FastifyReply,
  pieces: AsyncGenerator<string | Uint8Array>,
  heartbeat?: Heartbeat,
): never {
  if (request.method === 'HEAD') return reply.send('') as never;
  let bytes = request.reading.pace(pieces);
  if (heartbeat !== undefined) {
    bytes = withHeartbeat(bytes, heartbeat);
    // Fastify sets the headers just before it pipes the body.
    reply.headers(unbuffered).raw.once('pipe', () => reply.raw.flushHeaders());
  }
  if (typeof request.keyReadMs === 'number') bytes = whileKeyExists(reply, bytes);
  const body = Readable.from(bytes, { objectMode: false });
  body.once('error', () => resetIfUnframed(reply.raw));
  return reply.send(body) as never;
}

/** Breaks the response off once its key is deleted. A client that comes back gets a 401. */
async function* whileKeyExists(
  { request, raw }: FastifyReply,
  pieces: AsyncGenerator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for await (const piece of pieces) {
    try {
      await request.recheckKey();
    } catch {
      // A thrown error would wait for the end of `pieces`, which may wait for news until the connection closes.
      request.problemCode = 'unauthorized';
      if (!resetIfUnframed(raw)) raw.destroy();
      return;
    }
    yield piece;
  }
}

async function* withHeartbeat(
  pieces: AsyncGenerator<Uint8Array>,
  { clock, text }: Heartbeat,
): AsyncGenerator<Uint8Array> {
  let isBetweenLines = true;
  try {
    for (;;) {
      const next = pieces.next();
      const arrived = new AbortController();
      const wake = () => arrived.abort('arrived');
      next.then(wake, wake);
      while (isBetweenLines && !arrived.signal.aborted) {
        await clock.sleep(heartbeatMs, arrived.signal);
        if (!arrived.signal.aborted) yield Buffer.from(text);
      }
      const { done, value } = await next;
      if (done) return;
      isBetweenLines = value.at(-1) === lineFeed;
      yield value;
    }
  } finally {
    await pieces.return(undefined);
  }
}

/**
 * For a response that breaks off. In HTTP/1.0, which nginx speaks by default, a closed connection is the usual end of a body. So
 * only a reset keeps the client from taking a part for the whole.
 */
export function resetIfUnframed({ headersSent, req: { httpVersion, socket } }: ServerResponse): boolean {
  const isNeeded = headersSent && httpVersion === '1.0' && !socket.destroyed;
  if (isNeeded) socket.resetAndDestroy();
  return isNeeded;
}

/** Aborts when the client disconnects or the server closes. Call `release` after the response. */
export function untilGone(reply: FastifyReply, closing: AbortSignal): { signal: AbortSignal; release: () => void } {
  const gone = new AbortController();
  const abort = () => gone.abort();
  if (closing.aborted) abort();
  closing.addEventListener('abort', abort);
  reply.raw.once('close', abort);
  return {
    signal: gone.signal,
    release: () => {
      closing.removeEventListener('abort', abort);
      reply.raw.off('close', abort);
    },
  };
}
