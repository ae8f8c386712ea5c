/** Answers that are sent piece by piece, at the pace of the client. */
import type { ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';

/** For a response whose pieces must arrive as they are sent. Otherwise, nginx holds them back until its buffer is full. */
export const unbuffered = { 'x-accel-buffering': 'no' } as const;

/** The type is `never`, because the schema of the route describes these bytes and not this value. A HEAD gets none. */
export function sendStream(
  request: FastifyRequest,
  reply: FastifyReply,
  pieces: AsyncGenerator<string | Uint8Array>,
): never {
  if (request.method === 'HEAD') return reply.send('') as never;
  const body = Readable.from(request.reading.pace(pieces), { objectMode: false });
  body.once('error', () => resetIfUnframed(reply.raw));
  return reply.send(body) as never;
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
