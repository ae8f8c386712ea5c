/**
 * Writes the response of an upstream to the caller, as fast as the caller reads it. If the response breaks off, the caller gets
 * what has come and then a broken connection, so it cannot take a part for the whole.
 */
import type { EventEmitter } from 'node:events';
import type { ServerResponse } from 'node:http';
import { type LiveResponse, ResponseCut } from '../../engine/io/live/exchange.ts';
import { resetIfUnframed } from '../../http/send-stream.ts';
import { type Clock, endOfTurn } from '../../system/clock.ts';

/** How long a caller may read nothing, as `send_timeout` of nginx. It holds a call in flight meanwhile. */
const maxStallMs = 60_000;

interface Caller {
  readonly clock: Clock;
  /** Aborts when the caller has left. */
  readonly signal: AbortSignal;
  onCut(cut: ResponseCut): void;
}

/** Resolves when the response has left this process, or the caller has left or is cut off. Never rejects. */
export async function sendResponse(
  response: ServerResponse,
  { status, headers, body }: LiveResponse,
  caller: Caller,
): Promise<void> {
  const { socket } = response.req;
  const cutOff = () => {
    if (!caller.signal.aborted) caller.onCut(new ResponseCut(`the caller read nothing for ${maxStallMs} ms`, null));
    socket.destroy();
  };
  try {
    // Bytes beyond the length would be read as the next response.
    response.strictContentLength = true;
    sendHead(response, status, headers);
    for await (const piece of body) {
      if (caller.signal.aborted) return;
      if (!response.write(piece) && !(await happens(response, 'drain', caller))) return cutOff();
    }
    if (!(await happens(response.end(), 'finish', caller))) cutOff();
  } catch (error) {
    if (error instanceof ResponseCut && !caller.signal.aborted) caller.onCut(error);
    // Node gathers the pieces of one turn before it passes them to the socket.
    await endOfTurn();
    if (!resetIfUnframed(response)) await happens(socket.end(), 'finish', caller);
    socket.destroy();
  }
}

/** Keeps the bytes beyond ASCII. Node recodes them in `flushHeaders`, and in a Content-Disposition that follows the length. */
function sendHead(response: ServerResponse, status: number, headers: LiveResponse['headers']): void {
  const { 'content-length': length, ...others } = headers;
  for (const [name, value] of Object.entries({ ...others, 'content-length': length })) {
    if (value !== undefined) response.setHeader(name, value);
  }
  response.writeHead(status).write(Buffer.alloc(0));
}

/** False: the caller has left or stalls. */
async function happens(emitter: EventEmitter, event: string, { clock, signal }: Caller): Promise<boolean> {
  if (signal.aborted) return false;
  const over = new AbortController();
  const stop = () => over.abort(event);
  emitter.once(event, stop);
  await clock.sleep(maxStallMs, AbortSignal.any([over.signal, signal]));
  emitter.off(event, stop);
  return over.signal.aborted && !signal.aborted;
}
