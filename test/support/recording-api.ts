/** An API on loopback that records every complete request. Each test gives it a behaviour, as a `Responder`. */
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { listen } from './listen.ts';
import type { Scope } from './scope.ts';

export interface SeenRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  /** One character for each byte. */
  readonly body: string;
}

export interface RecordingApi {
  readonly url: string;
  readonly seen: SeenRequest[];
}

export type Responder = (response: ServerResponse, request: SeenRequest) => unknown;

export const json = { 'content-type': 'application/json' } as const;
export const eventStream = { 'content-type': 'text/event-stream' } as const;

export async function startRecordingApi(
  t: Scope,
  respond: Responder = (response) => sendJson(response, 200, {}),
): Promise<RecordingApi> {
  const seen: SeenRequest[] = [];
  const server = createServer(async (incoming, response) => {
    const { method = '', url = '', headers } = incoming;
    const bytes = await buffer(incoming).catch(() => undefined);
    // The caller was killed in the middle of its request.
    if (bytes === undefined) return;
    const request = { method, url, headers, body: bytes.toString('latin1') };
    seen.push(request);
    await respond(response, request);
  });
  // A call must not meet a connection that this server is closing.
  server.keepAliveTimeout = 0;
  return { url: `http://127.0.0.1:${await listen(t, server)}`, seen };
}

export function sendJson(response: ServerResponse, status: number, body: unknown, headers: object = {}): void {
  response.writeHead(status, { ...json, ...headers }).end(JSON.stringify(body));
}

/** Without the headers of the connection, the accepted codings, and the random boundary of a form. */
export function comparable(request: SeenRequest): SeenRequest {
  const dropped = ['connection', 'content-length', 'transfer-encoding', 'accept-encoding'];
  const headers = Object.fromEntries(Object.entries(request.headers).filter(([name]) => !dropped.includes(name)));
  const [type, boundary] = request.headers['content-type']?.split('boundary=') ?? [];
  if (boundary === undefined) return { ...request, headers };
  const body = request.body.replaceAll(boundary, 'BOUNDARY');
  return { ...request, headers: { ...headers, 'content-type': type }, body };
}
