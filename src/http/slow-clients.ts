/**
 * Ends requests that a client does not finish sending, so that they hold no memory and no connection. Headers and JSON bodies
 * have a time limit. A body must also keep coming: a client that stops in the middle is cut off after some seconds.
 * A stream of lines may last for any time, and may be silent between two lines.
 */
import { randomUUID } from 'node:crypto';
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { FastifyError, FastifyInstance } from 'fastify';
import type { Clock } from '../system/clock.ts';
import type { ProblemCode } from '../system/errors.ts';
import { discardBody } from './discard-body.ts';
import { errorHeader, problemDocument, problemMediaType, problems } from './problem-details.ts';

/** Options of the HTTP server. */
export const timeLimits = {
  /** For 16 MiB at 56 kB/s. */
  requestTimeout: 300_000,
  http: { headersTimeout: 20_000, connectionsCheckingInterval: 5_000 },
} as const;

export interface BodyPace {
  /** How often bodies are looked at. */
  readonly checkMs: number;
  /** A body is slow if fewer bytes arrive between two checks. */
  readonly leastBytes: number;
  /**
   * The number of consecutive slow checks that ends a request. One is not enough: this process may have been too busy
   * to read.
   */
  readonly maxSlow: number;
}

const usualPace: BodyPace = { checkMs: 10_000, leastBytes: 16 * 1024, maxSlow: 2 };

interface Body {
  bytes: number;
  slow: number;
  /** A stream of lines: true between two lines. undefined: it is no stream. */
  isBetweenLines?: boolean;
  /** Set while the response to a stream waits. */
  onStall?: (() => void) | undefined;
}

const bodies = new WeakMap<IncomingMessage, Body>();
/** Connections on which a stream comes in. */
const streaming = new WeakSet<Socket>();

/** Must be called before the routes are registered. */
export function addBodyPace(app: FastifyInstance, clock: Clock, pace = usualPace): void {
  const open = new Set<IncomingMessage>();
  const closed = new AbortController();
  app.addHook('onClose', async () => closed.abort());
  const watch = async () => {
    while (open.size > 0 && !closed.signal.aborted) {
      await clock.sleep(pace.checkMs, closed.signal);
      for (const request of open) if (isOver(request, pace)) open.delete(request);
    }
  };
  app.addHook('preParsing', async ({ raw }) => {
    if (!isArriving(raw)) return;
    bodies.set(raw, { bytes: raw.socket.bytesRead, slow: 0 });
    open.add(raw);
    if (open.size === 1) void watch();
  });
  app.addHook('onSend', ({ raw }, _reply, _payload, done) => {
    const hasReader = raw.readableFlowing !== null || streaming.has(raw.socket);
    if (isArriving(raw) && !hasReader) void discardBody(raw);
    done();
  });
}

function isArriving({ headers, complete }: IncomingMessage): boolean {
  return !complete && (headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0);
}

/** Records whether a stream is between two lines. */
export function markLineEnd(request: IncomingMessage, isBetweenLines: boolean): void {
  const body = bodies.get(request);
  if (body === undefined) return;
  if (body.isBetweenLines === undefined) {
    const { socket } = request;
    streaming.add(socket);
    request.once('close', () => streaming.delete(socket));
  }
  body.isBetweenLines = isBetweenLines;
}

/** If the body stops coming, calls `onStall`, and leaves the connection open until the next check. undefined: ends that. */
export function watchForStall(request: IncomingMessage, onStall: (() => void) | undefined): void {
  const body = bodies.get(request);
  if (body !== undefined) body.onStall = onStall;
}

/** Whether the body needs no further look; ends it if it is too slow. */
function isOver(request: IncomingMessage, { leastBytes, maxSlow }: BodyPace): boolean {
  const { complete, destroyed, socket, readableLength } = request;
  if (complete || destroyed) return true;
  const body = bodies.get(request)!;
  // Unread bytes mean that this process is slow, not the client.
  const isSlow = socket.bytesRead - body.bytes < leastBytes && readableLength === 0 && body.isBetweenLines !== true;
  body.bytes = socket.bytesRead;
  body.slow = isSlow ? body.slow + 1 : 0;
  if (body.slow < maxSlow) return false;
  if (body.onStall !== undefined) {
    body.onStall();
    return false;
  }
  refuse(socket, 'request_timeout', 'the body stopped coming');
  return true;
}

/** Responds to malformed HTTP and to requests that time out. */
export function answerClientError(error: FastifyError, socket: Socket): void {
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    if (!streaming.has(socket)) refuse(socket, 'request_timeout', 'the request did not arrive in time');
  } else if (error.code === 'ECONNRESET') socket.destroy(error);
  else if (error.code === 'HPE_HEADER_OVERFLOW') refuse(socket, 'invalid_request', 'the headers are too large');
  else refuse(socket, 'invalid_request', 'this is not a valid HTTP request');
}

/** By hand, because the framework has no request yet, or one whose body it waits for. */
function refuse(socket: Socket, code: ProblemCode, detail: string): void {
  // A stream has its own response, which names its batch. So only closing the connection can signal the error.
  if (socket.writable && !streaming.has(socket)) {
    const body = JSON.stringify(problemDocument(code, detail, randomUUID()));
    const { status } = problems[code];
    socket.write(
      `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nContent-Type: ${problemMediaType}\r\n${errorHeader}: ${code}\r\n` +
        `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
    );
  }
  socket.destroy();
}
